package cluster

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/api/client"
	"github.com/instarhq/instar/e2e/lib/harness"
	"github.com/instarhq/instar/e2e/lib/node"
	"github.com/instarhq/instar/e2e/soak"
)

const (
	oldVersion = "1.2.3"
	newVersion = "1.3.0"
)

// versions builds two versions of instard: one with the level of stored formats before rolling rollouts, and the
// current one.
func versions(t *testing.T) (before, now string) {
	t.Helper()
	dir := t.TempDir()
	before, now = filepath.Join(dir, "before"), filepath.Join(dir, "now")
	// This does not change core.Level itself, because then all packages would be compiled again.
	const path = "cmd/instard/configure.go"
	source, err := node.Substitute(harness.Built.Repository, path, `(?m)^\tconfig\.Membership = membership\(file\)$`,
		fmt.Sprintf("\tif config.Membership = membership(file); config.Membership != nil {\n"+
			"\t\tconfig.Membership.Level = %d\n\t}", core.LevelRolling-1))
	harness.FailOn(t, err)
	for _, v := range []node.Variant{
		{Bin: harness.Built.Bin, Out: before, Version: oldVersion, Race: soak.Race(), Files: map[string][]byte{path: source}},
		{Bin: harness.Built.Bin, Out: now, Version: newVersion, Race: soak.Race()},
	} {
		harness.FailOn(t, node.BuildVariant(t.Context(), harness.Built.Repository, v))
	}
	return before, now
}

// A cluster with nodes of two versions stays at the level of the older one. Writes and rollouts work with any leader,
// and features of the newer level are refused. After the upgrade of the last node the level increases, and the older
// version can no longer join. No request fails.
func TestTwoVersionsInOneCluster(t *testing.T) {
	soak.Only(t)
	t.Parallel()
	before, now := versions(t)
	tr := harness.NewTrioOf(t, before)
	old := level(t, tr)
	if old >= core.LevelRolling {
		t.Fatalf("a cluster of old nodes is at level %d", old)
	}
	shoppers := harness.StartCustomers(tr.Dial, tr.Addresses)
	upgrade(t, tr, 2, now)
	for i, leaders := range [][]string{{"n1", "n2"}, {"n3"}} {
		tr.Lead(t, leaders)
		tr.Apply(t, i, fmt.Sprint("hello from level ", old, " led by ", leaders[0]), 3)
		for at := range tr.Nodes {
			tr.Must(t, at, "cluster", "token", "create")
			refusesRolling(t, tr, at, tr.Names[0], tr.Names[1])
		}
		if level := level(t, tr); level != old {
			t.Errorf("with %v leading and two old nodes the level is %d", leaders, level)
		}
	}
	upgrade(t, tr, 0, now)
	refusesRolling(t, tr, 2, tr.Names[1])
	upgrade(t, tr, 1, now)
	tr.Await(t, "the level to rise with the last node", func() bool { return level(t, tr) == core.Level })
	rolling(t, tr, "hello from all")
	shoppers.Leave(t)
	tr.OnceEach(t)
	tr.OneRoot(t)
	refusesToStart(t, tr, before, now)
	refusesToJoin(t, tr, before)
}

// level returns the level that the cluster writes, according to a node.
func level(t *testing.T, tr *harness.Trio) int {
	t.Helper()
	status, err := tr.Nodes[0].API.ClusterStatus(tr.Ctx)
	harness.FailOn(t, err)
	return status.Level
}

// upgrade restarts a node with the binaries in another folder.
func upgrade(t *testing.T, tr *harness.Trio, at int, bin string) {
	t.Helper()
	tr.Nodes[at].Use(bin)
	harness.FailOn(t, tr.Nodes[at].Restart(tr.Ctx))
	harness.FailOn(t, tr.AwaitVoters(tr.Ctx, 3))
}

// declareRolling writes the latest declaration with the rolling strategy and another greeting, and returns its file.
func declareRolling(t *testing.T, tr *harness.Trio, greeting string) string {
	t.Helper()
	data, err := os.ReadFile(filepath.Join(tr.Dir, "hello.hcl"))
	harness.FailOn(t, err)
	data = bytes.Replace(data, []byte("keep_previous = \"0s\""), []byte("strategy = \"rolling\""), 1)
	data = bytes.Replace(data, []byte("GREETING = \""), []byte("GREETING = \""+greeting+" "), 1)
	file := filepath.Join(tr.Dir, "rolling.hcl")
	harness.FailOn(t, os.WriteFile(file, data, 0o600))
	return file
}

// refusesRolling applies a feature of the newer level. The error must name the nodes with the old version.
func refusesRolling(t *testing.T, tr *harness.Trio, at int, olds ...string) {
	t.Helper()
	out, err := tr.Nodes[at].CLI(tr.Ctx, "apply", "-yes", declareRolling(t, tr, "never"))
	want := []string{
		fmt.Sprintf("needs stored formats of level %d", core.LevelRolling),
		"install the newest instard on " + strings.Join(olds, ", "),
	}
	if err == nil {
		t.Fatalf("%s takes what %v cannot read:\n%s", tr.Names[at], olds, out)
	}
	for _, w := range want {
		if !strings.Contains(out, w) {
			t.Errorf("%s refuses without %q:\n%s", tr.Names[at], w, out)
		}
	}
}

// rolling applies a feature of the newer level, and waits for the rollout.
func rolling(t *testing.T, tr *harness.Trio, greeting string) {
	t.Helper()
	tr.Must(t, 0, "apply", "-yes", declareRolling(t, tr, greeting))
}

// tooOld checks the message of an old instard about a newer level.
func tooOld(t *testing.T, said string) {
	t.Helper()
	for _, want := range []string{
		fmt.Sprintf("level %d", core.Level), fmt.Sprintf("up to level %d", core.LevelRolling-1), oldVersion,
		"install instard " + newVersion, "n1",
	} {
		if !strings.Contains(said, want) {
			t.Errorf("the refusal lacks %q:\n%s", want, said)
		}
	}
}

// refusesToStart starts the old version on a node with the newer level, which must fail, and then the new version.
func refusesToStart(t *testing.T, tr *harness.Trio, before, now string) {
	t.Helper()
	n := tr.Nodes[1]
	harness.FailOn(t, n.Stop(tr.Ctx))
	n.Use(before)
	began := time.Now()
	err := n.Start(tr.Ctx)
	if err == nil {
		t.Fatal("the old version runs on formats that it cannot read")
	}
	if n.Running() {
		t.Errorf("the old version still runs after %s", time.Since(began))
	}
	tooOld(t, err.Error())
	n.Use(now)
	harness.FailOn(t, n.Start(tr.Ctx))
}

// refusesToJoin lets a node with the old version join, which must fail.
func refusesToJoin(t *testing.T, tr *harness.Trio, before string) {
	t.Helper()
	made, err := tr.Nodes[0].API.CreateJoinToken(tr.Ctx, client.Write{}, core.JoinTokenRequest{Role: core.RoleWorker})
	harness.FailOn(t, err)
	fourth, err := tr.Add(tr.Ctx) // with the binaries of the first nodes
	harness.FailOn(t, err)
	if fourth.Binary("instard") != filepath.Join(before, "instard") {
		t.Fatalf("the fourth node is %s", fourth.Binary("instard"))
	}
	err = fourth.Join(tr.Ctx, made.Text)
	if core.CodeOf(err) != core.CodeUnsupported {
		t.Errorf("an old node joins: %v", err)
		return
	}
	said := err.Error()
	if e, ok := core.AsError(err); ok {
		said += "\n" + e.Hint
	}
	tooOld(t, said)
}
