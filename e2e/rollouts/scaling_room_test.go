package rollouts

import (
	"fmt"
	"runtime"
	"testing"

	"github.com/instarhq/instar/e2e/lib/harness"
	"github.com/instarhq/instar/e2e/lib/judge"
	"github.com/instarhq/instar/e2e/soak"
)

const crowdedShop = `
service "shop" {
  artifact { source = %q }
  compute "process" { command = ["./shop", "-listen", "127.0.0.1:${port.http}"] }
  env = { SHOP_VERSION = "%d" }
  resources { cpu = "%.1f cores" }
  port "http" {}
  health "http" {
    path        = "/healthz"
    interval    = "200ms"
    timeout     = "5s"
    healthy_for = "400ms"
  }
  route "shop" { listen = %q }
  rollout {
    bake          = "0s"
    keep_previous = "1h"
  }
  scale {
    max = 5
    target "requests" { value = 5 }
  }
}`

// The node has room for three instances, one of them is warm, and customers come for five.
func TestWarmRevisionGivesItsRoomUnderLoad(t *testing.T) {
	soak.Only(t)
	t.Parallel()
	c := harness.NewCluster(t)
	for version := 1; version <= 2; version++ {
		c.ApplyDeclarations(fmt.Sprintf(crowdedShop, harness.Built.Shop, version, 0.3*float64(runtime.NumCPU()), c.Listen))
	}
	c.MustContain(c.Must("status"), "revision 1 until")

	hasAllRoom := func(revision int) func() bool {
		return func() bool {
			return c.Service().Service.Active == revision && len(c.Serving()) == 3 && len(c.Instances()) == 3
		}
	}
	customers := c.Customers(0.25)
	c.Await("three instances of revision 2, and no others", hasAllRoom(2))
	c.AwaitOutput(`"no_room"`, "status", "-o", "json")
	t.Log(c.Must("status"), c.Must("scale", "explain", "shop"))
	c.MustContain(c.Must("status"), "longer")

	c.MustContain(c.Must("rollback", "shop"), "one by one")
	c.Await("three instances of revision 1, and no others", hasAllRoom(1))
	c.Satisfied(customers.Stop())
	c.Hold(judge.All)
}
