package drivers

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/api/client"
	"github.com/instarhq/instar/e2e/lib/harness"
	"github.com/instarhq/instar/e2e/lib/judge"
	"github.com/instarhq/instar/e2e/lib/node"
	"github.com/instarhq/instar/e2e/soak"
)

// terraformShopModule starts the shop on a loopback address of its own.
//
//nolint:lll // the lines are data
const terraformShopModule = `
variable "instar" { type = any }
variable "programs" { type = string }
variable "births" { type = string }

locals { host = cidrhost("127.64.0.0/12", parseint(substr(md5(var.instar.instance), 0, 5), 16)) }

resource "terraform_data" "shop" {
  provisioner "local-exec" {
    command = <<-EOT
      printf %s "$CONFIG" > shop.json
      setsid ${var.programs}/announce ${var.births} ${var.programs}/shop -config shop.json -listen ${local.host}:${var.instar.ports.http} > shop.log 2>&1 &
      echo $! > pid
    EOT
    environment = merge(var.instar.env, {
      CONFIG = var.instar.files["etc/shop.json"], INSTAR_INSTANCE = var.instar.instance, INSTAR_REVISION = var.instar.revision
    })
  }
  provisioner "local-exec" {
    when    = destroy
    command = "kill $(cat pid) || true"
  }
}

output "address" { value = local.host }
`

// cloudShop is the shop on a compute driver whose target belongs to the whole cluster.
type cloudShop struct {
	*harness.Cluster
	driver, file, source string
}

// newCloudShop starts a daemon. target and workload are the attributes of the driver's blocks.
func newCloudShop(t *testing.T, bin, driver, target, source, workload string) *cloudShop {
	dir := t.TempDir()
	config, file := filepath.Join(dir, "instard.hcl"), filepath.Join(dir, "shop.hcl")
	harness.FailOn(t, os.WriteFile(config,
		fmt.Appendf(nil, "traffic \"proxy\" \"local\" {}\ncompute %q \"local\" {\n%s\n}\n", driver, target), 0o600))
	usual, err := os.ReadFile("testdata/shop.hcl")
	harness.FailOn(t, err)
	port, err := node.FreePort()
	harness.FailOn(t, err)
	text := regexp.MustCompile(`compute "process" \{\n.*`).ReplaceAllLiteralString(string(usual),
		fmt.Sprintf("compute %q {\n%s", driver, workload))
	text = strings.NewReplacer(`port "http" {}`, fmt.Sprintf(`port "http" { number = %d }`, port), `timeout     = "2s"`,
		`timeout = "20s"`).Replace(text)
	harness.FailOn(t, os.WriteFile(file, []byte(text), 0o600))
	s := &cloudShop{harness.StartCluster(t, node.Options{Bin: bin, Config: config}, func(string) {}), driver, file, source}
	s.awaitTarget(true)
	return s
}

func (s *cloudShop) awaitTarget(healthy bool) {
	s.Helper()
	s.Await(fmt.Sprint("the health of the target is ", healthy), func() bool {
		nodes, err := s.Node.API.Nodes(s.Context(), client.List{})
		return err == nil && len(nodes.Items) == 1 &&
			slices.ContainsFunc(nodes.Items[0].Targets, func(t core.Target) bool {
				return t.Driver == s.driver && t.Healthy == healthy
			})
	})
}

// kill kills the driver, and waits for its next process.
func (s *cloudShop) kill() {
	s.Helper()
	target := "compute_" + s.driver + "_local"
	first := s.DriverPid(target)
	harness.FailOn(s.T, syscall.Kill(first, syscall.SIGKILL))
	s.DriverPid(target, first)
	s.awaitTarget(true)
}

// refusePlan replaces a text in the declaration by a mistake, which a plan must name.
func (s *cloudShop) refusePlan(text, mistake, want string) {
	s.Helper()
	valid, err := os.ReadFile(s.file)
	harness.FailOn(s.T, err)
	file := filepath.Join(s.TempDir(), "shop.hcl")
	harness.FailOn(s.T, os.WriteFile(file, []byte(strings.Replace(string(valid), text, mistake, 1)), 0o600))
	if code, out := s.Instar(append([]string{"plan", file}, s.version(1)[3:]...)...); code != 1 ||
		!strings.Contains(out, want) {
		s.Errorf("a plan with %s: exit code %d\n%s", mistake, code, out)
	}
}

// version returns the arguments that apply a version.
func (s *cloudShop) version(n int) []string {
	args := s.Shop("artifact="+s.source, fmt.Sprint("version=", n), "keep_previous=1s", "progress_deadline=4m")
	args[2] = s.file
	return args
}

// killAt applies a version, and kills the driver at each of the moments.
func (s *cloudShop) killAt(version int, moments ...harness.Moment) {
	s.Helper()
	ctx, cancel := context.WithTimeout(s.Context(), 2*harness.Patience)
	defer cancel()
	after, first := s.Seq(), moments[0].What
	done := s.Start(s.version(version)...)
	for event, err := range s.Node.API.Watch(ctx, client.Watch{After: after}) {
		harness.FailOn(s.T, err)
		if event.Kind != "" && moments[0].At(event) {
			s.kill()
			moments = moments[1:]
			if len(moments) == 0 {
				break
			}
		}
	}
	<-done
	s.Settles(first, 2)
	if r := s.Rollout(); len(moments) > 0 || r.Phase != core.RolloutSucceeded {
		s.Fatalf("killed at %s: rollout %s is %s, and %d moments were not seen", first, r.ID(), r.Phase, len(moments))
	}
}

// replaceAndRollBack replaces the shop while its driver is killed at every phase, and then rolls back.
func (s *cloudShop) replaceAndRollBack() {
	s.Helper()
	for n, moments := range [][]harness.Moment{
		{
			{What: "provisioning", At: harness.Enters(core.RolloutProvisioning)},
			{What: "baking", At: harness.Enters(core.RolloutBaking)},
		},
		{
			{What: "an instance running", At: harness.InstanceIs(core.InstanceRunning)},
			{What: "retiring", At: harness.Enters(core.RolloutRetiring)},
		},
		{
			{What: "verifying", At: harness.Enters(core.RolloutVerifying)},
			{What: "an instance drained", At: harness.Desired(core.DesiredDrain)},
		},
		{
			{What: "switching", At: harness.Enters(core.RolloutSwitching)},
			{What: "an instance destroyed", At: harness.Desired(core.DesiredDestroy)},
		},
	} {
		s.killAt(n+2, moments...)
		harness.FailOn(s.T, s.Node.Restart(s.Context())) // or it would wait longer after each kill
		s.awaitTarget(true)
	}
	s.Must("rollback", "shop")
	s.Settles("the rollback", 2)
	if active := s.Service().Service.Active; active != 4 {
		s.Errorf("revision %d serves after the rollback, want 4", active)
	}
}

func (s *cloudShop) remove() {
	s.Helper()
	s.Hold(judge.All)
	s.Must("service", "delete", "-yes", "shop")
	s.Await("no shop runs", func() bool { return len(s.Births.Alive()) == 0 })
}

// TestTerraformShop runs the shop as a module under load. No request fails, and each instance is applied once.
func TestTerraformShop(t *testing.T) {
	soak.Only(t)
	t.Parallel()
	module := t.TempDir()
	harness.FailOn(t, os.WriteFile(filepath.Join(module, "main.tf"), []byte(terraformShopModule), 0o600))
	s := newCloudShop(t, harness.Built.Bin, "terraform",
		fmt.Sprintf("modules = [%q]\nbinary = %q", module, harness.DevelopmentTool(t, "tofu")),
		module, fmt.Sprintf("inputs = { programs = %q, births = var.births }", harness.Built.Shop))
	s.Must(s.version(1)...)
	s.refusePlan("programs =", "program =", "inputs.program")
	customers := s.Customers(0.1)
	s.replaceAndRollBack()
	s.Satisfied(customers.Stop())
	s.remove()
}
