package cluster

import (
	"context"
	"crypto/sha256"
	"fmt"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/instarhq/instar/e2e/lib/harness"
	"github.com/instarhq/instar/e2e/lib/node"
	"github.com/instarhq/instar/e2e/soak"
	"github.com/instarhq/instar/plugins/compute/docker/dockertest"
)

// For the revisions of a guest of an earlier version, the same source is no release, and libvirt starts their stored
// images. The recorded kernel only halts, so no instance becomes healthy.
func TestGuestsOfEarlierVersions(t *testing.T) {
	soak.Only(t)
	t.Parallel()
	eachRecorded(t, "guest", func(t *testing.T, dir string) {
		hypervisor, bin := harness.StartLibvirt(t)
		laptop, err := dockertest.StartSparing(context.Background())
		dockertest.Need(t, err)
		t.Cleanup(func() { harness.FailOn(t, laptop.Stop()) })

		config := harness.Declare(t, hypervisor.Target()+`node { name = "n1" }
			traffic "proxy" "local" {}`)
		c := harness.StartCluster(t, node.Options{Bin: bin, Config: config, Wrap: harness.BesideEngine(laptop)},
			func(dataDir string) {
				harness.Execute(t, "cp", "-a", filepath.Join(dir, "data"), dataDir)

				// The driver names its folder in the storage after the path of its state, which is another one here.
				sum := sha256.Sum256([]byte(filepath.Join(dataDir, "drivers/targets/compute_libvirt_local/state")))
				harness.ScriptIn(t, dir, fmt.Sprintf("mv storage/* storage/%x; cp -a storage %s", sum[:4], hypervisor.Dir))
			})
		c.AwaitOutput(" healthy", "driver", "show", "libvirt")

		plan := exec.CommandContext(t.Context(), filepath.Join(bin, "instar"), "plan", "guest.hcl")
		plan.Dir, plan.Env = dir, append(c.Node.Environment(), "DOCKER_HOST="+laptop.Endpoint)
		if out, err := plan.CombinedOutput(); err != nil { // a change would have the exit code 2
			t.Fatalf("%v\n%s", err, out)
		}

		awaitGuest := func(revision int) {
			t.Helper()
			view, err := c.Node.API.Revision(c.Context(), "site", revision)
			harness.FailOn(t, err)
			kernel := strings.TrimPrefix(string(view.Spec.Artifact.Digest), "sha256:") + "/kernel"

			c.Await("a guest runs "+kernel, func() bool {
				names, _ := hypervisor.Virsh(t.Context(), "list --name") // it is asked again
				return slices.ContainsFunc(strings.Fields(names), func(name string) bool {
					domain, _ := hypervisor.Virsh(t.Context(), "dumpxml "+name) // it may have ended
					return strings.Contains(domain, kernel)
				})
			})
		}
		c.Must("service", "scale", "site", "1", "-detach")
		awaitGuest(2)
		c.Must("rollback", "site", "-to", "1", "-detach")
		awaitGuest(1)
	})
}
