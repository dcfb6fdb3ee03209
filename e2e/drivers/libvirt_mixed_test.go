package drivers

import (
	"context"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"testing"

	"github.com/instarhq/instar/e2e/lib/harness"
	"github.com/instarhq/instar/e2e/lib/judge"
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
	t.Cleanup(func() { harness.FailOn(t, engine.Stop()) })
	shop, err := os.ReadFile(filepath.Join(harness.Built.Shop, "shop"))
	harness.FailOn(t, err)
	_, err = engine.Import(t.Context(), harness.ShopImage, []dockertest.File{{Path: "shop", Data: shop, Mode: 0o755}},
		`ENTRYPOINT ["/shop"]`)
	harness.FailOn(t, err)
	c := harness.NewLibvirtCluster(t,
		fmt.Sprintf("compute \"process\" \"local\" {}\ncompute \"docker\" \"local\" {\nendpoint = %q\naddress = %q\n}\n",
			engine.Endpoint, engine.Address))

	c.Must(c.Declare(fmt.Sprintf(`count = 2
		artifact { source = %q }
		compute "docker" { command = ["-listen", ":${port.http}"] }`, harness.ShopImage), `bake = "0s"`)...)
	customers := c.Customers(0.05)

	// Only the first process becomes healthy.
	//nolint:lll // the lines are data
	c.Must(append(c.Declare(fmt.Sprintf(`count = 2
		artifact { source = %q }
		volume "flags" {
			path   = "flags"
			shared = true
		}
		compute "process" {
			command = ["/bin/sh", "-c", "mkdir flags/first || export SHOP_NEVER_HEALTHY=true; exec ./shop -listen 127.0.0.1:${port.http}"]
		}`, harness.Built.Shop), "strategy = \"rolling\"\nmax_surge = 1"), "-detach")...)
	awaitAnswersOf(c, "docker", "process")

	c.Must(append(c.Declare("count = 2\nstart_without = [\"volume:shop/flags\"]"+c.InMachine,
		"strategy = \"canary\"\nstep {\nweight = 33\npause = \"manual\"\n}"), "-detach")...)
	awaitAnswersOf(c, "libvirt")
	awaitAnswersOf(c, "docker", "process", "libvirt")
	for _, line := range customers.Stop().Failures(10) {
		t.Errorf("I8: failed: %s", line)
	}
	c.Hold(judge.All)
}

// awaitAnswersOf sends requests to the route until instances of all the drivers have answered.
func awaitAnswersOf(c *harness.LibvirtCluster, drivers ...string) {
	c.Helper()
	customer := &http.Client{Timeout: harness.Patience, Transport: &http.Transport{DisableKeepAlives: true}}
	for _, driver := range drivers {
		c.Await("an instance of the driver "+driver+" answers", func() bool {
			resp, err := customer.Get("http://" + c.Listen)
			harness.FailOn(c.T, err)
			harness.FailOn(c.T, resp.Body.Close())
			return c.Instances()[resp.Header.Get("Shop-Instance")].Instance.Driver == driver
		})
	}
}
