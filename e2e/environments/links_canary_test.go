package environments

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/instarhq/instar/e2e/lib/harness"
	"github.com/instarhq/instar/e2e/soak"
)

// TestCanaryOfCalledService compares the revisions of a service without a route by the calls of another service.
func TestCanaryOfCalledService(t *testing.T) {
	soak.Only(t)
	t.Parallel()
	c := harness.NewCluster(t)
	common := fmt.Sprintf(`artifact { source = %q }
  compute "process" { command = ["./environment", "127.0.0.1:${port.http}"] }
  port "http" {}
  health "http" {
    path        = "/healthz"
    healthy_for = "1ms"
    failures    = 20
  }`, harness.Built.Market)
	api, web := filepath.Join(c.Dir, "api.hcl"), filepath.Join(c.Dir, "web.hcl")
	harness.FailOn(t, os.WriteFile(api, fmt.Appendf(nil, `variable "next" { default = "" }
service "api" {
  %s
  env = { NEXT = var.next }
  rollout {
    strategy       = "canary"
    bake           = "0s"
    max_error_rate = 0 # only the analysis judges
    step {
      weight = 50
      pause  = "1s"
      analysis {}
    }
  }
}`, common), 0o600))
	harness.FailOn(t, os.WriteFile(web, fmt.Appendf(nil, `service "web" {
  %s
  env = { NEXT = service.api.url }
  route "web" { listen = %q }
  rollout { bake = "0s" }
}`, common, c.Listen), 0o600))
	c.Must("apply", "-yes", api)
	broken := []string{"apply", "-yes", api, "-var", "next=not-a-url"}
	if code, out := c.Instar(broken...); code == 0 || !strings.Contains(out, "no other service calls it") {
		t.Fatalf("a canary without callers: exit code %d\n%s", code, out)
	}
	c.Must("apply", "-yes", web)
	harness.VisitMarket(t, nil, c.Listen)
	if code, out := c.Instar(broken...); code == 0 || !strings.Contains(out, "the error rate of revision 2") {
		t.Errorf("a revision whose answers fail: exit code %d\n%s", code, out)
	}
}
