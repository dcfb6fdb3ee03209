package client

import (
	"slices"
	"strings"

	"github.com/instarhq/instar/core"
)

// sendSet sends a set, and sends it again without IgnoreErrors if a daemon of an earlier version refuses that field.
// Such a daemon ignores errors unless a limit is declared, so the set means the same to it.
func sendSet[T any](set core.Set, send func(core.Set) (T, error)) (T, error) {
	out, err := send(set)

	// Released versions have no code for an unknown field.
	if err == nil || !strings.Contains(err.Error(), "ignore_errors unexpected property") {
		return out, err
	}

	set.Services = slices.Clone(set.Services)
	for i := range set.Services {
		set.Services[i].IgnoreErrors = false
	}
	return send(set)
}
