package harness

import (
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/e2e/lib/need"
	"github.com/instarhq/instar/e2e/lib/node"
)

// BackedUp is a node with the service db, which has a secret and a volume with all kinds of files, and a place for a
// Repository.
type BackedUp struct {
	*Cluster
	Repository, Password, Credentials string
	Path                              string // the PATH that has restic
	Change                            func(file string, edit func([]byte)) error
}

// StartMachine starts a new standalone node, configured like that of the package.
func (b *BackedUp) StartMachine(t *testing.T, cluster, name string) {
	config := filepath.Join(t.TempDir(), "instard.hcl")
	FailOn(t, os.WriteFile(config, fmt.Appendf(nil, `cluster = %q
node { name = %q }
compute "process" "local" {}
traffic "proxy" "local" {}
`, cluster, name), 0o600))
	wrap := func(command []string) []string { return append([]string{"env", "PATH=" + b.Path}, command...) }
	b.Cluster = StartCluster(t, node.Options{Config: config, Wrap: wrap}, func(string) {})
}

// Volume returns the folder of the volume on the node.
func (b *BackedUp) Volume() string {
	b.Helper()
	view, err := b.Node.API.Volume(b.Context(), "db", "data")
	FailOn(b.T, err)
	return filepath.Join(b.Node.DataDir(), "volumes/db/data", fmt.Sprint(view.Volume.Number))
}

// InVolume runs a shell script in the folder of the volume.
func (b *BackedUp) InVolume(script string) string {
	b.Helper()
	return ScriptIn(b.T, b.Volume(), script)
}

// ResticPassword is the password in the file of ResticPlace.
const ResticPassword = "open sesame"

// ResticPlace returns the address of a repository, and a file with its password as Windows saves it.
func ResticPlace(t *testing.T) (repository, passwordFile string) {
	need.Program(t, "restic")
	dir := t.TempDir()
	FailOn(t, os.WriteFile(filepath.Join(dir, "password"), []byte("\ufeff"+ResticPassword+"\r\n"), 0o600))
	return filepath.Join(dir, "repository"), filepath.Join(dir, "password")
}

// ApproveWhenReported approves the recovery when every target has reported its instances, and returns the output.
func (c *Cluster) ApproveWhenReported(flags ...string) string {
	c.Helper()
	c.Await("every target has reported", func() bool {
		view, ok := c.Recovery()
		return ok && len(view.Silent) == 0
	})
	return c.Must(append([]string{"recovery", "approve", "-yes"}, flags...)...)
}

// Recovery returns what a restore has found; false without a recovery.
func (c *Cluster) Recovery() (core.RecoveryView, bool) {
	c.Helper()
	view, err := c.Node.API.Recovery(c.Context())
	if core.IsNotFound(err) {
		return view, false
	}
	FailOn(c.T, err)
	return view, true
}

// Restore restores a snapshot into the remaining data directory.
func (c *Cluster) Restore(file string, args ...string) {
	c.Helper()
	command := append([]string{"restore", "-data-dir", filepath.Join(c.Dir, "d")}, append(args, file)...)
	if out, err := exec.Command(filepath.Join(Built.Bin, "instard"), command...).CombinedOutput(); err != nil {
		c.Fatalf("instard %s: %v\n%s", strings.Join(command, " "), err, out)
	}
	FailOn(c.T, c.Node.Start(c.Context()))
}

// Saved returns the manifest of a snapshot.
func (c *Cluster) Saved(file string, args ...string) core.Manifest {
	c.Helper()
	var saved core.SnapshotSaved
	out := c.Must(append([]string{"snapshot", "save", file, "-o", "json"}, args...)...)
	if err := json.Unmarshal([]byte(out), &saved); err != nil {
		c.Fatalf("%v\n%s", err, out)
	}
	return saved.Manifest
}

// LoseMachine kills everything that the node runs, and deletes its data directory.
func (c *Cluster) LoseMachine() {
	c.Helper()
	FailOn(c.T, c.Node.Kill())
	for _, running := range []map[string]int{c.Drivers(), c.Births.Alive()} {
		for _, pid := range running {
			FailOn(c.T, syscall.Kill(pid, syscall.SIGKILL))
		}
	}
	c.Await("nothing runs", func() bool { return len(c.Births.Alive()) == 0 })
	// The collector of output may still write the last lines of the instances.
	c.Await("the data directory is removed", func() bool { return os.RemoveAll(filepath.Join(c.Dir, "d")) == nil })
}
