package cluster

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/instarhq/instar/e2e/lib/harness"
	"github.com/instarhq/instar/e2e/lib/hypervisor"
	"github.com/instarhq/instar/e2e/soak"
)

const tappedModule = `variable "host" {}
variable "instar" { type = object({ ports = map(number) }) }
resource "terraform_data" "server" {
  provisioner "local-exec" {
    command = <<-EOT
      setsid -f sh -c 'echo $$ >pid; exec busybox httpd -f -h /bin -p ${var.instar.ports.http}' >log 2>&1 </dev/null
    EOT
  }
  provisioner "local-exec" {
    when    = destroy
    command = "kill $(cat pid)"
  }
}
output "address" { value = var.host }
`

const tappedInstance = `service %[1]q {
  artifact { source = %[2]q }
  grace = "1s"
  %[3]s
  port "http" {}
  route %[1]q { listen = "127.0.0.1:%[4]d" }
  health "http" {
    path        = "/busybox"
    timeout     = "30s"
    healthy_for = "1s"
  }
  rollout {
    bake          = "0s"
    keep_previous = "0s"
  }
}
`

const tappedGuest = `resources { memory = "128MiB" }
compute "libvirt" {
  command     = ["/bin/busybox", "httpd", "-f", "-p", port.http, "-h", "/bin"]
  kernel_args = %q
}
env = { HOST = %q }`

// This is TestCheckNamesWhatTheCableShows for a virtual machine with forwarded ports, and for a module of Terraform.
func TestCheckNamesPlainGuestsAndModules(t *testing.T) {
	soak.Only(t)
	bin, err := harness.LibvirtBin()
	harness.FailOn(t, err)

	// The hypervisor must outlive the teardown of the cluster.
	stopHypervisor := func() error { return nil }
	t.Cleanup(func() { _ = stopHypervisor() }) // it removes the files, and reports that its machine has killed it
	p := newPair(t, `compute "process" "local" {}`, `traffic "proxy" "local" {}`)
	h, err := hypervisor.StartWrapped(harness.Built.Repository, func(c []string) []string { return p.lab.Enter(1, c) })
	harness.FailOn(t, err)
	stopHypervisor = h.Stop
	image, err := h.MakeImage(t.Context())
	harness.FailOn(t, err)

	module, file := t.TempDir(), p.Nodes[0].DataDir()+".hcl"
	harness.FailOn(t, os.WriteFile(filepath.Join(module, "main.tf"), []byte(tappedModule), 0o600))
	config, err := os.ReadFile(file)
	harness.FailOn(t, err)
	config = fmt.Appendf(config, "\ncompute \"terraform\" \"local\" {\nmodules = [%q]\nbinary = %q\n}\n",
		module, harness.DevelopmentTool(t, "tofu"))
	p.Nodes[0].Use(bin)

	for _, host := range []string{"127.0.0.1", p.lab.Address(1)} {
		target := strings.Replace(h.Target(), "{", fmt.Sprintf("{\naddress = %q", host), 1)
		harness.FailOn(t, os.WriteFile(file, []byte(string(config)+target), 0o600))
		harness.FailOn(t, p.Nodes[0].Restart(t.Context()))

		// The variable only makes a new revision, whose guest gets the new address.
		guest := fmt.Sprintf(tappedGuest, hypervisor.KernelArgs, host)
		inputs := fmt.Sprintf(`compute "terraform" { inputs = { host = %q } }`, host)
		p.apply(fmt.Sprintf(tappedInstance, "guest", image, guest, 8001) +
			fmt.Sprintf(tappedInstance, "module", module, inputs, 8002))
		p.wantReadable(host != "127.0.0.1", "guest", "module")
	}

	const caveat = "unless its instances call other services"
	if out, _ := p.Nodes[0].CLI(t.Context(), "cluster", "check"); !strings.Contains(out, caveat) {
		t.Errorf("without the address, guests could call no service, and the remedy does not say so:\n%s", out)
	}
}
