package drivers

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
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

// killDriverAt applies a change, and kills the driver at each of the moments. It kills instard with it: otherwise the
// rollout would pass the next phases during the back-off before the driver's restart.
func killDriverAt(c *harness.LibvirtCluster, moments []harness.Moment, args ...string) {
	c.Helper()
	after, killed := c.Seq(), 0
	c.Must(append(args, "-detach")...)
	for _, m := range moments {
		pid := c.DriverPid("compute_libvirt_local", killed)
		awaitMoment(c, m, after)
		harness.FailOn(c.T, syscall.Kill(pid, syscall.SIGKILL))
		harness.FailOn(c.T, c.Node.Kill())
		harness.FailOn(c.T, c.Node.Start(c.Context()))
		killed = pid
	}
}

func awaitMoment(c *harness.LibvirtCluster, m harness.Moment, after uint64) {
	c.Helper()
	ctx, cancel := context.WithTimeout(c.Context(), harness.Patience)
	defer cancel()
	for event, err := range c.Node.API.Watch(ctx, client.Watch{After: after}) {
		if err != nil {
			break
		}
		if m.At(event) {
			return
		}
	}
	c.Fatalf("%s was not seen", m.What)
}

// TestLibvirtShop replaces the shop under load while the driver is killed in each phase, rolls it back while libvirtd
// restarts, and lets instar replace a machine that was changed by hand. No request fails.
func TestLibvirtShop(t *testing.T) {
	soak.Only(t)
	t.Parallel()
	c := harness.NewLibvirtCluster(t, "")
	const rollout = "bake = \"2s\"\nkeep_previous = \"1s\""
	code, out := c.Instar(c.Declare(fmt.Sprintf("artifact { source = %q }\ncompute \"libvirt\" {}",
		harness.Built.Shop+"/shop"), rollout)...)
	if code == 0 || !strings.Contains(out, "neither a qcow2 image") {
		t.Errorf("apply of a program as an image: exit code %d\n%s", code, out)
	}
	invalid := c.Declare(strings.Replace(c.InMachine, "kernel_args", "user_data", 1), rollout)
	if code, out := c.Instar("plan", invalid[len(invalid)-1]); code == 0 || !strings.Contains(out, "#cloud-config") {
		t.Errorf("plan with invalid user data: exit code %d\n%s", code, out)
	}
	c.Must(c.Declare(c.InMachine, rollout)...)
	customers := c.Customers(0.05)

	killDriverAt(c, []harness.Moment{
		{What: "provisioning", At: harness.Enters(core.RolloutProvisioning)},
		{What: "an instance running", At: harness.InstanceIs(core.InstanceRunning)},
		{What: "verifying", At: harness.Enters(core.RolloutVerifying)},
		{What: "switching", At: harness.Enters(core.RolloutSwitching)},
		{What: "baking", At: harness.Enters(core.RolloutBaking)},
		{What: "retiring", At: harness.Enters(core.RolloutRetiring)},
		{What: "an instance destroyed", At: harness.Desired(core.DesiredDestroy)},
	}, c.Declare(c.InMachine+`env = { SHOP_VERSION = "2" }`, rollout)...)
	c.Settle(2)

	c.Must("rollback", "shop", "-to", "1", "-detach")
	c.Await("the rollback has a machine", func() bool { return c.Rollout().Phase >= core.RolloutVerifying })
	harness.FailOn(t, c.Hypervisor.Kill())
	harness.FailOn(t, c.Hypervisor.Run())
	changed := c.Settle(1)

	_, err := c.Hypervisor.Virsh(t.Context(), "set-lifecycle-action "+changed+" crash preserve --live")
	harness.FailOn(t, err)
	c.Await("the changed machine is replaced", func() bool {
		for id := range c.Instances() {
			if strings.Contains(changed, id) {
				return false
			}
		}
		return true
	})
	c.Settle(1)
	c.Satisfied(customers.Stop())
	c.Hold(judge.All)
}

// TestLibvirtPage runs the commands of docs/drivers/libvirt.md. Only the directories, the port and libvirt's socket
// differ.
func TestLibvirtPage(t *testing.T) {
	soak.Only(t)
	t.Parallel()
	h, bin := harness.StartLibvirt(t)
	listen, err := node.FreeAddress()
	harness.FailOn(t, err)
	here := strings.NewReplacer("/tmp/", h.Dir+"/", "examples/vm/", h.Dir+"/vm/", "127.0.0.1:8080", listen,
		`compute "libvirt" "local" {}`, h.Target())
	harness.FailOn(t, os.CopyFS(h.Dir+"/vm", os.DirFS(filepath.Join(harness.Built.Repository, "examples/vm"))))
	for _, path := range []string{h.Dir + "/vm/instard.hcl", h.Dir + "/vm/site.hcl"} {
		text, err := os.ReadFile(path)
		harness.FailOn(t, err)
		harness.FailOn(t, os.WriteFile(path, []byte(here.Replace(string(text))), 0o600))
	}
	shell := harness.NewShell(t, "PATH="+bin+":"+os.Getenv("PATH"))
	t.Cleanup(func() {
		shell.Type("kill %1; wait")
		if out, err := exec.Command(filepath.Join(bin, "instard"), "teardown", "-yes", "-data-dir", h.Dir+"/instar").
			CombinedOutput(); err != nil {
			t.Errorf("teardown: %v\n%s", err, out)
		}
		left := harness.Domains(t, h)
		if left != "" {
			t.Errorf("after the teardown libvirt has %q", left)
		}
	})
	for _, s := range harness.Tour(t, "docs/drivers/libvirt.md", "Try it", 6) {
		s.Command = here.Replace(s.Command)
		status, out := shell.Type(s.Command)
		if status != "0" || !s.Pattern().MatchString(out) {
			t.Fatalf("$ %s\nexit status %s, printed\n%s\nthe page promises\n%s",
				s.Command, status, out, strings.Join(s.Output, "\n"))
		}
		if strings.HasPrefix(s.Command, "export ") { // a test is faster than a user
			shell.Type("until instar driver show libvirt 2>/dev/null | grep -qw healthy; do sleep 0.2; done")
		}
	}
}
