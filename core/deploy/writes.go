package deploy

import (
	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/deploy/planning"
)

// Writes returns the kinds that a change of services writes or deletes, and more. A loop that applies changes declares
// them.
func Writes(more ...core.Kind) []core.Kind {
	return append(planning.Writes(core.KindEnvironment, core.KindSecret, core.KindRefusal), more...)
}
