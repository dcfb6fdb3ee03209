package e2e

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"testing"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/api/client"
	"github.com/instarhq/instar/e2e/hypervisor"
	"github.com/instarhq/instar/e2e/judge"
	"github.com/instarhq/instar/e2e/node"
	"github.com/instarhq/instar/e2e/soak"
	"github.com/instarhq/instar/plugins/compute/docker/dockertest"
)

// libvirtBin returns a folder with all programs and the driver libvirt.
var libvirtBin = sync.OnceValues(func() (string, error) {
	driver, all := built.bin+"-libvirt-driver", built.bin+"-libvirt"
	build := exec.CommandContext(context.Background(), "go", "build", "-trimpath", "-o", driver+"/", "./cmd/...")
	build.Dir, build.Env = filepath.Join(built.repository, "plugins/libvirt"), append(os.Environ(), "CGO_ENABLED=0")
	if out, err := build.CombinedOutput(); err != nil {
		return "", fmt.Errorf("build the driver: %w\n%s", err, out)
	}
	return all, node.Link(all, built.bin, driver)
})

func libvirtStart(t *testing.T) (h *hypervisor.Hypervisor, bin string) {
	t.Helper()
	if os.Geteuid() != 0 {
		dockertest.Need(t, dockertest.ErrNotRoot)
	}
	bin, err := libvirtBin()
	failOn(t, err)
	h, err = hypervisor.Start(built.repository)
	failOn(t, err)
	t.Cleanup(func() { failOn(t, h.Stop()) })
	return h, bin
}

// libvirtCluster is a cluster with a private libvirtd and an image of the shop.
type libvirtCluster struct {
	*cluster
	hypervisor *hypervisor.Hypervisor
	inMachine  string // the blocks that run the shop in a virtual machine
}

func libvirtNewCluster(t *testing.T, otherTargets string) *libvirtCluster {
	t.Helper()
	h, bin := libvirtStart(t)
	image, err := h.MakeImage(t.Context(), filepath.Join(built.shop, "shop"))
	failOn(t, err)
	config := filepath.Join(h.Dir, "instard.hcl")
	failOn(t, os.WriteFile(config,
		[]byte(h.Target()+"traffic \"proxy\" \"local\" { connect_patience = \"30s\" }\n"+otherTargets), 0o600))
	return &libvirtCluster{startCluster(t, node.Options{Config: config, Bin: bin}, func(string) {}), h, fmt.Sprintf(`
		artifact { source = %q }
		resources { memory = "192MiB" }
		compute "libvirt" {
			command     = ["shop", "-listen", ":${port.http}"]
			kernel_args = %q
		}
		`, image, hypervisor.KernelArgs)}
}

// declare returns the arguments that apply the shop with further blocks, and the content of its block rollout.
func (c *libvirtCluster) declare(blocks, rollout string) []string {
	c.Helper()
	file := filepath.Join(c.TempDir(), "shop.hcl")
	failOn(c.T, os.WriteFile(file, fmt.Appendf(nil, `service "shop" {
		%s
		port "http" {}
		health "http" {
			path        = "/healthz"
			interval    = "500ms"
			timeout     = "3s"
			healthy_for = "1s"
			failures    = 30
		}
		route "shop" { listen = %q }
		rollout {
			progress_deadline = "1h"
			%s
		}
	}`, blocks, c.listen, rollout), 0o600))
	return []string{"apply", "-yes", file}
}

// settle waits until the rollout has succeeded, and the only domain is that of the serving instance.
func (c *libvirtCluster) settle(revision int) (domain string) {
	c.Helper()
	c.await("one instance is left", func() bool {
		return c.rollout().Phase.Over() && len(c.instances()) == 1 && len(c.serving()) == 1
	})
	if r := c.rollout(); r.Phase != core.RolloutSucceeded || c.service().Service.Active != revision {
		c.Fatalf("rollout %s is %s, want revision %d active: %+v", r.ID(), r.Phase, revision, r.Failure)
	}
	out, err := c.hypervisor.Virsh(c.Context(), "list --all --name")
	failOn(c.T, err)
	for id := range c.serving() {
		if len(strings.Fields(out)) != 1 || !strings.Contains(out, id) {
			c.Fatalf("libvirt has the domains %q, want only that of %s", out, id)
		}
	}
	return strings.TrimSpace(out)
}

// killDriverAt applies a change, and kills the driver at each of the moments. It kills instard with it: otherwise the
// rollout would pass the next phases during the back-off before the driver's restart.
func (c *libvirtCluster) killDriverAt(moments []moment, args ...string) {
	c.Helper()
	after, killed := c.seq(), 0
	c.must(append(args, "-detach")...)
	for _, m := range moments {
		pid := c.driverPid("compute_libvirt_local", killed)
		c.awaitMoment(m, after)
		failOn(c.T, syscall.Kill(pid, syscall.SIGKILL))
		failOn(c.T, c.node.Kill())
		failOn(c.T, c.node.Start(c.Context()))
		killed = pid
	}
}

func (c *libvirtCluster) awaitMoment(m moment, after uint64) {
	c.Helper()
	ctx, cancel := context.WithTimeout(c.Context(), patience)
	defer cancel()
	for event, err := range c.node.API.Watch(ctx, client.Watch{After: after}) {
		if err != nil {
			break
		}
		if m.at(event) {
			return
		}
	}
	c.Fatalf("%s was not seen", m.what)
}

// TestLibvirtShop replaces the shop under load while the driver is killed in each phase, rolls it back while libvirtd
// restarts, and lets instar replace a machine that was changed by hand. No request fails.
func TestLibvirtShop(t *testing.T) {
	soak.Only(t)
	t.Parallel()
	c := libvirtNewCluster(t, "")
	const rollout = "bake = \"2s\"\nkeep_previous = \"1s\""
	code, out := c.instar(c.declare(fmt.Sprintf("artifact { source = %q }\ncompute \"libvirt\" {}", built.shop+"/shop"),
		rollout)...)
	if code == 0 || !strings.Contains(out, "neither a qcow2 image") {
		t.Errorf("apply of a program as an image: exit code %d\n%s", code, out)
	}
	invalid := c.declare(strings.Replace(c.inMachine, "kernel_args", "user_data", 1), rollout)
	if code, out := c.instar("plan", invalid[len(invalid)-1]); code == 0 || !strings.Contains(out, "#cloud-config") {
		t.Errorf("plan with invalid user data: exit code %d\n%s", code, out)
	}
	c.must(c.declare(c.inMachine, rollout)...)
	customers := c.customers(0.05)

	c.killDriverAt([]moment{
		{"provisioning", enters(core.RolloutProvisioning)},
		{"an instance running", instanceIs(core.InstanceRunning)},
		{"verifying", enters(core.RolloutVerifying)},
		{"switching", enters(core.RolloutSwitching)},
		{"baking", enters(core.RolloutBaking)},
		{"retiring", enters(core.RolloutRetiring)},
		{"an instance destroyed", desired(core.DesiredDestroy)},
	}, c.declare(c.inMachine+`env = { SHOP_VERSION = "2" }`, rollout)...)
	c.settle(2)

	c.must("rollback", "shop", "-to", "1", "-detach")
	c.await("the rollback has a machine", func() bool { return c.rollout().Phase >= core.RolloutVerifying })
	failOn(t, c.hypervisor.Kill())
	failOn(t, c.hypervisor.Run())
	changed := c.settle(1)

	_, err := c.hypervisor.Virsh(t.Context(), "set-lifecycle-action "+changed+" crash preserve --live")
	failOn(t, err)
	c.await("the changed machine is replaced", func() bool {
		for id := range c.instances() {
			if strings.Contains(changed, id) {
				return false
			}
		}
		return true
	})
	c.settle(1)
	c.satisfied(customers.Stop())
	c.hold(judge.All)
}

// TestLibvirtPage runs the commands of docs/drivers/libvirt.md. Only the directories, the port and libvirt's socket
// differ.
func TestLibvirtPage(t *testing.T) {
	soak.Only(t)
	t.Parallel()
	h, bin := libvirtStart(t)
	listen, err := node.FreeAddress()
	failOn(t, err)
	here := strings.NewReplacer("/tmp/", h.Dir+"/", "examples/vm/", h.Dir+"/vm/", "127.0.0.1:8080", listen,
		`compute "libvirt" "local" {}`, h.Target())
	failOn(t, os.CopyFS(h.Dir+"/vm", os.DirFS(filepath.Join(built.repository, "examples/vm"))))
	for _, path := range []string{h.Dir + "/vm/instard.hcl", h.Dir + "/vm/site.hcl"} {
		text, err := os.ReadFile(path)
		failOn(t, err)
		failOn(t, os.WriteFile(path, []byte(here.Replace(string(text))), 0o600))
	}
	shell := newShell(t, "PATH="+bin+":"+os.Getenv("PATH"))
	t.Cleanup(func() {
		shell.run("kill %1; wait")
		if out, err := exec.Command(filepath.Join(bin, "instard"), "teardown", "-yes", "-data-dir", h.Dir+"/instar").
			CombinedOutput(); err != nil {
			t.Errorf("teardown: %v\n%s", err, out)
		}
		if left, err := h.Virsh(context.Background(), "list --all --name"); err != nil || strings.TrimSpace(left) != "" {
			t.Errorf("after the teardown libvirt has %q, %v", left, err)
		}
	})
	for _, s := range tour(t, "docs/drivers/libvirt.md", "Try it", 6) {
		s.command = here.Replace(s.command)
		status, out := shell.run(s.command)
		if status != "0" || !s.pattern().MatchString(out) {
			t.Fatalf("$ %s\nexit status %s, printed\n%s\nthe page promises\n%s",
				s.command, status, out, strings.Join(s.output, "\n"))
		}
		if strings.HasPrefix(s.command, "export ") { // a test is faster than a user
			shell.run("until instar driver show libvirt 2>/dev/null | grep -qw healthy; do sleep 0.2; done")
		}
	}
}
