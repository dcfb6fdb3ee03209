package harness

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/api/client"
	"github.com/instarhq/instar/e2e/lib/need"
	"github.com/instarhq/instar/e2e/lib/node"
)

// Diary declares a service that appends a word to the file log in its volume at each start.
type Diary struct {
	Name, Volume, Word string
	InVolume, More     string // further lines of the volume block and of the service
}

// Write writes the declaration into a folder, and returns its path.
func (d Diary) Write(t *testing.T, dir string) string {
	t.Helper()
	file := filepath.Join(dir, d.Name+".hcl")
	text := fmt.Sprintf(`service %q {
  count = 1
  artifact { source = %q }
  compute "process" { command = ["sh", "-c", "echo %s >> data/log && exec ./hello 127.0.0.1:${port.http}"] }
  port "http" {}
  health "tcp" {
    interval    = "100ms"
    healthy_for = "100ms"
    failures    = 100
  }
  volume %q {
    path = "data"
    %s
  }
  rollout {
    bake = "0s"
    hold = "3m"
  }
  %s
}
`, d.Name, Built.Hello+"/hello", d.Word, d.Volume, d.InVolume, d.More)
	FailOn(t, os.WriteFile(file, []byte(text), 0o600))
	return file
}

// ApplyDiary applies a diary, and returns the output of the client.
func (c *Cluster) ApplyDiary(d Diary) string {
	c.Helper()
	return c.Must("apply", "-yes", d.Write(c.T, c.Dir))
}

// WantDiary compares the words in a directory of the node's volumes, such as db/data/1.
func (c *Cluster) WantDiary(volume, want string) {
	c.Helper()
	data, err := os.ReadFile(filepath.Join(c.Node.DataDir(), "volumes", volume, "log"))
	if got := strings.Join(strings.Fields(string(data)), " "); got != want {
		c.Fatalf("volume %s has %q (%v), want %q", volume, got, err, want)
	}
}

// VolumeSnapshots returns the snapshots of the shop by name. They must not be in progress.
func (c *Cluster) VolumeSnapshots() map[string]core.VolumeSnapshot { return c.SnapshotsOf("shop") }

// SnapshotsOf returns the snapshots of the volumes of a service, by name.
func (c *Cluster) SnapshotsOf(service string) map[string]core.VolumeSnapshot {
	c.Helper()
	page, err := c.Node.API.VolumeSnapshots(c.Context(), client.List{Service: service, Limit: 1000})
	FailOn(c.T, err)
	found := map[string]core.VolumeSnapshot{}
	for _, s := range page.Items {
		found[s.Name] = s
	}
	return found
}

// AsDaemon lets processes run as one user, which those of a shared volume need.
const AsDaemon = `compute "process" "local" { allowed_users = ["daemon"] }`

// SharingLedger declares a ledger whose instances all append to the file uploads/NAME.
func SharingLedger(program, name, volume, more string) string {
	return fmt.Sprintf(`service %[2]q {
  artifact { source = %[1]q }
  compute "process" {
    command = ["./ledger", "-shared", "127.0.0.1:${port.http}", "uploads/%[2]s"]
    user    = "daemon"
  }
  port "http" {}
  health "tcp" {
    interval    = "100ms"
    healthy_for = "100ms"
    failures    = 100
  }
  volume "uploads" {
    path = "uploads"
    %[3]s
  }
  rollout {
    bake = "0s"
    hold = "3m"
  }
  %[4]s
}
`, program, name, volume, more)
}

// Declare writes declarations to a new file, and returns its path.
func Declare(t *testing.T, text string) string {
	t.Helper()
	file := filepath.Join(t.TempDir(), "set.hcl")
	FailOn(t, os.WriteFile(file, []byte(text), 0o600))
	return file
}

// NewSharingCluster returns a node whose processes may have a common user, and the ledger.
func NewSharingCluster(t *testing.T) (c *Cluster, ledger string) {
	t.Helper()
	need.Root(t)
	config := Declare(t, "node { name = \"n1\" }\ntraffic \"proxy\" \"local\" {}\n"+AsDaemon)
	c = StartCluster(t, node.Options{Config: config}, func(string) {})
	FailOn(t, node.BuildPackage(t.Context(), Built.Repository, "./e2e/apps/ledger", c.Dir+"/"))
	return c, filepath.Join(c.Dir, "ledger")
}
