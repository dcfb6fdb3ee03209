package cluster

import (
	"os"
	"strings"
	"syscall"
	"testing"

	"github.com/instarhq/instar/e2e/lib/harness"
	"github.com/instarhq/instar/e2e/soak"
)

// logrotate renames the log, and sends SIGHUP.
func TestHangupOpensTheLogAgain(t *testing.T) {
	soak.Only(t)
	t.Parallel()
	tr := harness.EmptyTrio(t, harness.Built.Bin)
	n := tr.Nodes[0]
	for _, suffix := range []string{".1", ".2"} {
		harness.FailOn(t, os.Rename(n.LogPath(), n.LogPath()+suffix))
		harness.FailOn(t, syscall.Kill(n.Pid(), syscall.SIGHUP))
		tr.Await(t, "a line in the new log", func() bool { return !n.Running() || strings.Contains(n.Log(100), "SIGHUP") })
		tr.Must(t, 0, "status")
	}
}
