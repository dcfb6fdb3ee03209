package drivers

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/api/client"
	"github.com/instarhq/instar/e2e/lib/harness"
	"github.com/instarhq/instar/e2e/soak"
)

const terraformMain = `
terraform {
  required_providers {
    instar = { source = "instarhq/instar" }
  }
}
resource "terraform_data" "cluster" { input = %q }
provider "instar" { address = terraform_data.cluster.output }

resource "instar_secret" "all" {
  for_each = toset(["first"])
  name     = each.key
  value    = "value 1"
  version  = 1
  services = ["shop", "store"]
}
resource "instar_policy" "few" {
  name  = "few"
  files = ["policy.hcl"]
}
resource "instar_service" "it" {
  name       = "shop"
  files      = ["shop.hcl"]
  configs    = { page = "größe $${x}\r\n" }
  reason     = "one"
  timeout    = null
  depends_on = [instar_secret.all]
}
data "instar_service" "it" {
  name       = instar_service.it.name
  depends_on = [instar_service.it]
}
data "instar_nodes" "all" { depends_on = [terraform_data.cluster] }
output "seen" { value = "${data.instar_service.it.instances} on ${length(data.instar_nodes.all.nodes)}" }
`

const terraformService = "\ufeff" + `
service "shop" {
  artifact { source = %q }
  compute "process" { command = ["./shop", "-listen", "127.0.0.1:${port.http}"] }
  port "http" {}
  env = { KEY = secret.first, SHOP_NEVER_HEALTHY = "false" }
  mount "config" {
    config = "page"
    path   = "page"
  }
  health "http" {
    path        = "/healthz"
    interval    = "200ms"
    timeout     = "10s"
    healthy_for = "200ms"
  }
  rollout {
    bake          = "1s"
    keep_previous = "1s"
  }
}
`

// terraformProject is a folder with a configuration that uses the provider.
type terraformProject struct {
	*harness.Cluster
	folder, program string
}

func (p *terraformProject) write(name, text string) {
	harness.FailOn(p.T, os.WriteFile(filepath.Join(p.folder, name), []byte(text), 0o600))
}

func (p *terraformProject) edit(name string, pairs ...string) {
	text, err := os.ReadFile(filepath.Join(p.folder, name))
	harness.FailOn(p.T, err)
	p.write(name, strings.NewReplacer(pairs...).Replace(string(text)))
}

// begin starts terraform. The result waits for it, and checks that it has printed a text.
func (p *terraformProject) begin(args string) (prints func(want string)) {
	ctx, cancel := context.WithTimeout(p.Context(), harness.Patience)
	var out strings.Builder
	cmd := exec.CommandContext(ctx, p.program, strings.Fields(args)...)
	cmd.Dir, cmd.Stdout, cmd.Stderr = p.folder, &out, &out
	cmd.Env = append(os.Environ(), "TF_CLI_CONFIG_FILE="+p.folder+"/rc", "TF_CLI_ARGS=-no-color",
		"TF_CLI_ARGS_apply=-auto-approve",
		"CHECKPOINT_DISABLE=1", "INSTAR_ADDR=unix://"+p.folder+"/another-cluster.sock")
	harness.FailOn(p.T, cmd.Start())
	return func(want string) {
		p.Helper()
		defer cancel()
		if err := cmd.Wait(); !strings.Contains(strings.Join(strings.Fields(out.String()), " "), want) {
			p.Fatalf("terraform %s: %v; it has not printed %q:\n%s", args, err, want, &out)
		}
	}
}

func (p *terraformProject) run(args, want string) {
	p.Helper()
	p.begin(args)(want)
}

// TestTerraformProviderReports goes through situations in which providers of other tools have failed.
func TestTerraformProviderReports(t *testing.T) {
	soak.Only(t)
	t.Parallel()
	p := &terraformProject{harness.NewCluster(t), t.TempDir(), harness.DevelopmentTool(t, "tofu")}
	p.write("rc", fmt.Sprintf("provider_installation {\n dev_overrides { \"instarhq/instar\" = %q }\n}\n",
		harness.Built.Bin))
	p.write("main.tf", fmt.Sprintf(terraformMain, p.Node.Address))
	p.write("shop.hcl", strings.ReplaceAll(fmt.Sprintf(terraformService, harness.Built.Shop), "\n", "\r\n"))
	p.write("policy.hcl",
		"policy \"few\" {\n level = \"deny\"\n require = \"service.count <= 5\"\n message = \"too many\"\n}\n")

	// The address is not known during the plan.
	p.run("apply", `seen = "1 on 1"`)
	p.run("plan", "No changes")
	p.run("plan -replace=terraform_data.cluster", "1 to add, 0 to change, 1 to destroy")
	_, err := p.Node.API.Config(t.Context(), core.ConfigID("page", core.DigestBytes([]byte("größe ${x}\r\n"))))
	harness.FailOn(t, err)

	// A new value of a secret changes the revision between plan and apply.
	p.edit("main.tf", "value 1", "value 2", "version  = 1", "version = 2", `"one"`, `"two"`)
	p.run("apply", "Apply complete")

	// The service begins to use a secret that the same apply creates.
	p.edit("main.tf", `["first"]`, `["first", "second", "changed", "removed"]`)
	p.edit("shop.hcl", "secret.first", "secret.second")
	p.run("apply", "3 added, 1 changed")

	// Secrets are changed by hand.
	_, err = p.Node.API.SetSecret(t.Context(), client.Write{}, "changed", core.NewSecretValue{Value: []byte("by hand")})
	harness.FailOn(t, err)
	_, err = p.Node.API.RemoveSecret(t.Context(), client.Write{}, "removed", 0)
	harness.FailOn(t, err)
	p.run("apply", "1 added, 1 changed")

	// With create_before_destroy, the deletion of the old resources must not remove the objects of the new ones.
	p.edit("main.tf", `  reason `, "  lifecycle { create_before_destroy = true }\n  reason ",
		`  files = ["policy.hcl"]`, "  files = [\"policy.hcl\"]\n  lifecycle { create_before_destroy = true }")
	p.run(`apply -replace=instar_service.it -replace=instar_policy.few -replace=instar_secret.all["changed"]`,
		"3 added, 0 changed, 3 destroyed")
	p.edit("main.tf", "  lifecycle { create_before_destroy = true }\n", "")
	p.run("plan", "No changes")

	// The plan shows what the files change, and what a policy refuses. A service may call one that the same apply creates.
	p.edit("shop.hcl", `port "http" {}`, "count = 6\nport \"http\" {}")
	p.run("plan", "too many It changes count (1 to 6).")
	p.edit("shop.hcl", "count = 6", `depends_on = ["db"]`)
	p.run("plan", "That is not a problem if this apply creates it first")
	p.edit("shop.hcl", `depends_on = ["db"]`, "")

	// The state is lost. A service that serves is not overwritten, and an import starts no rollout.
	active := p.Service().Service.Active
	p.run(`state rm instar_service.it instar_policy.few instar_secret.all["changed"]`, "removed 3")
	p.run("import instar_policy.few few", "Import successful")
	p.run(`import instar_secret.all["changed"] changed`, "Import successful")
	p.edit("main.tf", "größe", "other")
	p.run("apply", "take it over with `terraform import`")
	p.edit("main.tf", "other", "größe")
	p.run("import instar_service.it shop", "Import successful")
	p.run("apply", "Apply complete")
	p.run("plan", "No changes")
	if now := p.Service().Service.Active; now != active {
		t.Errorf("revision %d serves after the import, want %d", now, active)
	}

	// The daemon is restarted while apply waits.
	before := p.Rollout()
	p.edit("main.tf", "größe", "other")
	prints := p.begin("apply")
	p.Await("the new revision bakes", func() bool {
		r := p.Rollout()
		return r.ID() != before.ID() && r.Phase >= core.RolloutBaking
	})
	harness.FailOn(t, p.Node.Restart(t.Context()))
	prints("Apply complete")

	// A rollout does not end, and then the service gets another name.
	p.edit("main.tf", "null", `"1s"`)
	p.edit("shop.hcl", `"false"`, `"true"`)
	p.run("apply", "the timeout of 1s has passed")
	p.edit("main.tf", `"1s"`, "null", `= "shop"`, `= "store"`)
	p.edit("shop.hcl", `"true"`, `"false"`, `service "shop"`, `service "store"`)
	p.run("apply", "1 added, 0 changed, 1 destroyed")

	p.edit("main.tf", `["shop", "store"]`, "[]")
	p.run("apply", "services is empty")

	// A destroy needs no files.
	harness.FailOn(t, errors.Join(os.Remove(p.folder+"/shop.hcl"), os.Remove(p.folder+"/policy.hcl")))
	p.run("apply -destroy", "7 destroyed")
}

func TestTerraformProviderWarnsOfADoubtfulRelease(t *testing.T) {
	soak.Only(t)
	t.Parallel()
	p := &terraformProject{harness.NewCluster(t), t.TempDir(), harness.DevelopmentTool(t, "tofu")}
	p.write("rc", fmt.Sprintf("provider_installation {\n dev_overrides { \"instarhq/instar\" = %q }\n}\n",
		harness.Built.Bin))
	p.write("main.tf", fmt.Sprintf(terraformMain, p.Node.Address))
	p.write("policy.hcl", "policy \"few\" {\n level = \"deny\"\n require = \"true\"\n message = \"never\"\n}\n")
	p.write("shop.hcl", fmt.Sprintf(terraformService, harness.Built.Shop))
	p.edit("shop.hcl", `port "http" {}`, fmt.Sprintf("port \"http\" {}\n route \"shop\" {\n listen = %q\n }", p.Listen))
	p.run("apply", "Apply complete")

	// The new route lets no customer in.
	p.edit("shop.hcl", "listen = ", "allow = [\"192.0.2.0/24\"]\n listen = ", `bake          = "1s"`, `bake = "5s"`)
	prints := p.begin("apply")
	p.Await("the end of the bake", func() bool {
		_, _ = harness.Visit(http.DefaultClient, "http://"+p.Listen) // instar must count it
		r := p.Rollout()
		return r.To == 2 && r.Phase.Done()
	})
	prints("Warning: Revision 2 of service shop serves, but is doubtful")
}
