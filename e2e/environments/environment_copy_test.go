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

// TestCopyBesideItsOriginal applies an environment with a secret again while it has a copy. The copy has neither the
// schedule nor the canary.
func TestCopyBesideItsOriginal(t *testing.T) {
	soak.Only(t)
	t.Parallel()
	c := harness.NewCluster(t)
	file := filepath.Join(c.Dir, "shop.hcl")
	harness.FailOn(t, os.WriteFile(file, fmt.Appendf(nil, `variable "password" {
  default   = "first"
  sensitive = true
}
environment "market" { services = ["shop"] }
secret "db" {
  services = ["shop"]
  value    = var.password
}
service "shop" {
  artifact { source = %q }
  compute "process" { command = ["./environment", "127.0.0.1:${port.http}"] }
  port "http" {}
  env = { PASSWORD = secret.db }
  health "http" { healthy_for = "1ms" }
  task "mail" {
    schedule = "@yearly"
    command  = ["true"]
  }
  route "shop" { listen = %q }
  rollout {
    strategy = "canary"
    bake     = "0s"
    step {
      weight = 10
      pause  = "manual"
    }
  }
}`, harness.Built.Market, c.Listen), 0o600))
	c.Must("apply", "-yes", file)
	c.Must("environment", "copy", "market", "-as", "review")
	if out := c.Must("task", "list"); strings.Count(out, "@yearly") != 1 || !strings.Contains(out, "review-shop") {
		t.Errorf("the copy must have the task without its schedule:\n%s", out)
	}
	c.Must("apply", "-yes", "-detach", file, "-var", "password=second")
	if out := c.Must("environment", "copy", "market", "-as", "review", "-update"); !strings.Contains(out,
		"revision 2 serves") {
		t.Errorf("the copy does not get the new password:\n%s", out)
	}
	c.Must("rollout", "abort", "shop") // the original still waits in its canary
}
