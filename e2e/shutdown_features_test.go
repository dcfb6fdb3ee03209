package e2e

import (
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/e2e/node"
	"github.com/instarhq/instar/e2e/soak"
)

// The instances of a shared target outlive the machine that holds its lease, and another node manages them.
func TestShutdownOfALeaseHolder(t *testing.T) {
	soak.Only(t)
	t.Parallel() // mostly waits
	a := newAccount(t)
	a.declare(t, 0, 1)
	holder := a.served(t)
	_, before := a.succeeded(t, 0, 2)
	shoppers := startCustomers(a.dial, a.addresses)
	rest := a.others(holder)
	shutDown(t, a.Node(holder))
	stopped(t, a.Node(holder))
	a.onceAtBackend(t, before)

	a.declare(t, rest[0], 3)
	heir, ids := a.won(t, rest[0], 3)
	if heir == holder {
		t.Errorf("%s is shut down, but acts for %v", holder, ids)
	}
	a.back(t, holder)
	a.succeeded(t, rest[0], 3)
	a.onceAtBackend(t, ids)
	shoppers.leave(t)
}

// The instances of a worker move, although it has no vote and no leadership to hand over.
func TestShutdownOfAWorker(t *testing.T) {
	soak.Only(t)
	t.Parallel() // mostly waits
	tr := newTrioOf(t, built.bin, func(o *node.ClusterOptions) { o.Voters, o.Workers = 1, 2 })
	const worker = 2
	if now := tr.settled(t, 0, 3); !on(now, tr.Names[worker]) {
		t.Fatalf("nothing is on %s: %v", tr.Names[worker], now)
	}
	shoppers := startCustomers(tr.dial, tr.addresses[:worker])
	if out := shutDown(t, tr.Nodes[worker]); !strings.Contains(out, "stopped 0 instances") {
		t.Error("not all instances have moved")
	}
	stopped(t, tr.Nodes[worker])
	tr.settled(t, 0, 3)
	again(tr.ctx, t, tr.Nodes[worker])
	tr.await(t, "the node to be ready", func() bool { return !strings.Contains(tr.must(t, 0, "node", "list"), "shut") })
	shoppers.leave(t)
	wantNoFailure(t, tr.Nodes[0])
}

// A revision that was warm before the shutdown can still be rolled back to.
func TestShutdownAndRollback(t *testing.T) {
	soak.Only(t)
	t.Parallel() // mostly waits
	c := newCluster(t)
	c.deploy("version=1", "keep_previous=1h")
	c.deploy("version=2", "keep_previous=1h")
	count := len(c.serving())
	shutDown(t, c.node)
	if alive := c.births.alive(); len(alive) > 0 {
		t.Errorf("instances still run: %v", alive)
	}
	failOn(t, c.node.Restart(t.Context()))
	c.await("the shop to serve", func() bool { return len(c.serving()) == count })
	c.await("the proxy to have the new instances", func() bool {
		resp, err := http.Get("http://" + c.listen + "/api/identity")
		return err == nil && resp.Body.Close() == nil && resp.StatusCode == http.StatusOK
	})
	customers := c.customers(0.05)
	c.must("rollback", "shop")
	c.await("the first revision to serve", func() bool {
		return c.service().Service.Active == 1 && len(c.serving()) == count
	})
	c.satisfied(customers.Stop())
	wantNoFailure(t, c.node)
}

// A virtual machine is shut down with its host, and a new one serves afterwards.
func TestShutdownOfAVirtualMachine(t *testing.T) {
	soak.Only(t)
	t.Parallel()
	c := libvirtNewCluster(t, "")
	c.must(c.declare(c.inMachine, "bake = \"0s\"\nkeep_previous = \"0s\"")...)
	before := c.settle(1)
	shutDown(t, c.node)
	left, err := c.hypervisor.Virsh(t.Context(), "list --all --name")
	failOn(t, err)
	if strings.TrimSpace(left) != "" {
		t.Errorf("libvirt still has %s", left)
	}
	failOn(t, c.node.Restart(t.Context()))
	if now := c.settle(1); now == before {
		t.Errorf("%s was created twice", now)
	}
	wantNoFailure(t, c.node)
}

// The command that updates a machine reboots it. The patch goes on, and the node takes instances again.
func TestShutdownByAMaintenanceCommand(t *testing.T) {
	soak.Only(t)
	t.Parallel() // mostly waits
	m := newMaintained(t)
	const at = 1
	name, n := m.Names[at], m.Nodes[at]
	bootID := filepath.Join(m.dir, name, "proc/sys/kernel/random/boot_id")
	failOn(t, os.MkdirAll(filepath.Dir(bootID), 0o700))
	failOn(t, os.WriteFile(bootID, []byte("first\n"), 0o600))
	m.file(t, name+".wait", true)
	m.file(t, name+".fail", true) // the poweroff kills the command
	id := m.begin(t, name)
	m.await(t, "the command to run", func() bool { return m.exists(name + ".runs") })
	shutDown(t, n)
	m.file(t, name+".wait", false)
	stopped(t, n)
	m.file(t, name+"/run/reboot-required", false)
	failOn(t, os.WriteFile(bootID, []byte("second\n"), 0o600))
	again(m.ctx, t, n)

	if p := m.over(t, id); len(p.Nodes) != 1 || p.Nodes[0].State != core.StepPatched {
		t.Errorf("the patch has ended with %+v", p.Nodes)
	}
	m.must(t, "service", "scale", "hello", "4")
	m.await(t, "an instance on "+name, func() bool {
		return slices.Contains(strings.Fields(m.must(t, "instance", "list")), name)
	})
	wantNoFailure(t, m.Nodes[0])
}
