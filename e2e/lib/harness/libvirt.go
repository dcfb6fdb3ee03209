package harness

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/e2e/lib/hypervisor"
	"github.com/instarhq/instar/e2e/lib/node"
	"github.com/instarhq/instar/plugins/compute/docker/dockertest"
	"github.com/instarhq/instar/sdk/kit/waittest"
)

// LibvirtBin returns a folder with all programs and the driver libvirt.
var LibvirtBin = sync.OnceValues(func() (string, error) {
	driver, all := Built.Bin+"-libvirt-driver", Built.Bin+"-libvirt"
	build := exec.CommandContext(context.Background(), "go", "build", "-trimpath", "-o", driver+"/", "./cmd/...")
	build.Dir, build.Env = filepath.Join(Built.Repository, "plugins/libvirt"), append(os.Environ(), "CGO_ENABLED=0")
	if out, err := build.CombinedOutput(); err != nil {
		return "", fmt.Errorf("build the driver: %w\n%s", err, out)
	}
	return all, node.Link(all, Built.Bin, driver)
})

// StartLibvirt runs a hypervisor, and also returns a folder of programs that has its driver.
func StartLibvirt(t *testing.T) (h *hypervisor.Hypervisor, bin string) {
	t.Helper()
	if os.Geteuid() != 0 {
		dockertest.Need(t, dockertest.ErrNotRoot)
	}
	bin, err := LibvirtBin()
	FailOn(t, err)
	h, err = hypervisor.Start(Built.Repository)
	FailOn(t, err)
	t.Cleanup(func() { FailOn(t, h.Stop()) })
	return h, bin
}

// LibvirtCluster is a cluster with a private libvirtd and an image of the shop.
type LibvirtCluster struct {
	*Cluster
	Hypervisor *hypervisor.Hypervisor
	InMachine  string // the blocks that run the shop in a virtual machine
}

// NewLibvirtCluster runs a hypervisor with an image of the shop, and an instard that uses it.
func NewLibvirtCluster(t *testing.T, otherTargets string) *LibvirtCluster {
	t.Helper()
	h, bin := StartLibvirt(t)
	image, err := h.MakeImage(t.Context(), filepath.Join(Built.Shop, "shop"))
	FailOn(t, err)
	config := filepath.Join(h.Dir, "instard.hcl")
	FailOn(t, os.WriteFile(config,
		[]byte(h.Target()+"traffic \"proxy\" \"local\" { connect_patience = \"30s\" }\n"+otherTargets), 0o600))
	return &LibvirtCluster{StartCluster(t, node.Options{Config: config, Bin: bin}, func(string) {}), h, fmt.Sprintf(`
		artifact { source = %q }
		resources { memory = "192MiB" }
		compute "libvirt" {
			command     = ["shop", "-listen", ":${port.http}"]
			kernel_args = %q
		}
		`, image, hypervisor.KernelArgs)}
}

// Declare returns the arguments that apply the shop with further blocks, and the content of its block rollout.
func (c *LibvirtCluster) Declare(blocks, rollout string) []string {
	c.Helper()
	file := filepath.Join(c.TempDir(), "shop.hcl")
	FailOn(c.T, os.WriteFile(file, fmt.Appendf(nil, `service "shop" {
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
	}`, blocks, c.Listen, rollout), 0o600))
	return []string{"apply", "-yes", file}
}

// Settle waits until the rollout has succeeded, and the only domain is that of the serving instance.
func (c *LibvirtCluster) Settle(revision int) (domain string) {
	c.Helper()
	c.Await("one instance is left", func() bool {
		return c.Rollout().Phase.Over() && len(c.Instances()) == 1 && len(c.Serving()) == 1
	})
	if r := c.Rollout(); r.Phase != core.RolloutSucceeded || c.Service().Service.Active != revision {
		c.Fatalf("rollout %s is %s, want revision %d active: %+v", r.ID(), r.Phase, revision, r.Failure)
	}

	out := Domains(c.T, c.Hypervisor)
	for id := range c.Serving() {
		if len(strings.Fields(out)) != 1 || !strings.Contains(out, id) {
			c.Fatalf("libvirt has the domains %q, want only that of %s", out, id)
		}
	}
	return out
}

// Domains lists the machines of libvirt. It first waits for the end of those with which a starting driver tests KVM.
func Domains(t *testing.T, h *hypervisor.Hypervisor) (names string) {
	t.Helper()
	waittest.Until(t, "the test of KVM has ended", func() bool {
		out, err := h.Virsh(context.Background(), "list --all --name") // also during the cleanup
		FailOn(t, err)
		names = strings.TrimSpace(out)
		return !strings.Contains(names, "probe-instar-")
	})
	return names
}
