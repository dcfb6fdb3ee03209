package datadir

import (
	"os"
	"strings"
)

// renamedFile has the configured name of the cluster, and the name that a restore has put in its place.
const renamedFile = "cluster-name"

// NoteRename records that a restore gives the cluster another name. The configuration of a new machine need not have
// the name of the cluster that was lost.
func (d *Dir) NoteRename(configured, restored string) error {
	return d.Replace(renamedFile, []byte(configured+" "+restored+"\n"), 0o600)
}

// IsRenamed reports whether a restore was about to replace a configured name. Then only the store knows the name.
func (d *Dir) IsRenamed(configured string) bool {
	names, _ := os.ReadFile(d.File(renamedFile)) // usually it does not exist
	return strings.HasPrefix(string(names), configured+" ")
}
