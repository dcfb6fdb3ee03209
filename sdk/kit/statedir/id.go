package statedir

import (
	"strings"

	"github.com/instarhq/instar/sdk"
)

// IsID reports whether the id of an instance or a route can be a file name, as all ids of the daemon can: it has at
// most 128 letters, digits, dots, _ and -, and begins with a letter or digit.
func IsID(id string) bool {
	special := func(r rune) bool {
		return (r < 'a' || r > 'z') && (r < 'A' || r > 'Z') && (r < '0' || r > '9') && !strings.ContainsRune("._-", r)
	}
	return id != "" && len(id) <= 128 && !strings.ContainsAny(id[:1], "._-") && !strings.ContainsFunc(id, special)
}

// CheckID returns an InvalidConfig error if IsID is false.
func CheckID(id string) error {
	if IsID(id) {
		return nil
	}
	return sdk.InvalidConfig("id",
		"%q is not a valid id: it needs 1 to 128 letters, digits, dots, _ and -, and begins with a letter or digit", id)
}
