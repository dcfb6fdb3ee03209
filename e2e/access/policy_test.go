package access

import (
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/api/client"
	"github.com/instarhq/instar/e2e/lib/harness"
	"github.com/instarhq/instar/e2e/lib/node"
	"github.com/instarhq/instar/e2e/soak"
)

// TestPoliciesHoldWhenTheLeaderDies: the leader accepts a version and is killed before the commit. A new policy refuses
// this version at the next leader, so the log has the version before the policy or not at all. An exception allows it.
// When the exception ends, the version keeps running, and its failed instances are replaced.
func TestPoliciesHoldWhenTheLeaderDies(t *testing.T) {
	soak.Only(t)
	t.Parallel()
	m := harness.NewMachines(t)
	m.Deploy(0, "1")
	runs := m.Customers(0.1)
	leader, err := m.Leader(m.Ctx)
	harness.FailOn(t, err)
	next := (leader + 1) % 3
	told := killBetween(m, leader, version(m, "9"))
	file := filepath.Join(m.Dir, "banned.hcl")
	harness.FailOn(t, os.WriteFile(file, []byte(harness.BannedPolicy), 0o600))
	m.Must(next, "policy", "apply", "-yes", file)
	harness.FailOn(t, m.Nodes[leader].StartAgain(m.Ctx))
	<-told // the client has repeated the command at the next leader
	if out, err := m.Nodes[next].CLI(m.Ctx, version(m, "8")...); err == nil ||
		!strings.Contains(out, "this version is not for customers") {
		t.Errorf("version 8 is not refused: %v\n%s", err, out)
	}
	neverAfterPolicy(m, next)

	m.Must(next, "policy", "except", "banned", "shop", "-for", "1h", "-reason", "a trial")
	m.Must(next, version(m, "8")...)
	exceptions, err := m.Nodes[next].API.Exceptions(m.Ctx, client.List{})
	if err != nil || len(exceptions.Items) != 1 {
		t.Fatalf("exceptions: %+v, %v", exceptions, err)
	}
	m.Must(next, "policy", "revoke", exceptions.Items[0].ID)
	m.Await("a violation", func() bool {
		found, err := m.Nodes[next].API.Violations(m.Ctx, client.List{})
		return err == nil && len(found.Items) == 1 && found.Items[0].Exception == ""
	})
	endOne(m, next)
	m.Satisfied(runs)
}

// version returns the command that applies a version of the shop.
func version(m *harness.Machines, version string) []string {
	return []string{
		"apply", "-yes", filepath.Join(harness.Built.Repository, "e2e/testdata/shop.hcl"), "-var", "version=" + version,
		"-var", "count=3",
		"-var", "artifact=" + harness.Built.Shop, "-var", "births=" + m.Births, "-var", "listen=" + harness.ShopAddress,
		"-var", "progress_deadline=90s",
	}
}

// killBetween lets the leader decide on a change while it has no majority, and then kills it. The channel is closed
// when the client has exited.
func killBetween(m *harness.Machines, leader int, change []string) <-chan struct{} {
	m.Helper()
	others := func(do func(*node.Node) error) {
		for i, n := range m.Nodes {
			if i == leader {
				continue
			}
			harness.FailOn(m.T, do(n))
		}
	}
	last := figure(m, leader, "instar_raft_log_last_index")
	others((*node.Node).Pause)
	done := make(chan struct{})
	go func() {
		defer close(done)
		_, _ = m.Nodes[leader].CLI(m.Ctx, change...) // the result does not matter, because the log has the facts
	}()
	m.Await("a decision that cannot be committed, or the end of the leadership", func() bool {
		return figure(m, leader, "instar_raft_log_last_index") > last || figure(m, leader, "instar_raft_is_leader") == 0
	})
	harness.FailOn(m.T, m.Nodes[leader].Kill())
	others((*node.Node).Continue)
	if _, err := m.Leader(m.Ctx, m.Names[leader]); err != nil {
		m.Fatal(err)
	}
	return done
}

// neverAfterPolicy fails the test if the log has a banned version after the policy.
func neverAfterPolicy(m *harness.Machines, at int) {
	m.Helper()
	api := m.Nodes[at].API
	history, err := api.PolicyHistory(m.Ctx, "banned")
	harness.FailOn(m.T, err)
	then, err := api.Service(m.Ctx, "shop", history.Items[0].Seq)
	harness.FailOn(m.T, err)
	revisions, err := api.Revisions(m.Ctx, "shop")
	harness.FailOn(m.T, err)
	for i := range revisions.Items {
		r := &revisions.Items[i]
		if version := r.Spec.Env["SHOP_VERSION"]; r.Number > then.Service.Revisions && (version == "8" || version == "9") {
			m.Errorf("revision %d has version %s, and is newer than the policy", r.Number, version)
		}
	}
}

// figure returns the value of a metric without labels, or 0 if the node does not respond.
func figure(m *harness.Machines, at int, name string) float64 {
	data, err := m.Nodes[at].API.Metrics(m.Ctx)
	if err != nil {
		return 0
	}
	for line := range strings.Lines(string(data)) {
		if text, found := strings.CutPrefix(line, name+" "); found {
			value, _ := strconv.ParseFloat(strings.TrimSpace(text), 64)
			return value
		}
	}
	return 0
}

// endOne stops the process of a serving instance, and waits for its replacement.
func endOne(m *harness.Machines, at int) {
	m.Helper()
	serving := func() map[string]core.InstanceView {
		out := map[string]core.InstanceView{}
		page, err := m.Nodes[at].API.Instances(m.Ctx, client.List{Service: "shop"})
		for i := range page.Items {
			if v := page.Items[i]; err == nil && v.Status != nil && v.Status.Healthy && v.Instance.Desired == core.DesiredRun {
				out[v.Instance.ID] = v
			}
		}
		return out
	}
	before, made := serving(), harness.Register{URL: m.Births}
	made.Read()
	for _, b := range made.Births {
		if _, serves := before[b.Instance]; !serves {
			continue
		}
		if err := syscall.Kill(b.Pid, syscall.SIGTERM); err != nil { // the shop exits when it gets no more requests
			m.Fatal(err)
		}
		id := b.Instance
		m.Await("another instance in the place of "+id, func() bool {
			now := serving()
			_, still := now[id]
			return !still && len(now) == len(before)
		})
		return
	}
	m.Fatal("no instance serves")
}
