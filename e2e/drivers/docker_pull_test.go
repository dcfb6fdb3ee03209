package drivers

import (
	"encoding/json"
	"errors"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	mobyclient "github.com/moby/moby/client"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/e2e/lib/harness"
	"github.com/instarhq/instar/e2e/soak"
	"github.com/instarhq/instar/plugins/compute/docker/dockertest"
)

// TestDockerPullIsShown rolls out an image from a slow registry. The client and the API show the progress, and the
// audit log has few records of it.
func TestDockerPullIsShown(t *testing.T) {
	soak.Only(t)
	t.Parallel()
	c := harness.NewDockerCluster(t)
	image, size, release := slowImage(c)
	c.Must(c.Args(0)...)

	c.Image = image
	log, err := os.Create(filepath.Join(t.TempDir(), "apply.log"))
	harness.FailOn(t, err)
	apply := exec.CommandContext(c.Context(), c.Node.Binary("instar"), c.Args(1)...)
	apply.Env, apply.Stdout, apply.Stderr = c.Node.Environment(), log, log
	harness.FailOn(t, errors.Join(apply.Start(), log.Close()))

	c.Await("the rollout begins", func() bool { return c.Rollout().Number == 2 })
	c.Await("some of the image is there", func() bool {
		var view core.RolloutView
		out := c.Must("rollout", "show", "shop/2", "-o", "json")
		if err := json.Unmarshal([]byte(out), &view); err != nil {
			t.Fatalf("%v in %s", err, out)
		}
		for _, f := range view.Progress.Fetches {
			if f.Node != "n1" || f.Target != "local" || f.Done > f.Total || f.Total > size {
				t.Fatalf("progress %+v", f)
			}
		}
		return len(view.Progress.Fetches) == 1 && view.Progress.Fetches[0].Done > 1<<20
	})
	for _, command := range [][]string{{"status"}, {"rollout", "show", "shop/2"}, {"instance", "list"}} {
		if out := c.Must(command...); !strings.Contains(out, "% of the artifact") {
			t.Errorf("instar %v does not show the pull:\n%s", command, out)
		}
	}
	c.Await("apply shows the pull, once it is slow", func() bool {
		out, err := os.ReadFile(log.Name())
		harness.FailOn(t, err)
		return strings.Contains(string(out), "getting the artifact: ")
	})
	release()
	harness.FailOn(t, apply.Wait())
	c.Settled("a pull")
	if r := c.Rollout(); r.Phase != core.RolloutSucceeded {
		t.Fatalf("rollout %s is %s, want succeeded", r.ID(), r.Phase)
	}
	if f := c.Service().Rollout.Progress.Fetches; len(f) != 0 {
		t.Errorf("after it was pulled: %+v", f)
	}
	reports := 0
	for _, record := range c.Records() {
		for _, op := range record.Txn.Ops {
			if op.Kind == core.KindInstanceStatus && strings.Contains(string(op.Value), `"fetch"`) {
				reports++
			}
		}
	}
	// The agent reports the progress every second, and pauses while it does not change. The engine reports it ten
	// times a second.
	if reports < 1 || reports > 20 {
		t.Errorf("%d reports of how far the image is", reports)
	}
}

// slowImage puts an image of the shop with some megabytes into a slow registry. It returns the name of the image and
// its maximum size. The registry sends the second half after release.
func slowImage(c *harness.DockerCluster) (name string, most int64, release func()) {
	c.Helper()
	registry, err := c.Engine.StartRegistry(c.Context(), false)
	harness.FailOn(c.T, err)
	c.Cleanup(func() {
		if err := registry.Stop(); err != nil {
			c.Error(err)
		}
	})
	slow, err := registry.StartSlow(4 << 20)
	harness.FailOn(c.T, err)
	c.Cleanup(func() {
		if err := slow.Stop(); err != nil {
			c.Error(err)
		}
	})
	shop, err := os.ReadFile(c.Program)
	harness.FailOn(c.T, err)
	noise := make([]byte, 6<<20) // not compressible
	if _, err := rand.NewChaCha8([32]byte{1}).Read(noise); err != nil {
		c.Fatal(err)
	}
	const local = "instar/big:1"
	if _, err := c.Engine.Import(c.Context(), local, []dockertest.File{
		{Path: "shop", Data: shop, Mode: 0o755}, {Path: "noise", Data: noise, Mode: 0o644},
	}, `ENTRYPOINT ["/shop"]`); err != nil {
		c.Fatal(err)
	}
	pushed, err := registry.Push(c.Context(), c.Engine, local, "big:1")
	harness.FailOn(c.T, err)
	if _, err := c.Engine.API.ImageRemove(c.Context(), local, mobyclient.ImageRemoveOptions{}); err != nil {
		c.Fatal(err)
	}
	return slow.Host + strings.TrimPrefix(pushed, registry.Host),
		int64(len(noise) + len(noise)/10 + len(shop)), slow.Release
}
