package drivers

import (
	"fmt"
	"testing"

	"github.com/instarhq/instar/e2e/lib/harness"
	"github.com/instarhq/instar/e2e/soak"
)

const terraformLogin = `
terraform {
  required_providers {
    instar = { source = "instarhq/instar" }
  }
}
provider "instar" { address = %q }

resource "instar_secret" "all" {
  for_each = { first = 1, second = 1 }
  name     = each.key
  value    = "value ${each.value}"
  version  = each.value
  services = ["shop"]
}
resource "instar_service" "it" {
  name       = "shop"
  files      = ["shop.hcl"]
  configs    = { page = "x" }
  depends_on = [instar_secret.all]
}
`

// A user name and its password change in one apply. No revision may have only one of them.
func TestTerraformRollsOutSecretsWithTheirService(t *testing.T) {
	soak.Only(t)
	t.Parallel()
	p := &terraformProject{harness.NewCluster(t), t.TempDir(), harness.DevelopmentTool(t, "tofu")}
	p.write("rc", fmt.Sprintf("provider_installation {\n dev_overrides { \"instarhq/instar\" = %q }\n}\n",
		harness.Built.Bin))
	p.write("main.tf", fmt.Sprintf(terraformLogin, p.Node.Address))
	p.write("shop.hcl", fmt.Sprintf(terraformService, harness.Built.Shop))
	p.edit("shop.hcl", "KEY = secret.first", `KEY = secret.first, OTHER = secret.second, NAME = "ann"`)
	p.run("apply", "Apply complete")
	serves := func(step string, revision int) {
		t.Helper()
		if s := p.Service().Service; s.Active != revision || s.Revisions != revision {
			t.Fatalf("%s: revision %d of %d serves, want %d", step, s.Active, s.Revisions, revision)
		}
	}

	p.edit("main.tf", "first = 1", "first = 2")
	p.edit("shop.hcl", `"ann"`, `"bob"`)
	p.run("apply", "Apply complete")
	serves("a name in the service, and a secret", 2)

	p.edit("main.tf", "first = 2, second = 1", "first = 3, second = 2")
	p.run("plan -out saved", "3 to change")
	p.run("apply saved", "Apply complete")
	serves("two secrets in a saved plan", 3)

	// A plan with the service is discarded. Then the secret alone rolls its value out.
	p.edit("main.tf", "first = 3", "first = 4")
	p.edit("shop.hcl", `"bob"`, `"eve"`)
	p.run("plan", "2 to change")
	p.run("apply -target=instar_secret.all", "Apply complete")
	serves("only the secret", 4)

	// Without depends_on, Terraform chooses the order. The plan warns in each.
	p.edit("main.tf", "first = 4", "first = 5", "depends_on = [instar_secret.all]", "")
	p.run("plan", `Service "shop" may get its changes one after the other`)
	p.edit("main.tf", `services = ["shop"]`, `services = ["shop"]`+"\n  depends_on = [instar_service.it]")
	p.run("plan", `Both the service and the secret "first" change.`)
}
