package e2e

import (
	"context"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"testing"

	"github.com/instarhq/instar/e2e/judge"
	"github.com/instarhq/instar/e2e/soak"
	"github.com/instarhq/instar/plugins/compute/docker/dockertest"
)

// TestLibvirtBesideProcessesAndContainers has one route send requests to a container, a process and a virtual machine
// of one service. A rolling rollout from containers to processes stands half-way, and a canary adds the machine.
func TestLibvirtBesideProcessesAndContainers(t *testing.T) {
	soak.Only(t)
	t.Parallel()
	engine, err := dockertest.StartSparing(context.Background(), "--userland-proxy=false")
	dockertest.Need(t, err)
	t.Cleanup(func() { failOn(t, engine.Stop()) })
	shop, err := os.ReadFile(filepath.Join(built.shop, "shop"))
	failOn(t, err)
	_, err = engine.Import(t.Context(), shopImage, []dockertest.File{{Path: "shop", Data: shop, Mode: 0o755}},
		`ENTRYPOINT ["/shop"]`)
	failOn(t, err)
	c := libvirtNewCluster(t,
		fmt.Sprintf("compute \"process\" \"local\" {}\ncompute \"docker\" \"local\" {\nendpoint = %q\naddress = %q\n}\n",
			engine.Endpoint, engine.Address))

	c.must(c.declare(fmt.Sprintf(`count = 2
		artifact { source = %q }
		compute "docker" { command = ["-listen", ":${port.http}"] }`, shopImage), `bake = "0s"`)...)
	customers := c.customers(0.05)

	// Only the first process becomes healthy.
	//nolint:lll // the lines are data
	c.must(append(c.declare(fmt.Sprintf(`count = 2
		artifact { source = %q }
		volume "flags" {
			path   = "flags"
			shared = true
		}
		compute "process" {
			command = ["/bin/sh", "-c", "mkdir flags/first || export SHOP_NEVER_HEALTHY=true; exec ./shop -listen 127.0.0.1:${port.http}"]
		}`, built.shop), "strategy = \"rolling\"\nmax_surge = 1"), "-detach")...)
	c.awaitAnswersOf("docker", "process")

	c.must(append(c.declare("count = 2\nstart_without = [\"volume:shop/flags\"]"+c.inMachine,
		"strategy = \"canary\"\nstep {\nweight = 33\npause = \"manual\"\n}"), "-detach")...)
	c.awaitAnswersOf("libvirt")
	c.awaitAnswersOf("docker", "process", "libvirt")
	for _, line := range customers.Stop().Failures(10) {
		t.Errorf("I8: failed: %s", line)
	}
	c.hold(judge.All)
}

// awaitAnswersOf sends requests to the route until instances of all the drivers have answered.
func (c *libvirtCluster) awaitAnswersOf(drivers ...string) {
	c.Helper()
	customer := &http.Client{Timeout: patience, Transport: &http.Transport{DisableKeepAlives: true}}
	for _, driver := range drivers {
		c.await("an instance of the driver "+driver+" answers", func() bool {
			resp, err := customer.Get("http://" + c.listen)
			failOn(c.T, err)
			failOn(c.T, resp.Body.Close())
			return c.instances()[resp.Header.Get("Shop-Instance")].Instance.Driver == driver
		})
	}
}
