package cluster

import (
	"bufio"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/api/client"
	"github.com/instarhq/instar/e2e/lib/harness"
	"github.com/instarhq/instar/e2e/lib/judge"
	"github.com/instarhq/instar/e2e/soak"
)

// Nodes are drained, join and leave under load. No request through the remaining nodes fails.
func TestNodesComeAndGoUnderLoad(t *testing.T) {
	soak.Only(t)
	t.Parallel() // mostly waits
	tr := harness.NewTrio(t)
	tr.Settled(t, 0, 3)
	t.Run("rolling", func(t *testing.T) { stepByStep(t, tr) })
	t.Run("a follower has what was written", func(t *testing.T) { readsItsWrites(t, tr) })
	t.Run("output of another node's instance", func(t *testing.T) { logsFromElsewhere(t, tr) })
	t.Run("drain", func(t *testing.T) { drain(t, tr) })
	t.Run("worker", func(t *testing.T) { worker(t, tr) })
	t.Run("leave", func(t *testing.T) { leave(t, tr) })
	tr.OnceEach(t)
}

// readsItsWrites writes through one follower and immediately reads from another.
func readsItsWrites(t *testing.T, tr *harness.Trio) {
	leader, err := tr.Leader(tr.Ctx)
	harness.FailOn(t, err)
	writer, reader := tr.Nodes[(leader+1)%3], tr.Nodes[(leader+2)%3]
	asked := &http.Client{
		Transport: &http.Transport{DialContext: func(ctx context.Context, _, _ string) (net.Conn, error) {
			return (&net.Dialer{}).DialContext(ctx, "unix", strings.TrimPrefix(reader.Address, "unix://"))
		}},
	}
	defer asked.CloseIdleConnections()
	for i := range 20 {
		name := fmt.Sprintf("point-%d", i)
		if _, err := writer.API.CreateCheckpoint(tr.Ctx, client.Write{}, name, core.Point{Seq: 1}); err != nil {
			t.Fatal(err)
		}
		res, err := asked.Get("http://instar/v1/checkpoints?consistent=true&limit=1000")
		harness.FailOn(t, err)
		var page core.Page[core.Checkpoint]
		err = json.NewDecoder(res.Body).Decode(&page)
		_ = res.Body.Close()
		harness.FailOn(t, err)
		if !slices.ContainsFunc(page.Items, func(c core.Checkpoint) bool { return c.Name == name }) {
			t.Fatalf("%s is not read after it was written", name)
		}
	}
}

// logsFromElsewhere follows the output of every instance from another node.
func logsFromElsewhere(t *testing.T, tr *harness.Trio) {
	const text = `service "ticker" {
  count = 3
  artifact { source = %q }
  compute "process" { command = ["/bin/sh", "-c", "while :; do echo tick of $INSTAR_INSTANCE; sleep 0.1; done"] }
  rollout {
    bake          = "0s"
    keep_previous = "0s"
  }
}`
	file := filepath.Join(tr.Dir, "ticker.hcl")
	harness.FailOn(t, os.WriteFile(file, fmt.Appendf(nil, text, harness.Built.Hello), 0o600))
	tr.Must(t, 1, "apply", "-yes", file)
	page, err := tr.Nodes[1].API.Instances(tr.Ctx, client.List{Service: "ticker"})
	if err != nil || len(page.Items) != 3 {
		t.Fatalf("%d instances, %v", len(page.Items), err)
	}
	for i := range page.Items {
		follow(t, tr, page.Items[i].Instance.ID)
	}
	tr.Must(t, 1, "service", "delete", "ticker", "-yes")
}

// follow reads five lines of the output while they are written.
func follow(t *testing.T, tr *harness.Trio, instance string) {
	t.Helper()
	ctx, cancel := context.WithTimeout(tr.Ctx, harness.Patience)
	defer cancel()
	cmd := exec.CommandContext(ctx, tr.Nodes[0].Binary("instar"), "logs", instance, "-f", "-tail", "1")
	cmd.Env = tr.Nodes[0].Environment()
	out, err := cmd.StdoutPipe()
	harness.FailOn(t, err)
	harness.FailOn(t, cmd.Start())
	lines := bufio.NewScanner(out)
	for i := range 5 {
		if !lines.Scan() || !strings.Contains(lines.Text(), "tick of "+instance) {
			t.Errorf("line %d of %s: %q", i, instance, lines.Text())
			break
		}
	}
	cancel()
	_ = cmd.Wait() // killed
}

// drain drains a node and lets it take instances again.
func drain(t *testing.T, tr *harness.Trio) {
	shoppers := harness.StartCustomers(tr.Dial, tr.Addresses)
	tr.Must(t, 0, "node", "drain", "n2", "-wait", "-reason", "new disks", "-timeout", "40s")
	for id, at := range tr.Settled(t, 2, 3) {
		if at == "n2" {
			t.Errorf("%s is on n2, which is empty", id)
		}
	}
	// No new instance runs on n2, so this command connects to another node.
	if out := tr.Must(t, slices.Index(tr.Names, "n2"), "run", "hello", "--", "/bin/sh",
		"-c", "echo from elsewhere"); !strings.Contains(out, "from elsewhere\n") {
		t.Errorf("a session in an instance of another node shows %q", out)
	}
	wantTerminal(t, tr.Nodes[slices.Index(tr.Names, "n2")].API)
	tr.Must(t, 0, "node", "drain", "n2", "-undo")
	tr.Apply(t, 0, "hello", 4)
	if now := tr.Settled(t, 1, 4); !on(now, "n2") {
		t.Errorf("nothing is on n2, which takes instances again: %v", now)
	}
	shoppers.Leave(t)
}

// wantTerminal opens a session through the API, because the client of a test has pipes, and so asks for no terminal.
func wantTerminal(t *testing.T, api *client.Client) {
	ctx, cancel := context.WithTimeout(t.Context(), harness.Patience)
	defer cancel()
	run, err := api.OpenSession(ctx, client.Write{}, "hello", []string{"/bin/sh", "-c", "stty -a && echo a terminal"})
	harness.FailOn(t, err)
	shown, err := api.SessionOutput(ctx, &run, core.TerminalInput{Rows: 33, Columns: 101})
	harness.FailOn(t, err)
	if text, err := io.ReadAll(shown); err != nil || !strings.Contains(string(text), "a terminal\r\n") {
		t.Errorf("a terminal in an instance of another node shows %q, %v", text, err)
	}
}

func on(instances map[string]string, node string) bool {
	for _, at := range instances {
		if at == node {
			return true
		}
	}
	return false
}

// fullest returns the node with most instances.
func fullest(instances map[string]string) string {
	counts, most := map[string]int{}, ""
	for _, at := range instances {
		counts[at]++
		if counts[at] > counts[most] {
			most = at
		}
	}
	return most
}

// worker adds a worker, and moves the instances of another node to it. Its local root has no rights in the cluster.
func worker(t *testing.T, tr *harness.Trio) {
	n, err := tr.Add(tr.Ctx)
	harness.FailOn(t, err)
	token, err := tr.Nodes[0].API.CreateJoinToken(tr.Ctx, client.Write{},
		core.JoinTokenRequest{Role: core.RoleWorker, Uses: 1})
	harness.FailOn(t, err)
	harness.FailOn(t, n.Join(tr.Ctx, token.Text))
	tr.Await(t, "the worker to take instances", func() bool {
		v, err := tr.Nodes[0].API.NodeView(tr.Ctx, "n4")
		return err == nil && v.Node != nil &&
			slices.ContainsFunc(v.Node.Targets, func(t core.Target) bool { return t.Kind == core.DriverCompute && t.Healthy })
	})
	shoppers := harness.StartCustomers(tr.Dial, tr.Addresses)
	from := fullest(tr.Settled(t, 1, 4))
	tr.Must(t, 1, "node", "drain", from, "-wait", "-timeout", "40s")
	if now := tr.Settled(t, 3, 4); !on(now, "n4") {
		t.Errorf("nothing is on the worker: %v", now)
	}
	out, err := n.CLI(tr.Ctx, "service", "scale", "hello", "1")
	if err == nil || !strings.Contains(out, "viewer") {
		t.Errorf("the worker's root scales: %v\n%s", err, out)
	}
	tr.Must(t, 1, "node", "drain", from, "-undo")
	shoppers.Leave(t)
}

// leave lets the leader drain itself, hand over leadership, and leave the cluster.
func leave(t *testing.T, tr *harness.Trio) {
	leader, err := tr.Leader(tr.Ctx)
	harness.FailOn(t, err)
	stays := (leader + 1) % 3
	shoppers := harness.StartCustomers(tr.Dial, slices.Delete(slices.Clone(tr.Addresses), leader, leader+1))
	tr.Must(t, leader, "cluster", "leave", "-drain")
	if now := tr.Settled(t, stays, 4); on(now, tr.Names[leader]) {
		t.Errorf("an instance is on %s, which has left: %v", tr.Names[leader], now)
	}
	tr.Await(t, "the end of its instard", func() bool { return !tr.Nodes[leader].Running() })
	shoppers.Leave(t)
	status, err := tr.Nodes[stays].API.ClusterStatus(tr.Ctx)
	if err != nil || status.Voters != 2 || status.Leader == "" || status.Leader == tr.Names[leader] {
		t.Errorf("the cluster's status: %+v %v", status, err)
	}
}

// stepByStep replaces the instances on three nodes with a rolling rollout, with requests to each proxy. At the end,
// every node has one instance, as before.
func stepByStep(t *testing.T, tr *harness.Trio) {
	before := tr.Settled(t, 0, 3)
	shoppers := harness.StartCustomers(tr.Dial, tr.Addresses)
	tr.ApplyBy(t, 1, "hello from the next one, hello", 3,
		"    strategy = \"rolling\"\n    max_surge = \"1\"\n    max_unavailable = \"1\"\n")
	after := tr.Settled(t, 2, 3)
	shoppers.Leave(t)
	for id := range before {
		if after[id] != "" {
			t.Errorf("%s is still there", id)
		}
	}
	for name, list := range map[string]map[string]string{"before": before, "after": after} {
		on := map[string]int{}
		for _, node := range list {
			on[node]++
		}
		if fmt.Sprint(on) != "map[n1:1 n2:1 n3:1]" {
			t.Errorf("%s the rollout there are %v on the nodes, want one on each", name, on)
		}
	}
	records, err := judge.Read(tr.Ctx, tr.Nodes[0].API)
	harness.FailOn(t, err)
	for _, check := range []func([]core.Record) ([]string, error){judge.All, judge.Enough, judge.Bounded} {
		broken, err := check(records)
		harness.FailOn(t, err)
		for _, line := range broken[:min(len(broken), 10)] {
			t.Error(line)
		}
	}
	var service core.ServiceView
	tr.Await(t, "the end of the rollout", func() bool { // it is recorded after the end of the old processes
		service, err = tr.Nodes[0].API.Service(tr.Ctx, "hello", 0)
		harness.FailOn(t, err)
		return service.Rollout.Rollout.Phase.Over()
	})
	if r := service.Rollout.Rollout; r.Phase != core.RolloutSucceeded || r.Rolling == nil || r.Rolling.Joined != 3 {
		t.Errorf("rollout %s is %s: %+v", r.ID(), r.Phase, r.Rolling)
	}
}
