package cluster

import (
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/e2e/lib/harness"
	"github.com/instarhq/instar/e2e/lib/node"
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
	shoppers := harness.StartCustomers(a.Dial, a.Addresses)
	rest := a.others(holder)
	harness.ShutDown(t, a.Node(holder))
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
	shoppers.Leave(t)
}

// The instances of a worker move, although it has no vote and no leadership to hand over.
func TestShutdownOfAWorker(t *testing.T) {
	soak.Only(t)
	t.Parallel() // mostly waits
	tr := harness.NewTrioOf(t, harness.Built.Bin, func(o *node.ClusterOptions) { o.Voters, o.Workers = 1, 2 })
	const worker = 2
	if now := tr.Settled(t, 0, 3); !on(now, tr.Names[worker]) {
		t.Fatalf("nothing is on %s: %v", tr.Names[worker], now)
	}
	shoppers := harness.StartCustomers(tr.Dial, tr.Addresses[:worker])
	if out := harness.ShutDown(t, tr.Nodes[worker]); !strings.Contains(out, "stopped 0 instances") {
		t.Error("not all instances have moved")
	}
	stopped(t, tr.Nodes[worker])
	tr.Settled(t, 0, 3)
	again(tr.Ctx, t, tr.Nodes[worker])
	tr.Await(t, "the node to be ready", func() bool { return !strings.Contains(tr.Must(t, 0, "node", "list"), "shut") })
	shoppers.Leave(t)
	wantNoFailure(t, tr.Nodes[0])
}

// A revision that was warm before the shutdown can still be rolled back to.
func TestShutdownAndRollback(t *testing.T) {
	soak.Only(t)
	t.Parallel() // mostly waits
	c := harness.NewCluster(t)
	c.Deploy("version=1", "keep_previous=1h")
	c.Deploy("version=2", "keep_previous=1h")
	count := len(c.Serving())
	harness.ShutDown(t, c.Node)
	if alive := c.Births.Alive(); len(alive) > 0 {
		t.Errorf("instances still run: %v", alive)
	}
	harness.FailOn(t, c.Node.Restart(t.Context()))
	c.Await("the shop to serve", func() bool { return len(c.Serving()) == count })
	c.Await("the proxy to have the new instances", func() bool {
		resp, err := http.Get("http://" + c.Listen + "/api/identity")
		return err == nil && resp.Body.Close() == nil && resp.StatusCode == http.StatusOK
	})
	customers := c.Customers(0.05)
	c.Must("rollback", "shop")
	c.Await("the first revision to serve", func() bool {
		return c.Service().Service.Active == 1 && len(c.Serving()) == count
	})
	c.Satisfied(customers.Stop())
	wantNoFailure(t, c.Node)
}

// A virtual machine is shut down with its host, and a new one serves afterwards.
func TestShutdownOfAVirtualMachine(t *testing.T) {
	soak.Only(t)
	t.Parallel()
	c := harness.NewLibvirtCluster(t, "")
	c.Must(c.Declare(c.InMachine, "bake = \"0s\"\nkeep_previous = \"0s\"")...)
	before := c.Settle(1)
	harness.ShutDown(t, c.Node)
	left := harness.Domains(t, c.Hypervisor)
	if left != "" {
		t.Errorf("libvirt still has %s", left)
	}
	harness.FailOn(t, c.Node.Restart(t.Context()))
	if now := c.Settle(1); now == before {
		t.Errorf("%s was created twice", now)
	}
	wantNoFailure(t, c.Node)
}

// The command that updates a machine reboots it. The patch goes on, and the node takes instances again.
func TestShutdownByAMaintenanceCommand(t *testing.T) {
	soak.Only(t)
	t.Parallel() // mostly waits
	m := harness.NewMaintained(t)
	const at = 1
	name, n := m.Names[at], m.Nodes[at]
	bootID := filepath.Join(m.Dir, name, "proc/sys/kernel/random/boot_id")
	harness.FailOn(t, os.MkdirAll(filepath.Dir(bootID), 0o700))
	harness.FailOn(t, os.WriteFile(bootID, []byte("first\n"), 0o600))
	m.File(t, name+".wait", true)
	m.File(t, name+".fail", true) // the poweroff kills the command
	id := m.Begin(t, name)
	m.Await(t, "the command to run", func() bool { return m.Exists(name + ".runs") })
	harness.ShutDown(t, n)
	m.File(t, name+".wait", false)
	stopped(t, n)
	m.File(t, name+"/run/reboot-required", false)
	harness.FailOn(t, os.WriteFile(bootID, []byte("second\n"), 0o600))
	again(m.Ctx, t, n)

	if p := m.Over(t, id); len(p.Nodes) != 1 || p.Nodes[0].State != core.StepPatched {
		t.Errorf("the patch has ended with %+v", p.Nodes)
	}
	m.Must(t, "service", "scale", "hello", "4")
	m.Await(t, "an instance on "+name, func() bool {
		return slices.Contains(strings.Fields(m.Must(t, "instance", "list")), name)
	})
	wantNoFailure(t, m.Nodes[0])
}
