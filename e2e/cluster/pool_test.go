package cluster

import (
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/e2e/lib/harness"
	"github.com/instarhq/instar/e2e/lib/light"
	"github.com/instarhq/instar/e2e/lib/need"
	"github.com/instarhq/instar/e2e/soak"
)

const poolLimit = 15 * time.Minute

// Shares of a machine's memory, in percent.
const (
	small     = 5
	aloneOnIt = 60
	tooLarge  = 150
)

func wantDisjoint(t *testing.T, before, after []string) {
	t.Helper()
	if slices.ContainsFunc(after, func(name string) bool { return slices.Contains(before, name) }) {
		t.Errorf("the machines were %v, and are %v", before, after)
	}
}

// wantNoToken searches the logs of the machines, and all files of the hosts.
func wantNoToken(s *poolSite) {
	token := regexp.MustCompile(`instarjoin_\w{20}`)
	if found := token.FindString(s.Must("logs", "workers")); found != "" {
		s.T.Errorf("the logs have %s", found)
	}
	for _, host := range s.Nodes {
		harness.FailOn(s.T, filepath.WalkDir(host.DataDir(), func(path string, file fs.DirEntry, err error) error {
			if err != nil || !file.Type().IsRegular() {
				return nil //nolint:nilerr // the daemon removes files meanwhile
			}
			if content, _ := os.ReadFile(path); token.Match(content) {
				s.T.Errorf("%s has a token", path)
			}
			return nil
		}))
	}
}

func TestPoolFollowsTheDemand(t *testing.T) {
	soak.Only(t)
	t.Parallel()
	s := openPoolSite(t, poolLimit)
	defer s.LogIfFailed()
	s.release("first")
	customers := s.serve(1, aloneOnIt, 0, 1, 2)

	s.Must("service", "scale", "hello", "5")
	s.awaitMachines(5)
	s.Must("wait", "hello")
	s.show("scale", "explain", "workers")
	s.show("node", "list")
	s.show("cluster", "check")

	s.Must("service", "scale", "hello", "1")
	s.Says("the instances of the emptiest machine fit on the others", "scale", "explain", "workers")
	s.awaitMachines(1)
	customers.Leave(t)

	s.show("apply", "-yes", "-detach", s.inPool("giant", tooLarge, ""))
	s.Says("giant fits on no machine", "scale", "explain", "workers")
	boots, err := s.pool.Boots()
	if err != nil || len(boots) != 5 {
		t.Errorf("the pool has started %v: %v", boots, err)
	}
	s.wantRefusal(`runs in the pool "workers"`, "service", "delete", "-yes", "workers")
}

func TestPoolIsReleasedAndRolledBack(t *testing.T) {
	soak.Only(t)
	t.Parallel()
	s := openPoolSite(t, poolLimit)
	defer s.LogIfFailed()
	leader, err := s.Leader(s.Ctx)
	harness.FailOn(t, err)
	s.At = (leader + 1) % 3

	s.pool.Min, s.pool.Max = 3, 3
	s.release("first")
	first := s.awaitMachines(3)
	customers := s.serve(2, small, s.At)
	hosts := map[string]bool{}
	for _, name := range s.nodesOf("hello") {
		view, err := s.api().NodeView(s.Ctx, name)
		harness.FailOn(t, err)
		hosts[view.Node.Labels[core.LabelHost]] = true
	}
	if len(hosts) != 2 {
		t.Errorf("two instances run on the hosts %v", hosts)
	}

	s.release("second")
	second := s.awaitMachines(3)
	wantDisjoint(t, first, second)

	s.Must("rollback", "-yes", "-detach", "workers")
	s.await("the end of the first machine", func() error {
		if running := s.pool.Running(); !slices.ContainsFunc(second, func(name string) bool { return running[name] == 0 }) {
			return fmt.Errorf("%v run", running)
		}
		return nil
	})
	harness.FailOn(t, s.Nodes[leader].Kill())
	_, err = s.Leader(s.Ctx, s.Names[leader])
	harness.FailOn(t, err)
	harness.FailOn(t, s.Nodes[leader].StartAgain(s.Ctx))
	s.Must("wait", "workers")
	wantDisjoint(t, second, s.awaitMachines(3))
	customers.Leave(t)

	wantNoToken(s)
}

func TestBadImageOfAPoolIsTakenBack(t *testing.T) {
	soak.Only(t)
	t.Parallel()
	s := openPoolSite(t, poolLimit)
	defer s.LogIfFailed()
	s.pool.More = `rollout {
      bake              = "0s"
      progress_deadline = "45s"
    }`
	s.pool.Max = 1
	s.release("good")
	customers := s.serve(1, small, 0, 1)

	for _, count := range []int{1, 3} {
		s.pool.Min, s.pool.Max = count, count
		s.pool.Flaw = light.Sound
		s.release("good")
		good := s.awaitMachines(count)
		s.Must("service", "scale", "hello", fmt.Sprint(count))
		s.Must("wait", "hello")

		s.pool.Flaw = light.NeverJoins
		s.wantRefusal("it has not joined the cluster", "apply", "-yes", s.declarePool())
		if now := s.awaitMachines(count); !slices.Equal(now, good) {
			t.Errorf("the machines were %v, and are %v", good, now)
		}

		s.pool.Flaw = light.LacksLibrary
		s.wantRefusal("service hello fails on the machines of revision", "apply", "-yes", s.declarePool())
		s.awaitMachines(count)
		s.Must("wait", "hello")
	}
	customers.Leave(t)
}

func TestPoolOutlivesAccidents(t *testing.T) {
	soak.Only(t)
	t.Parallel()
	s := openPoolSite(t, poolLimit)
	defer s.LogIfFailed()
	s.pool.Min, s.pool.Max = 2, 2
	s.release("first")
	s.Must("apply", "-yes", s.inPool("once", aloneOnIt, `instances = "single"`))
	awaitMove := func(from string) {
		s.await("the move of once", func() error {
			if now := s.nodesOf("once"); len(now) != 1 || now[0] == from {
				return fmt.Errorf("it runs on %v", now)
			}
			return nil
		})
	}

	// The host of a killed machine knows that it has ended.
	killed := s.nodesOf("once")[0]
	harness.FailOn(t, syscall.Kill(s.pool.Running()[killed], syscall.SIGKILL))
	awaitMove(killed)
	s.awaitMachines(2)

	// A drain is blocked while the pool has no room.
	s.Must("apply", "-yes", s.inPool("filler", aloneOnIt, ""))
	s.pool.Min, s.pool.Max = 1, 1
	s.show("apply", "-yes", "-detach", s.declarePool())
	s.Says("has no room elsewhere", "status")
	s.show("status")
	s.pool.Min, s.pool.Max = 2, 2
	s.release("first")
	s.awaitMachines(2)
	s.Must("service", "delete", "-yes", "filler")
	s.Must("wait", "once")

	// Nobody knows whether the machine of a silent host still runs.
	machine, host := s.placeOf("once")
	s.At = (host + 1) % 3
	s.Vanish(host)
	s.awaitMachinesWithout(host)
	s.Says("instar cluster remove "+machine, "status")
	s.show("status")
	running := slices.DeleteFunc(s.instances("once"), func(v core.InstanceView) bool { return v.Instance.Waits })
	if len(running) != 1 || running[0].Instance.Node != machine {
		t.Fatalf("once has the instances %+v", running)
	}

	s.show("cluster", "remove", "-yes", machine)
	awaitMove(machine)
	s.show("cluster", "remove", "-yes", s.Names[host])
	s.awaitMachines(2)
}

func TestPoolOfTerraform(t *testing.T) {
	soak.Only(t)
	t.Parallel()
	need.Program(t, "terraform")
	s := openPoolSite(t, poolLimit)
	defer s.LogIfFailed()
	s.pool.Terraform = true
	s.release("first")
	customers := s.serve(2, aloneOnIt, 1, 2)
	first := s.awaitMachines(2)

	s.release("second")
	wantDisjoint(t, first, s.awaitMachines(2))
	customers.Leave(t)

	s.Must("service", "delete", "-yes", "hello")
	s.Must("service", "delete", "-yes", "workers")
	s.awaitMachines(0)
}

func TestPoolKeepsItsDoorsShut(t *testing.T) {
	soak.Only(t)
	t.Parallel()
	s := openPoolSite(t, poolLimit)
	defer s.LogIfFailed()
	s.release("first")
	machine := s.awaitMachines(1)[0]

	operator := strings.Fields(s.Must("token", "create", "ops", "-role", "operator", "-q"))[0]
	for _, text := range []string{s.pool.Declaration(), `config "workers-start" { data = "id" }`} {
		cmd := exec.CommandContext(s.Ctx, s.Nodes[0].Binary("instar"), "apply", "-yes", s.File(text))
		cmd.Env = s.Nodes[0].EnvironmentWith(operator)
		if out, err := cmd.CombinedOutput(); err == nil || !strings.Contains(string(out), "only an administrator") {
			t.Errorf("an operator applies %s: %v\n%s", text, err, out)
		}
	}

	s.wantRefusal("would be lost", "apply", "-yes", s.inPool("db", small, `volume "data" { path = "data" }`))
	routed := s.pool
	routed.More = "port \"http\" {}\nroute \"web\" { listen = \":80\" }"
	s.wantRefusal("cannot have this route", "apply", "-yes", s.File(routed.Declaration()))

	// The machine has used up its token.
	pid := s.pool.Running()[machine]
	environment, err := os.ReadFile(fmt.Sprintf("/proc/%d/environ", pid))
	harness.FailOn(t, err)
	token := regexp.MustCompile(`instarjoin_[^\x00]+`).Find(environment)
	stranger, err := s.Add(s.Ctx)
	harness.FailOn(t, err)
	if err := stranger.Join(s.Ctx, string(token)); token == nil || err == nil {
		t.Errorf("another node joins with the token %q", token)
	}

	// A service that does not ask for the pool stays outside, although the machine is the emptiest node.
	s.Must("node", "drain", "n2")
	s.Must("apply", "-yes", s.File(fmt.Sprintf(`service "plain" {
  count = 6
  artifact { source = %q }
  compute "process" { command = ["sleep", "infinity"] }
  rollout { bake = "0s" }
}`, harness.Built.Hello)))
	if nodes := s.nodesOf("plain"); len(nodes) != 6 || slices.Contains(nodes, machine) {
		t.Errorf("it runs on %v", nodes)
	}
}

func TestRestoredSiteGetsNewMachines(t *testing.T) {
	soak.Only(t)
	t.Parallel()
	need.Program(t, "restic")
	s := openPoolSite(t, poolLimit)
	defer s.LogIfFailed()
	s.release("first")
	s.Must("apply", "-yes", s.inPool("hello", aloneOnIt, "count = 2"))
	lost := s.awaitMachines(2)

	repository, password := filepath.Join(s.Dir, "repository"), filepath.Join(s.Dir, "password")
	harness.FailOn(t, os.WriteFile(password, []byte("a long password"), 0o600))
	s.Must("backup", "init", repository, "-password-file", password)
	s.Must("backup", "create")
	for i := range s.Nodes {
		s.Vanish(i)
	}

	_, err := s.Add(s.Ctx)
	harness.FailOn(t, err)
	s.At = len(s.Nodes) - 1
	t.Log(s.Must("backup", "restore", "-all", "-yes", "-repository", repository, "-password-file", password))
	wantDisjoint(t, lost, s.awaitMachines(2))
	s.Must("wait", "hello")
	s.show("status")
}
