package e2e

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/moby/moby/client"

	"github.com/instarhq/instar/e2e/node"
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
	t.Cleanup(func() { failOn(t, engine.Stop()) })
	registry, err := engine.StartRegistry(t.Context(), false)
	failOn(t, err)
	t.Cleanup(func() { failOn(t, registry.Stop()) })
	build := func(name, version string) string {
		// like a build, which leaves the old image no name
		_, _ = engine.API.ImageRemove(t.Context(), name, client.ImageRemoveOptions{})
		id, err := engine.Busybox(t.Context(), name, []dockertest.File{{Path: version, Mode: 0o644}}, `CMD ["sleep", "3600"]`)
		failOn(t, err)
		return id
	}
	name, err := registry.Push(t.Context(), engine, build("instar/remote:1", "remote"), "shop:1")
	failOn(t, err)
	config := filepath.Join(t.TempDir(), "instard.hcl")
	failOn(t, os.WriteFile(config, fmt.Appendf(nil, `compute "docker" "local" { endpoint = %q }`, engine.Endpoint), 0o600))
	c := startCluster(t, node.Options{Config: config}, func(string) {})
	file := filepath.Join(c.dir, "shop.hcl")
	failOn(t, os.WriteFile(file, fmt.Appendf(nil, `service "shop" {
  artifact { source = %q }
  compute "docker" { stop_signal = "SIGKILL" }
  rollout { bake = "0s" }
}`, name), 0o600))
	runsOnly := func(id string) {
		c.await("one container, of image "+id, func() bool {
			list, err := engine.API.ContainerList(t.Context(), client.ContainerListOptions{All: true})
			return err == nil && len(list.Items) == 1 && list.Items[0].ImageID == id
		})
	}

	first := build(name, "1")
	if said := c.must("apply", "-yes", file); !strings.Contains(said, "is the local image "+first) {
		t.Errorf("the plan does not say which image is used:\n%s", said)
	}
	runsOnly(first)
	second := build(name, "2")
	c.must("apply", "-yes", file)
	runsOnly(second)
	c.must("rollback", "shop")
	runsOnly(first)
}
