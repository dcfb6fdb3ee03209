package drivers

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/moby/moby/client"

	"github.com/instarhq/instar/e2e/lib/harness"
	"github.com/instarhq/instar/e2e/lib/node"
	"github.com/instarhq/instar/e2e/soak"
	"github.com/instarhq/instar/plugins/compute/docker/dockertest"
)

// TestLocalImageInTheContainerdStore deploys a local image whose name a registry has, too, builds it again, and rolls
// back.
func TestLocalImageInTheContainerdStore(t *testing.T) {
	soak.Only(t)
	t.Parallel()
	engine, err := dockertest.StartNewest(context.Background())
	dockertest.Need(t, err)
	t.Cleanup(func() { harness.FailOn(t, engine.Stop()) })
	registry, err := engine.StartRegistry(t.Context(), false)
	harness.FailOn(t, err)
	t.Cleanup(func() { harness.FailOn(t, registry.Stop()) })
	build := func(name, version string) string {
		// like a build, which leaves the old image no name
		_, _ = engine.API.ImageRemove(t.Context(), name, client.ImageRemoveOptions{})
		id, err := engine.Busybox(t.Context(), name, []dockertest.File{{Path: version, Mode: 0o644}}, `CMD ["sleep", "3600"]`)
		harness.FailOn(t, err)
		return id
	}
	name, err := registry.Push(t.Context(), engine, build("instar/remote:1", "remote"), "shop:1")
	harness.FailOn(t, err)
	config := filepath.Join(t.TempDir(), "instard.hcl")
	harness.FailOn(t,
		os.WriteFile(config, fmt.Appendf(nil, `compute "docker" "local" { endpoint = %q }`, engine.Endpoint), 0o600))
	c := harness.StartCluster(t, node.Options{Config: config}, func(string) {})
	file := filepath.Join(c.Dir, "shop.hcl")
	harness.FailOn(t, os.WriteFile(file, fmt.Appendf(nil, `service "shop" {
  artifact { source = %q }
  compute "docker" { stop_signal = "SIGKILL" }
  rollout { bake = "0s" }
}`, name), 0o600))
	runsOnly := func(id string) {
		c.Await("one container, of image "+id, func() bool {
			list, err := engine.API.ContainerList(t.Context(), client.ContainerListOptions{All: true})
			return err == nil && len(list.Items) == 1 && list.Items[0].ImageID == id
		})
	}

	first := build(name, "1")
	if said := c.Must("apply", "-yes", file); !strings.Contains(said, "is the local image "+first) {
		t.Errorf("the plan does not say which image is used:\n%s", said)
	}
	runsOnly(first)
	second := build(name, "2")
	c.Must("apply", "-yes", file)
	runsOnly(second)
	c.Must("rollback", "shop")
	runsOnly(first)
}
