package cluster

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/e2e/lib/harness"
	"github.com/instarhq/instar/e2e/soak"
)

// runOnce runs a service that must run once in the pool. The kernel judges it: each instance locks one file, which all
// machines share, and writes a line if another one has the lock. The result checks that no such line exists.
func (s *poolSite) runOnce() (wantNeverTwice func()) {
	lock := filepath.Join(s.Dir, "lock")
	harness.ScriptIn(s.T, s.Dir, "touch lock; chmod 666 lock; chmod 755 .")
	s.Must("apply", "-yes", s.File(fmt.Sprintf(`service "once" {
  instances = "single"
  artifact { source = %q }
  compute "process" {
    command = ["sh", "-ec", "exec 9>>$LOCK; flock -n 9 || echo $INSTAR_INSTANCE >&9; exec sleep infinity"]
  }
  env = { LOCK = %q }
  constraint {
    attribute = "instar.pool"
    value     = "workers"
  }
  rollout { bake = "0s" }
}`, harness.Built.Hello, lock)))

	return func() {
		s.T.Helper()
		harness.ScriptIn(s.T, s.Dir, "! flock -n lock true") // an instance runs
		if second, err := os.ReadFile(lock); err != nil || len(second) > 0 {
			s.T.Errorf("these have run beside another instance: %s %v", second, err)
		}
	}
}

// placeOf returns the machine on which a service's only instance runs, and the position of its host.
func (s *poolSite) placeOf(service string) (machine string, host int) {
	s.T.Helper()
	s.await("an instance of "+service, func() error {
		nodes := s.nodesOf(service)
		if len(nodes) != 1 {
			return fmt.Errorf("it runs on %v", nodes)
		}
		view, err := s.api().NodeView(s.Ctx, nodes[0])
		if err == nil {
			machine, host = nodes[0], slices.Index(s.Names, view.Node.Labels[core.LabelHost])
		}
		return err
	})
	return machine, host
}

// awaitMachinesWithout waits until the pool has its two machines on other hosts than one.
func (s *poolSite) awaitMachinesWithout(host int) {
	s.T.Helper()
	s.await("two machines on other hosts", func() error {
		nodes := slices.DeleteFunc(s.nodesOf("workers"), func(n string) bool { return n == s.Names[host] })
		if len(nodes) < 2 {
			return fmt.Errorf("machines run on %v", nodes)
		}
		return nil
	})
}

func TestPoolOnHalfBrokenHosts(t *testing.T) {
	soak.Only(t)
	t.Parallel()
	s := openPoolSite(t, poolLimit)
	defer s.LogIfFailed()
	s.pool.Min, s.pool.Max = 2, 2
	s.release("first")
	wantNeverTwice := s.runOnce()

	for _, fault := range []struct {
		name  string
		begin func(machine string, host int) (end func())
	}{
		{"instard hangs on the host", func(_ string, host int) func() {
			stopped, err := s.Hosts.Stop(s.Ctx, host+1, "instard")
			harness.FailOn(t, err)
			return stopped.Continue
		}},
		{"the host is cut off, and its machine is not", func(_ string, host int) func() {
			harness.FailOn(t, s.Hosts.Unplug(s.Ctx, host+1, true))
			return func() { harness.FailOn(t, s.Hosts.Unplug(s.Ctx, host+1, false)) }
		}},
		{"the host is cut off with its machine", func(machine string, host int) func() {
			harness.FailOn(t, s.Hosts.Unplug(s.Ctx, host+1, true))
			harness.FailOn(t, s.pool.Unplug(s.Ctx, machine))
			return func() { harness.FailOn(t, s.Hosts.Unplug(s.Ctx, host+1, false)) }
		}},
	} {
		t.Log(fault.name)
		machine, host := s.placeOf("once")
		s.At = (host + 1) % 3
		end := fault.begin(machine, host)
		s.awaitMachinesWithout(host)
		s.show("status")
		s.show("node", "list")

		end()
		if now := s.awaitMachines(2); slices.Contains(now, machine) {
			t.Errorf("%s is among %v", machine, now)
		}
		s.Must("wait", "once")
		wantNeverTwice()
	}
}

func isDestroyed(v core.InstanceView) bool { return v.Instance.Desired == core.DesiredDestroy }

func TestMachinesAreReplacedByAge(t *testing.T) {
	soak.Only(t)
	t.Parallel()
	s := openPoolSite(t, poolLimit)
	defer s.LogIfFailed()
	s.pool.Min, s.pool.Max = 2, 2
	s.release("first")
	old := s.awaitMachines(2)
	wantNeverTwice := s.runOnce()
	customers := s.serve(2, small, 0, 1)

	s.pool.More = "rollout {\n bake = \"0s\"\n max_age = \"1m\"\n}"
	s.release("first")
	s.await("the end of the old machines", func() error {
		running := s.pool.Running()
		// The next machine may begin while the host destroys the last one.
		if wanted := slices.DeleteFunc(s.instances("workers"), isDestroyed); len(wanted) > 3 {
			t.Errorf("more than one machine is being replaced: %+v", wanted)
		}
		if slices.ContainsFunc(old, func(name string) bool { return running[name] != 0 }) {
			return fmt.Errorf("%v run", running)
		}
		return nil
	})

	s.pool.More = quickPool
	s.release("first")
	s.awaitMachines(2)
	customers.Leave(t)
	s.Must("wait", "once")
	wantNeverTwice()
}
