package rollouts

import (
	"fmt"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/instarhq/instar/e2e/lib/harness"
	"github.com/instarhq/instar/e2e/soak"
)

const countedShop = `
service "shop" {
  artifact { source = %q }
  compute "process" { command = ["./shop", "-listen", "127.0.0.1:${port.http}"] }
  env = { SHOP_VERSION = "%d" }
  port "http" {}
  health "http" {
    path        = "/healthz"
    interval    = "200ms"
    timeout     = "5s"
    healthy_for = "400ms"
  }
  route "shop" { listen = %q }
  rollout { bake = "0s" }
  %s
}`

func TestCountZeroStopsTheWarmRevision(t *testing.T) {
	soak.Only(t)
	t.Parallel()
	c := harness.NewCluster(t)
	apply := func(version, count int) {
		c.ApplyDeclarations(fmt.Sprintf(countedShop, harness.Built.Shop, version, c.Listen, fmt.Sprint("count = ", count)))
	}

	for _, stopped := range []int{2, 3} { // with the revision that serves, and with a new one
		apply(1, 2)
		apply(2, 2)
		c.MustContain(c.Must("status"), " until")
		apply(stopped, 0)
		c.Await("no instance", func() bool { return len(c.Instances()) == 0 })
	}
}

func TestCountGoesBackAfterASchedule(t *testing.T) {
	soak.Only(t)
	t.Parallel()
	c := harness.NewCluster(t)
	now := time.Now().UTC()
	block := fmt.Sprintf(`scale {
    min = 1
    max = 5
    in { window = "0s" }
    schedule "rush" {
      from = %[1]q
      to   = %[2]q
      min  = 3
    }
    schedule "quiet" {
      from = %[1]q
      to   = %[2]q
      max  = 2
    }
  }`, now.Add(-time.Hour).Format("15:04"), now.Add(90*time.Second).Format("15:04"))

	file := filepath.Join(c.Dir, "shop.hcl")
	harness.FailOn(t, os.WriteFile(file, fmt.Appendf(nil, countedShop, harness.Built.Shop, 1, c.Listen, block), 0o600))
	c.MustContain(c.Must("apply", "-yes", file), `the schedules "rush" (min = 3) and "quiet" (max = 2) overlap`)
	if n := len(c.Serving()); n != 3 {
		t.Fatalf("%d instances serve during the schedule", n)
	}
	t.Log(c.Must("scale", "explain", "shop"))
	c.Await("one instance", func() bool { return len(c.Instances()) == 1 })
	t.Log(c.Must("scale", "explain", "shop"))
}
