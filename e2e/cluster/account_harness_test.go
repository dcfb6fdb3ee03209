package cluster

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/e2e/lib/harness"
	"github.com/instarhq/instar/e2e/lib/node"
)

// account is a trio whose nodes share a compute target, like a cloud account; see e2e/apps/account.
type account struct {
	*harness.Trio
	backend string // the directory of the driver
	proxies []int  // the nodes with a route; none at first
}

// call is a line in the journal of the driver: a request of a node ("create", "destroy") or its result ("made",
// "ended").
type call struct {
	Event, Instance, Node string
}

// newAccount runs the cluster, without a service.
func newAccount(t *testing.T) *account {
	t.Helper()
	dir, err := node.TempDir()
	harness.FailOn(t, err)
	t.Cleanup(func() {
		if err := os.RemoveAll(dir); err != nil {
			t.Error(err)
		}
	})
	a := &account{Trio: &harness.Trio{Dir: dir, Births: harness.NewRegister(t)}, backend: filepath.Join(dir, "account")}
	harness.FailOn(t, os.Mkdir(a.backend, 0o700))
	driver := filepath.Join(dir, "plugins", "instar-compute-account")
	harness.FailOn(t, node.BuildPackage(t.Context(), harness.Built.Repository, "./e2e/apps/account", driver))
	a.Members, a.Ctx = harness.Neighbours(t, func(o *node.ClusterOptions) {
		for i := 1; i <= o.Voters; i++ { // not a bundled driver, so the operator must allow it
			harness.FailOn(t, node.Lock(t.Context(), o.Bin, filepath.Join(o.Dir, fmt.Sprint("n", i)), driver))
		}
		o.NodeConfig = func(i int) string {
			return fmt.Sprintf("plugin_dirs = [%q]\ncompute \"account\" \"shared\" { dir = %q }\n"+
				"traffic \"proxy\" \"edge%d\" {}\n", filepath.Dir(driver), a.backend, i)
		}
	})
	t.Cleanup(func() { a.close(t) })
	t.Cleanup(func() { a.tell(t) })
	return a
}

// expose adds a route on the proxies of all nodes except one, which the test will pause. A route whose only proxy
// does not respond cannot be switched.
func (a *account) expose(t *testing.T, not string) {
	t.Helper()
	a.proxies = a.others(not)
	for range a.proxies {
		address, err := node.FreeAddress()
		harness.FailOn(t, err)
		a.Addresses = append(a.Addresses, address)
	}
}

// close stops the instances, because the teardown of a node does not know them. It runs before the nodes are torn
// down, so that they do not create new ones.
func (a *account) close(t *testing.T) {
	for _, n := range a.Nodes {
		if err := errors.Join(n.Continue(), n.Stop(a.Ctx)); err != nil && n.Running() {
			t.Error(err)
		}
	}
	for id, pid := range a.Births.Alive() {
		p, err := os.FindProcess(pid)
		if err == nil {
			err = p.Kill()
		}
		if err != nil && !errors.Is(err, os.ErrProcessDone) {
			t.Errorf("end %s: %v", id, err)
		}
	}
}

// tell logs the state after a failed test.
func (a *account) tell(t *testing.T) {
	if !t.Failed() {
		return
	}
	t.Logf("the journal: %v", a.calls(t))
	for i, n := range a.Nodes {
		ctx, cancel := context.WithTimeout(a.Ctx, time.Minute)
		instances, _ := n.CLI(ctx, "instance", "list")
		rollouts, _ := n.CLI(ctx, "rollout", "list")
		cancel()
		t.Logf("--- %s\n%s\n%s", a.Names[i], instances, rollouts)
	}
}

// declare applies a version of the service through a node.
func (a *account) declare(t *testing.T, through, version int, flags ...string) {
	t.Helper()
	var routes strings.Builder
	for i, address := range a.Addresses {
		fmt.Fprintf(&routes, "  route \"web%d\" {\n    target = \"edge%d\"\n    listen = %q\n  }\n",
			i+1, a.proxies[i]+1, address)
	}
	file := filepath.Join(a.Dir, "hello.hcl")
	text := fmt.Sprintf(`service "hello" {
  count = 3
  compute "account" { command = [%q, %q, %q] }
  port "http" {}
  env = {
    GREETING = "hello"
    VERSION  = "%d"
  }
  health "http" {
    path        = "/"
    interval    = "500ms"
    timeout     = "5s"
    healthy_for = "500ms"
  }
%s  rollout {
    bake          = "0s"
    keep_previous = "0s"
  }
}`, harness.Built.Hello+"/announce", a.Births.URL, harness.Built.Hello+"/hello", version, routes.String())
	harness.FailOn(t, os.WriteFile(file, []byte(text), 0o600))
	a.Must(t, through, append(append([]string{"apply", "-yes"}, flags...), file)...)
}

// won waits until three instances of a version serve and the rollout is done for the user. It returns the lease
// holder. Old instances may remain while a node does not respond.
func (a *account) won(t *testing.T, at, version int) (holder string, ids map[string]string) {
	t.Helper()
	a.reached(t, at, version, core.RolloutRetiring)
	a.Await(t, "three instances serve", func() bool {
		ids = a.Serving(at)
		return len(ids) == 3
	})
	for id, name := range ids {
		if holder != "" && name != holder {
			t.Errorf("several nodes act for the instances: %v", ids)
		}
		holder = name
		if a.Births.Revision(id) != fmt.Sprint(version) {
			t.Errorf("%s is of revision %q, not %d", id, a.Births.Revision(id), version)
		}
	}
	return holder, ids
}

// succeeded is like won, and also waits until the old instances are gone.
func (a *account) succeeded(t *testing.T, at, version int) (holder string, ids map[string]string) {
	t.Helper()
	a.reached(t, at, version, core.RolloutSucceeded)
	a.Settled(t, at, 3)
	return a.won(t, at, version)
}

// reached waits until the rollout to a version is in a phase.
func (a *account) reached(t *testing.T, at, version int, phase core.RolloutPhase) {
	t.Helper()
	a.Await(t, fmt.Sprintf("the rollout of version %d is %s", version, phase), func() bool {
		v, err := a.Nodes[at].API.Rollout(a.Ctx, fmt.Sprintf("hello/%d", version))
		if err == nil && v.Rollout.Phase.Done() && !v.Rollout.Phase.Good() {
			t.Fatalf("the rollout ended as %s: %+v", v.Rollout.Phase, v.Rollout.Failure)
		}
		return err == nil && v.Rollout.Phase >= phase
	})
}

// calls reads the journal.
func (a *account) calls(t *testing.T) []call {
	t.Helper()
	data, err := os.ReadFile(filepath.Join(a.backend, "journal"))
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		t.Fatal(err)
	}
	var all []call
	for line := range bytes.Lines(data) {
		var c call
		if !bytes.HasSuffix(line, []byte("\n")) {
			break // the line is incomplete
		}
		if err := json.Unmarshal(line, &c); err != nil {
			t.Fatalf("%q: %v", line, err)
		}
		all = append(all, c)
	}
	return all
}

// asked waits until another node than not has created three instances after a position in the journal. It returns the
// node and the position of its first call.
func (a *account) asked(t *testing.T, after int, not string) (holder string, from int) {
	t.Helper()
	ids := map[string]bool{}
	a.Await(t, "three instances were created", func() bool {
		holder = ""
		clear(ids)
		for i, c := range a.calls(t)[after:] {
			if c.Event != "create" || c.Node == not {
				continue
			}
			if holder == "" {
				holder, from = c.Node, after+i
			}
			if c.Node != holder {
				t.Fatalf("%s and %s both create: %v", holder, c.Node, a.calls(t)[after:])
			}
			ids[c.Instance] = true
		}
		return len(ids) == 3
	})
	return holder, from
}

// hold lets the backend create one more instance without an answer to its node, and then none until release.
func (a *account) hold(t *testing.T) {
	t.Helper()
	harness.FailOn(t, os.WriteFile(filepath.Join(a.backend, "hold"), nil, 0o600))
}

// held waits until this instance exists.
func (a *account) held(t *testing.T) {
	t.Helper()
	a.Await(t, "an instance is made whose maker gets no answer", func() bool {
		info, err := os.Stat(filepath.Join(a.backend, "hold"))
		return err == nil && info.Size() > 0
	})
}

// release ends the hold. Call it after held.
func (a *account) release(t *testing.T) {
	t.Helper()
	harness.FailOn(t, os.Remove(filepath.Join(a.backend, "hold")))
}

// onceAtBackend fails the test unless each instance was created once, and stopped once if it does not live any more.
func (a *account) onceAtBackend(t *testing.T, living map[string]string) {
	t.Helper()
	a.OnceEach(t)
	var made, ended map[string]int
	a.Await(t, "everything superseded has ended at the back-end", func() bool {
		made, ended = map[string]int{}, map[string]int{}
		for _, c := range a.calls(t) {
			switch c.Event {
			case "made":
				made[c.Instance]++
			case "ended":
				ended[c.Instance]++
			}
		}
		return len(ended) >= len(made)-len(living)
	})
	if !harness.SameKeys(made, a.Births.Counts()) {
		t.Errorf("the back-end made %v, and %v began", made, a.Births.Counts())
	}
	for id, n := range made {
		_, lives := living[id]
		if n != 1 || (ended[id] == 1) == lives || ended[id] > 1 {
			t.Errorf("%s was made %d times and ended %d times; it serves: %t", id, n, ended[id], lives)
		}
	}
}

// others returns the indexes of all other nodes.
func (a *account) others(name string) []int {
	i := slices.Index(a.Names, name)
	return []int{(i + 1) % 3, (i + 2) % 3}
}
