package guides

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/instarhq/instar/e2e/lib/harness"
	"github.com/instarhq/instar/e2e/lib/lab"
	"github.com/instarhq/instar/e2e/lib/need"
	"github.com/instarhq/instar/e2e/lib/node"
	"github.com/instarhq/instar/e2e/soak"
	"github.com/instarhq/instar/sdk/kit/waittest"
)

// replicator is the reader of the page on failover, with three machines whose settings are the defaults.
type replicator struct {
	terminal
	*harness.Replicated
}

// home returns the index of the node with the volume, once a copy on another node is at most a few seconds old.
func (k replicator) home() int {
	return slices.Index(k.Names, k.await("instar volume list", `db/data +(n\d) +managed by instar .* n\d \(\ds old\)`)[1])
}

// redis runs a command with redis-cli, at the port of the server on a machine.
func (k replicator) redis(machine int, command string) string {
	script := `redis-cli -p "$(ss -Htlnp | grep -m 1 redis-server | grep -Po ':\K\d+')" ` + command
	words := k.Hosts.Enter(machine+1, []string{"sh", "-c", script})
	return strings.TrimSpace(harness.Execute(k.T, words[0], words[1:]...))
}

// cutPower ends the machine with the volume when the list shows a copy that has all writes. The reader turns to
// another machine.
func (k replicator) cutPower(home int) {
	written := time.Now()
	waittest.Until(k.T, "the copy is newer than the last write", func() bool {
		since := time.Since(written)
		age, err := time.ParseDuration(k.await("instar volume list", `\((\w+) old\)`)[1])
		return err == nil && age+2*time.Second < since // the list rounds
	})
	k.Vanish(home)
	k.do("export INSTAR_ADDR=" + k.Nodes[(home+1)%len(k.Nodes)].Address)
}

func TestPageOfFailover(t *testing.T) {
	soak.Only(t)
	t.Parallel()
	need.Program(t, "redis-server")
	defaults := func(o *node.ClusterOptions) { o.Member, o.NodeConfig = "", nil }
	m, ctx := harness.NewMembersBy(t, harness.Built.Bin, (*lab.Lab).Enter, defaults)
	k := replicator{
		terminal:   newTerminal(t, m.Hosts.WrapClient, "INSTAR_ADDR="+m.Nodes[0].Address),
		Replicated: &harness.Replicated{Members: m, T: t, Ctx: ctx},
	}
	p := openPage(t, "data/failover.md")

	// A reader answers the question of a command in the terminal.
	const yes = " -yes"
	k.write("db.hcl", p.block("hcl"))
	k.do(p.code("instar apply") + yes)
	first := k.home()
	k.redis(first, "set order 1")

	t.Log("failover by an operator")
	k.cutPower(first)
	k.await("instar status", `(?s)! node n\d is down.*service db can start from a copy.*instar volume failover db`)
	k.do(p.steps("Failover by an operator", 1)[0].Command + yes)
	harness.FailOn(t, m.Nodes[first].Start(ctx))
	k.await(p.code("instar volume snapshot list"), `saved .* left by the failover`)
	second := k.home()
	if got := k.redis(second, "get order"); second == first || got != "1" {
		t.Fatalf("%s has the order %q", k.Names[second], got)
	}

	t.Log("automatic failover")
	k.write("db.hcl", strings.Replace(p.block("hcl"), "copies = 2", p.code("failover =")+"\ncopies = 2", 1))
	k.do(p.code("instar apply") + yes)
	k.await("instar volume verify db", `✔ no difference on n\d in \d+ files`)
	k.redis(second, "set order 2")
	k.cutPower(second)
	k.await("instar status -o json", p.code("writes_lost"))
	k.do(p.code("instar volume accept-loss") + yes)
	k.do("instar wait db -timeout 2m")
	third := slices.Index(k.Names, k.await("instar volume list", `db/data +(n\d) `)[1])
	if got := k.redis(third, "get order"); third == second || got != "2" {
		t.Errorf("%s has the order %q", k.Names[third], got)
	}
}
