package harness

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"sync"
	"testing"
	"time"

	"github.com/moby/moby/api/types/events"
	mobyclient "github.com/moby/moby/client"

	"github.com/instarhq/instar/e2e/lib/node"
	"github.com/instarhq/instar/plugins/compute/docker/dockertest"
)

// ShopImage is an image of the shop that only the engine has.
const ShopImage = "instar/shop:1"

// DockerCluster is a cluster whose instances are containers of a private Docker engine.
type DockerCluster struct {
	*Cluster
	Engine  *dockertest.Engine
	Program string // the shop, built for containers
	Image   string // the image that args applies
	Starts  *Starts
}

// Starts counts how often the container of each instance was started.
type Starts struct {
	Mu sync.Mutex
	Of map[string]int
}

// containerShop builds the shop without a C library, once for all tests.
var containerShop = sync.OnceValues(func() (string, error) {
	shop := filepath.Join(filepath.Dir(Built.Bin), "container", "shop")
	build := exec.CommandContext(context.Background(), "go", "build", "-trimpath", "-o", shop, "./examples/shop")
	build.Dir, build.Env = Built.Repository, append(os.Environ(), "CGO_ENABLED=0")
	if out, err := build.CombinedOutput(); err != nil {
		return "", fmt.Errorf("build the shop: %w\n%s", err, out)
	}
	return shop, nil
})

// NewDockerCluster runs an engine and an instard with the built-in proxy.
func NewDockerCluster(t *testing.T) *DockerCluster {
	t.Helper()
	// On a busy machine, a restart of dockerd takes long; see the health check in testdata/docker.hcl.
	return DockerClusterBehind(t, "traffic \"proxy\" \"local\" {\n  connect_patience = \"10s\"\n}")
}

// DockerClusterBehind is like NewDockerCluster with another traffic target.
func DockerClusterBehind(t *testing.T, traffic string) *DockerCluster {
	t.Helper()
	return StartDockerCluster(t, traffic, node.Options{})
}

// StartDockerCluster is like DockerClusterBehind with options for instard. It sets their Config.
func StartDockerCluster(t *testing.T, traffic string, options node.Options) *DockerCluster {
	t.Helper()
	// As in production, containers keep running without dockerd, and requests reach them directly.
	engine, err := dockertest.StartSparing(context.Background(), "--live-restore", "--userland-proxy=false")
	dockertest.Need(t, err)
	t.Cleanup(func() {
		if err := engine.Stop(); err != nil {
			t.Error(err)
		}
	})
	shop, err := containerShop()
	FailOn(t, err)
	data, err := os.ReadFile(shop)
	FailOn(t, err)
	if _, err := engine.Import(t.Context(), ShopImage, []dockertest.File{{Path: "shop", Data: data, Mode: 0o755}},
		`ENTRYPOINT ["/shop"]`); err != nil {
		t.Fatal(err)
	}
	config := filepath.Join(t.TempDir(), "instard.hcl")
	text := fmt.Sprintf(
		"node {\n  name = \"n1\"\n}\ncompute \"docker\" \"local\" {\n  endpoint = %q\n  address  = %q\n}\n%s\n",
		engine.Endpoint, engine.Address, traffic)
	FailOn(t, os.WriteFile(config, []byte(text), 0o600))
	c := &DockerCluster{Engine: engine, Program: shop, Image: ShopImage, Starts: &Starts{Of: map[string]int{}}}
	c.count(t)
	options.Config = config
	c.Cluster = StartCluster(t, options, func(string) {})
	return c
}

// count follows the events of the engine, also after its restarts.
func (c *DockerCluster) count(t *testing.T) {
	t.Helper()
	ctx, cancel := context.WithCancel(context.Background())
	t.Cleanup(cancel)
	seen := map[int64]bool{}
	since := time.Now()
	go func() {
		for ctx.Err() == nil {
			stream := c.Engine.API.Events(ctx, mobyclient.EventsListOptions{
				Since: since.Format(time.RFC3339Nano),
				Filters: mobyclient.Filters{}.Add("type", string(events.ContainerEventType)).Add("event",
					string(events.ActionStart)),
			})
			for open := true; open; {
				select {
				case m := <-stream.Messages:
					if !seen[m.TimeNano] {
						seen[m.TimeNano] = true
						c.Starts.Mu.Lock()
						c.Starts.Of[m.Actor.Attributes["instar.instance"]]++
						c.Starts.Mu.Unlock()
					}
				case <-stream.Err: //nolint:errcheck // a new stream follows
					open = false
				}
			}
			select {
			case <-ctx.Done():
			case <-time.After(50 * time.Millisecond):
			}
		}
	}()
}

// Args returns the arguments that apply the next version of the shop.
func (c *DockerCluster) Args(version int, variables ...string) []string {
	args := []string{"apply", "-yes", "testdata/docker.hcl"}
	for _, v := range append([]string{"image=" + c.Image, "listen=" + c.Listen, fmt.Sprintf("version=%d", version)},
		variables...) {
		args = append(args, "-var", v)
	}
	return args
}

// Settled waits until two instances of the latest revision serve, and the engine has no other container.
func (c *DockerCluster) Settled(what string) {
	c.Helper()
	c.Await("settled after "+what, func() bool {
		if !c.Rollout().Phase.Over() || len(c.Serving()) != 2 || len(c.Instances()) != 2 {
			return false
		}
		list, err := c.Engine.API.ContainerList(c.Context(), mobyclient.ContainerListOptions{All: true})
		return err == nil && len(list.Items) == 2
	})
	c.Starts.Mu.Lock()
	defer c.Starts.Mu.Unlock()
	for id, n := range c.Starts.Of {
		if n != 1 {
			c.Errorf("after %s: the container of instance %q was started %d times", what, id, n)
		}
	}
}

// RestartEngine kills dockerd, waits until instard has noticed, and starts it again.
func (c *DockerCluster) RestartEngine() {
	c.Helper()
	FailOn(c.T, c.Engine.Kill())
	c.Await("the target is unhealthy", func() bool { return !c.targetHealthy() })
	FailOn(c.T, c.Engine.Run(c.Context()))
	c.Await("the target is healthy", c.targetHealthy)
}

func (c *DockerCluster) targetHealthy() bool {
	c.Helper()
	view, err := c.Node.API.NodeView(c.Context(), "n1")
	if err != nil || view.Node == nil {
		return false
	}
	for _, target := range view.Node.Targets {
		if target.Driver == "docker" {
			return target.Healthy
		}
	}
	return false
}
