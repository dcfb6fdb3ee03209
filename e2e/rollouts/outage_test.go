package rollouts

import (
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/instarhq/instar/e2e/lib/harness"
	"github.com/instarhq/instar/e2e/soak"
	"github.com/instarhq/instar/sdk/kit/logline"
)

// During a crash loop, the answers of the data plane are errors of the service.
func TestOutageShowsErrors(t *testing.T) {
	soak.Only(t)
	t.Parallel()
	for driver, start := range map[string]func(*testing.T) *harness.Cluster{
		"proxy":   harness.NewCluster,
		"haproxy": func(t *testing.T) *harness.Cluster { c, _ := harness.HAProxyCluster(t); return c },
	} {
		t.Run(driver, func(t *testing.T) {
			c := start(t)
			broken := filepath.Join(c.Dir, "broken")
			c.ApplyDeclarations(fmt.Sprintf(`service "shop" {
  artifact { source = %q }
  compute "process" {
    command = ["/bin/sh", "-c", "./shop -listen 127.0.0.1:${port.http} & until [ -e %s ]; do sleep 1; done; exit 1"]
  }
  port "http" {}
  health "tcp" { port = "http" }
  route "shop" {
    driver = %q
    listen = %q
  }
  rollout { bake = "0s" }
}`, harness.Built.Shop, broken, driver, c.Listen))

			harness.FailOn(t, os.WriteFile(broken, nil, 0o600))
			c.Await("the crash", func() bool { return len(c.Serving()) == 0 })
			c.Await("errors in the load", func() bool {
				if resp, err := http.Get("http://" + c.Listen); err == nil {
					_ = resp.Body.Close()
				}
				load, err := c.Node.API.Load(t.Context(), "shop")
				return err == nil && load.Services[0].Errors != nil && *load.Services[0].Errors > 1
			})
			t.Log(c.Must("top"))
		})
	}
}

// A burst beyond the limit of the driver leaves a named gap, and a cut line shows no part of a secret.
func TestIncompleteOutputIsMarked(t *testing.T) {
	soak.Only(t)
	t.Parallel()
	c := harness.NewCluster(t)
	const script = `yes $(printf %01000d 0) | head -n 20000; printf %065530d 0; echo $PW; echo end; exec sleep 3600`
	c.ApplyDeclarations(fmt.Sprintf(`secret "pw" {
  services = ["w"]
  value    = var.pw
}
variable "pw" {
  default   = "hunter2hunter2"
  sensitive = true
}
service "w" {
  artifact { source = %q }
  compute "process" { command = ["/bin/sh", "-c", %q] }
  env = { PW = secret.pw }
  rollout { bake = "0s" }
}`, harness.Built.Hello, script))

	c.Await("the last line", func() bool { return strings.Contains(c.Must("logs", "w", "-tail", "1"), "end") })
	kept := c.Must("logs", "w", "-since", "1h")
	if !strings.Contains(kept, logline.CutMark) || strings.Contains(kept, "hunt") {
		t.Errorf("the output ends with %q", kept[len(kept)-100:])
	}
	if strings.Count(kept, "\n") < 20000 {
		c.MustContain(c.Must("logs", "w", "-grep", "nothing"), "wrote more than its driver keeps")
	}
}
