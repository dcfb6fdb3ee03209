package volumes

import (
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/instarhq/instar/e2e/lib/harness"
	"github.com/instarhq/instar/e2e/lib/lab"
	"github.com/instarhq/instar/e2e/lib/need"
	"github.com/instarhq/instar/e2e/lib/node"
	"github.com/instarhq/instar/sdk/kit/waittest"
)

// turns is a cluster with the ensemble db, whose members run e2e/apps/member. Their journals are the judge.
type turns struct {
	*harness.Replicated
	runs   string // the blocks that depend on the driver
	probe  string // the command of the ready probe
	judged int    // lines of the journals that earlier steps have seen
}

const memberProcess = `artifact { source = %q }
  compute "process" { command = ["./member", "serve", "127.0.0.1:${port.http}", "data"] }
  port "http" { called_at = 7000 }
  volume "data" { path = "data" }`

const memberProbe = `["./member", "ask", "http://127.0.0.1:${port.http}/ready"]`

func buildMember(t *testing.T) (dir string) {
	dir = t.TempDir()
	harness.FailOn(t, node.BuildPackage(t.Context(), harness.Built.Repository, "./e2e/apps/member", dir+"/"))
	return dir
}

func newTurns(t *testing.T) *turns {
	need.Program(t, "rsync")
	dir := buildMember(t)
	m, ctx := harness.NewMembersBy(t, harness.Built.Bin, (*lab.Lab).Enter, func(o *node.ClusterOptions) {
		o.Member, o.NodeConfig = `node_grace = "20s"`, nil
		o.Config = fmt.Sprintf("%smaintenance {\n command = [\"/bin/true\"]\n root = %q\n}\n",
			harness.ReplicatedNode, t.TempDir())
	})
	return &turns{
		Replicated: &harness.Replicated{Members: m, T: t, Ctx: ctx, Dir: dir},
		runs:       fmt.Sprintf(memberProcess, filepath.Join(dir, "member")),
		probe:      memberProbe,
	}
}

// text declares a version of db. edits are pairs of old and new text.
func (c *turns) text(version string, edits ...string) string {
	return strings.NewReplacer(edits...).Replace(fmt.Sprintf(`service "db" {
  %s
  env = { VERSION = %q }
  health "tcp" { timeout = "10s" }
  rollout {
    bake = "0s"
  }
  ensemble {
    size = 3
    ready "command" {
      command = %s
      timeout = "10s"
    }
    primary "http" { path = "/primary" }
  }
}
`, c.runs, version, c.probe))
}

func (c *turns) apply(version string, edits ...string) {
	c.T.Helper()
	c.Must("apply", "-yes", "-timeout", "2m", c.File(c.text(version, edits...)))
}

// fails runs a command that must fail with a text.
func (c *turns) fails(text string, args ...string) {
	c.T.Helper()
	out, err := c.Nodes[c.At].CLI(c.Ctx, args...)
	c.T.Log(out)
	if err == nil || !strings.Contains(strings.Join(strings.Fields(out), " "), text) {
		c.T.Errorf("instar %v: %v; want a failure with %q", args, err, text)
	}
}

// step runs a subtest, which judges only what has happened since its start.
func (c *turns) step(name string, do func(t *testing.T)) {
	parent := c.T
	defer func() { c.T = parent }()
	parent.Run(name, func(t *testing.T) {
		c.T, c.judged = t, len(c.journal())
		defer c.LogIfFailed()
		do(t)
	})
}

// journalFiles returns the journals that a node has, also those in snapshots.
func (c *turns) journalFiles(i int) (files []string) {
	_ = filepath.WalkDir(c.Volumes(i, ""), func(path string, _ fs.DirEntry, _ error) error { // directories come and go
		if filepath.Base(path) == "journal" {
			files = append(files, path)
		}
		return nil
	})
	return files
}

type memberEvent struct{ member, what, version string }

// journal merges the journals of all members. The hosts share one clock.
func (c *turns) journal() (events []memberEvent) {
	var lines []string
	for i := range c.Nodes {
		for _, file := range c.journalFiles(i) {
			text, _ := os.ReadFile(file)
			lines = slices.AppendSeq(lines, strings.Lines(string(text)))
		}
	}

	slices.Sort(lines)
	for _, line := range slices.Compact(lines) {
		words := strings.Fields(line)
		events = append(events, memberEvent{words[1], words[2], words[3]})
	}
	return events
}

// who returns the members with an event in this step, in order. An empty version matches all.
func (c *turns) who(what, version string) (members []string) {
	for _, e := range c.journal()[c.judged:] {
		if e.what == what && (version == "" || e.version == version) {
			members = append(members, e.member)
		}
	}
	return members
}

func (c *turns) until(what string, is func() bool) {
	c.T.Helper()
	harness.FailOn(c.T, waittest.Poll(c.Ctx, harness.Patience, what, waittest.Check(is)))
}

func (c *turns) await(what string, times int) {
	c.T.Helper()
	c.until(fmt.Sprint(times, " times ", what), func() bool { return len(c.who(what, "")) >= times })
}

// judge checks that in this step a ready member has stopped only while the others were ready, and that all are now.
func (c *turns) judge(stops int) {
	c.T.Helper()
	ready, events := map[string]bool{}, c.journal()
	for i, e := range events {
		if i >= c.judged && e.what == "stop" && ready[e.member] && len(ready) < 3 {
			c.T.Errorf("%s has stopped while only %v were ready", e.member, ready)
		}
		delete(ready, e.member)
		if e.what == "ready" {
			ready[e.member] = true
		}
	}

	stopped := c.who("stop", "")
	if len(stopped) != stops || len(ready) != 3 {
		c.T.Errorf("%v have stopped, and %v are ready; want %d stops, and all ready", stopped, ready, stops)
	}
	if called := c.who("called", ""); !slices.Equal(called, stopped) {
		c.T.Errorf("%v have stopped, but only %v could be called after their signal", stopped, called)
	}
	c.T.Log(events[c.judged:])
}

// judgeRound checks that each member has stopped in its turn, the primary last.
func (c *turns) judgeRound() {
	c.T.Helper()
	c.judge(3)
	if stopped, primary := c.who("stop", ""), c.who("handover", ""); len(stopped) == 3 &&
		!slices.Equal(primary, stopped[2:]) {
		c.T.Errorf("%v have stopped, and %v have handed over; want only the last one", stopped, primary)
	}
}

// home returns the index of the node that has the volume of a member, and the directory there.
func (c *turns) home(member string) (i int, dir string) {
	c.T.Helper()
	v, err := c.Nodes[c.At].API.Volume(c.Ctx, member, "data")
	harness.FailOn(c.T, err)
	return slices.Index(c.Names, v.Volume.Node), v.Directory
}

// lag makes a member unready until the returned function is called.
func (c *turns) lag(member string) (catchUp func()) {
	_, dir := c.home(member)
	file, before := filepath.Join(dir, "lagging"), len(c.who("unready", ""))
	harness.FailOn(c.T, os.WriteFile(file, nil, 0o600))
	c.await("unready", before+1)
	return func() { harness.FailOn(c.T, os.Remove(file)) }
}

// processes returns the members that run on a host, without their probes.
func (c *turns) processes(i int) []int {
	pids, err := c.Hosts.ProcessesOf(c.Ctx, i+1, "member")
	harness.FailOn(c.T, err)
	return slices.DeleteFunc(pids, func(pid int) bool {
		line, _ := os.ReadFile(fmt.Sprintf("/proc/%d/cmdline", pid))
		return !strings.Contains(string(line), "serve")
	})
}

// wantOnHosts checks how many members run on each host.
func (c *turns) wantOnHosts(want ...int) {
	c.T.Helper()
	for i, n := range want {
		if pids := c.processes(i); len(pids) != n {
			c.T.Errorf("%s has the members %v, want %d", c.Names[i], pids, n)
		}
	}
}

// settle waits until the rollouts of the members have ended.
func (c *turns) settle() {
	for _, member := range []string{"db-1", "db-2", "db-3"} {
		c.until("the rollout of "+member+" ends", func() bool {
			v, err := c.Nodes[c.At].API.Service(c.Ctx, member, 0)
			return err == nil && v.Rollout.Rollout.Phase.Over()
		})
	}
}
