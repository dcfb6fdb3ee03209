package backupindex

import (
	"path"

	"github.com/instarhq/instar/core"
)

// The part of a node has the files of its configuration at its root, and these.
const (
	DriversDir = "drivers"
	NodeFile   = DriversDir + "/node.json"
)

// Node is the content of NodeFile: all that a restore must know of a node, for one call of restic.
type Node struct {
	Architecture string            `json:"architecture"`
	Files        map[string][]byte `json:"files"`   // of the configuration
	Drivers      []core.Driver     `json:"drivers"` // the part has the binaries of those with a Path
}

// DriverFile returns the path of a binary in the part of a node.
func DriverFile(d *core.Driver) string {
	return path.Join(DriversDir, "instar-"+string(d.Kind)+"-"+d.Name)
}
