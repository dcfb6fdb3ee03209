package cluster

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/api/client"
	"github.com/instarhq/instar/e2e/lib/clock"
	"github.com/instarhq/instar/e2e/lib/harness"
	"github.com/instarhq/instar/e2e/lib/history"
	"github.com/instarhq/instar/e2e/lib/lab"
	"github.com/instarhq/instar/e2e/lib/need"
	"github.com/instarhq/instar/e2e/lib/node"
	"github.com/instarhq/instar/e2e/lib/restickeys"
	"github.com/instarhq/instar/e2e/soak"
	"github.com/instarhq/instar/sdk/kit/retry"
	"github.com/instarhq/instar/sdk/kit/waittest"
)

const (
	// season is one step of the clocks. It is long enough for the renewal of a certificate, and too short for its expiry.
	season = 75 * 24 * time.Hour
	// oldRecords is the length of the history before the first day. The older half is packed.
	oldRecords = 8000
	// firstReason is in a record of the first day.
	firstReason = "the opening of the shop"

	repositoryPassword = "a long password"
)

// A cluster with an old history lives through two years. Besides its daily work, the operator types only what the
// status advises.
func TestTwoYears(t *testing.T) {
	soak.Only(t)
	t.Parallel()
	need.Program(t, "restic")
	need.Program(t, "rsync")
	if !clock.Supported() {
		t.Skip("the wall clock of a process can be set on linux with amd64 only")
	}
	c := newOldCluster(t)
	defer c.LogIfFailed()
	c.open()

	c.passSeasons(1)
	c.turnOffForFiveMonths()
	c.revertAfterASeason()
	c.cloneForASeason()
	c.flipBits()
	c.passSeasons(4)

	c.AwaitRows(c.rows)
	c.awaitNoProblem()
	for _, n := range c.Nodes {
		c.proveFirstDay(n)
	}
	c.restoreOnEmptyMachines()
}

// oldCluster is three voters with settable clocks, and what their client and their auditor remember.
type oldCluster struct {
	*harness.Replicated
	clocks *clock.Clocks
	age    time.Duration
	rows   string // that db has acknowledged
}

func newOldCluster(t *testing.T) *oldCluster {
	need.Root(t)
	need.Processor(t)
	dir, bin, clocks := t.TempDir(), filepath.Join(t.TempDir(), "bin"), clock.New(t.TempDir())
	variant := node.Variant{Bin: harness.Built.Bin, Out: bin}
	harness.FailOn(t, clocks.BuildWithTraffic(t.Context(), harness.Built.Repository, variant))
	harness.FailOn(t, node.BuildPackage(t.Context(), harness.Built.Repository, "./e2e/apps/ledger", dir+"/"))

	programs := t.TempDir()
	repository, err := restickeys.Create(filepath.Join(dir, "repository"), repositoryPassword, programs)
	harness.FailOn(t, err)
	t.Cleanup(func() { harness.FailOn(t, repository.Close()) })

	withRestic := []string{"env", "PATH=" + programs + ":" + os.Getenv("PATH")}
	wrap := func(hosts *lab.Lab, i int, command []string) []string {
		return hosts.Enter(i, clocks.Wrap(i, slices.Concat(withRestic, command)))
	}
	m, _ := harness.NewMembersBy(t, bin, wrap, func(o *node.ClusterOptions) {
		o.Voters, o.Member, o.NodeConfig, o.Config = 1, `node_grace = "30s"`, nil, harness.ReplicatedNode
	})
	ctx, cancel := context.WithTimeout(t.Context(), 3*harness.MembersLimit)
	t.Cleanup(cancel)
	c := &oldCluster{Replicated: &harness.Replicated{Members: m, T: t, Ctx: ctx, Dir: dir}, clocks: clocks}

	first := m.Nodes[0]
	c.check(first.Stop(ctx))
	past := history.Options{Records: oldRecords, Packed: true, Window: oldRecords / 2}
	c.check(history.Append(ctx, first.DataDir(), past))
	c.check(first.Start(ctx))
	for range 2 {
		_, err := m.Add(ctx)
		c.check(err)
	}
	c.joinOthers()
	return c
}

func (c *oldCluster) check(err error) {
	c.T.Helper()
	harness.FailOn(c.T, err)
}

func (c *oldCluster) path(name string) string { return filepath.Join(c.Dir, name) }

func (c *oldCluster) joinOthers() {
	token, err := c.Nodes[0].API.CreateJoinToken(c.Ctx, client.Write{}, core.JoinTokenRequest{Uses: 2})
	c.check(err)
	for _, n := range c.Nodes[1:] {
		c.check(n.Join(c.Ctx, token.Text))
	}
	c.check(c.AwaitVoters(c.Ctx, 3))
}

// open is the first day.
func (c *oldCluster) open() {
	c.work(firstReason)
	c.check(os.WriteFile(c.path("password"), []byte(repositoryPassword), 0o600))
	c.Must("backup", "init", c.path("repository"), "-password-file", c.path("password"))
	c.Must("backup", "schedule", "nightly", "-at", "@daily", "-keep-daily", "3")

	c.Must("audit", "export", c.path("first-day.instar"))
}

// work makes a release, runs the task, and adds rows.
func (c *oldCluster) work(reason string) {
	more := fmt.Sprintf(`env = { RELEASE = %q }
  task "report" {
    schedule = "@daily"
    command  = ["./ledger", "-help"]
  }`, c.age)
	file := c.File(c.Ledger("db", 8080, "copies = 2\ncopy_every = \"2s\"", more))
	c.Must("apply", "-yes", "-reason", reason, file)
	c.Must("task", "run", "db", "report")

	c.AwaitRows(c.rows)
	c.rows += c.AddRows(c.age.String(), 10)
}

// passSeasons moves all clocks ahead, and waits for what is due then. A running daemon would take such a step for a
// fault of its clock, so the daemons are restarted. Instances go on.
func (c *oldCluster) passSeasons(count int) {
	for range count {
		began := time.Now()
		c.age += season
		running := slices.DeleteFunc(slices.Clone(c.Nodes), func(n *node.Node) bool { return !n.Running() })
		for _, n := range running {
			c.check(n.Kill())
		}
		for host := range 4 {
			c.check(c.clocks.Set(host+1, c.age))
		}
		for _, n := range running {
			c.check(n.StartAgain(c.Ctx))
		}
		c.check(c.AwaitReady(c.Ctx))

		c.AwaitVolume("the schedule has made a backup", func(v *core.VolumeView) bool {
			return v.LastBackup.After(began.Add(c.age - time.Hour))
		})
		c.work("a release")
		c.awaitCertificates()
		c.T.Logf("day %.0f has taken %s", c.age.Hours()/24, time.Since(began).Round(time.Second))
	}
}

func (c *oldCluster) awaitCertificates() {
	waittest.Until(c.T, "the running nodes have renewed their certificates", func() bool {
		status, err := c.Nodes[c.At].API.ClusterStatus(c.Ctx)
		for _, m := range status.Members {
			if c.Node(m.Member.Name).Running() && time.Until(m.Expires) < c.age+season {
				return false
			}
		}
		return err == nil
	})
}

// awaitNoProblem follows the advice for two problems: a step of the clock skips runs, and a backup lacks the
// configuration of a node that is off. All others must end by themselves.
func (c *oldCluster) awaitNoProblem() {
	c.T.Helper()
	advised := []core.ProblemCode{core.ProblemTaskMissed, core.ProblemBackupFails}
	err := waittest.Poll(c.Ctx, harness.Patience/2, "the status has no problem", func() error {
		status, err := c.Nodes[c.At].API.Status(c.Ctx)
		for _, p := range status.Risks {
			if _, advice, has := strings.Cut(p.Hint, "instar "); has && slices.Contains(advised, p.Code) {
				out, _ := c.Nodes[c.At].CLI(c.Ctx, strings.Fields(advice)...) // if it fails, the problem stays
				c.T.Logf("%s\n$ instar %s\n%s", p.Message, advice, out)
			}
			err = errors.Join(err, fmt.Errorf("%s: %s (%s)", p.Code, p.Message, p.Hint))
		}
		_ = retry.Pause(c.Ctx, 300*time.Millisecond) // each attempt asks other nodes
		return err
	})
	if err != nil {
		c.T.Error(err)
	}
}

// turnOffForFiveMonths takes the node of the copy away until its certificate has expired.
func (c *oldCluster) turnOffForFiveMonths() {
	home, holder := c.AwaitCopies()
	c.At = home
	c.Vanish(holder)
	c.AwaitVolume("another node has the copy", func(v *core.VolumeView) bool {
		return len(v.Copies) == 1 && v.Copies[0].Node != c.Names[holder]
	})
	c.passSeasons(2)

	n := c.Nodes[holder]
	c.check(n.StartAgain(c.Ctx))
	c.At = holder
	c.Says("`instard cluster renew", "status")
	status, _ := n.CLI(c.Ctx, "status") // it fails without a leader
	advice := regexp.MustCompile("instard cluster renew[^`]*").FindString(status)
	c.check(n.Stop(c.Ctx))
	command := c.clocks.Wrap(holder+1, strings.Fields(n.Binary("")+"/"+advice))
	harness.Execute(c.T, command[0], command[1:]...)
	c.check(n.Start(c.Ctx))
	c.awaitNoProblem()
}

// revertAfterASeason gives the machine of the volume its disk of the previous season.
func (c *oldCluster) revertAfterASeason() {
	home, holder := c.AwaitCopies()
	c.At = holder
	n := c.Nodes[home]
	c.WhilePaused(home, func() { c.CopyDisk(n.DataDir(), c.path("snapshot")) })
	c.passSeasons(1)
	c.AwaitCopies()

	c.Vanish(home)
	c.CopyDisk(c.path("snapshot"), n.DataDir())
	c.check(n.Start(c.Ctx))
	c.AwaitProblems("the node answers", func(all []core.Risk) bool {
		return !slices.ContainsFunc(all, func(p core.Risk) bool { return p.Code == core.ProblemNodeDown })
	})
	c.FollowAdvice(core.ProblemVolumeReverted, "instar volume failover")
	c.AwaitRows(c.rows)
	c.FollowAdvice(core.ProblemDataSetAside, "instar volume snapshot remove")
	c.awaitNoProblem()
}

// cloneForASeason starts a clone of the volume's machine beside its original, and later while that reboots.
func (c *oldCluster) cloneForASeason() {
	home, holder := c.AwaitCopies()
	c.At = holder
	n := c.Nodes[home]
	dir := filepath.Join(filepath.Dir(n.DataDir()), "clone")

	// All hosts share their process ids, so the clone must not learn those of the original's drivers.
	c.WhilePaused(home, func() { c.CopyDisk(n.DataDir(), dir, "--exclude=/drivers", "--exclude=/freezes") })
	config, err := os.ReadFile(n.DataDir() + ".hcl")
	c.check(err)
	config = bytes.ReplaceAll(config, []byte(c.Hosts.Address(home+1)), []byte(c.Hosts.Address(4)))
	c.check(os.WriteFile(dir+".hcl", config, 0o600))
	c.wantRefused(dir)

	c.passSeasons(1)
	c.Vanish(home)
	c.wantRefused(dir)
	c.check(n.Start(c.Ctx))
	c.AwaitRows(c.rows)
}

// wantRefused starts instard on the spare host, as systemd does. Its exit status must end the restarts.
func (c *oldCluster) wantRefused(dir string) {
	socket, err := net.ListenPacket("unixgram", dir+".notify")
	c.check(err)
	defer func() { c.check(errors.Join(socket.Close(), os.Remove(dir+".notify"), c.Hosts.Vanish(c.Ctx, 4))) }()

	ctx, cancel := context.WithTimeout(c.Ctx, harness.Patience)
	defer cancel()
	words := c.Hosts.Enter(4, c.clocks.Wrap(4, []string{
		"env", "NOTIFY_SOCKET=" + dir + ".notify", c.Nodes[0].Binary("instard"), "-config", dir + ".hcl", "-data-dir", dir,
	}))
	command := exec.CommandContext(ctx, words[0], words[1:]...)
	out, err := command.CombinedOutput()
	if command.ProcessState.ExitCode() != 78 || !bytes.Contains(out, []byte(dir+"/refused-clone")) {
		c.T.Fatalf("the clone: %v\n%s", err, out)
	}
}

// flipBits damages a record of the first day on one node, and the packed history on another. No operator acts.
func (c *oldCluster) flipBits() {
	const frameOfZstd = "\x28\xb5\x2f\xfd"
	marks := []string{firstReason, frameOfZstd}
	for i, mark := range marks {
		c.WhilePaused(i, func() { c.flipEach(filepath.Join(c.Nodes[i].DataDir(), "store/state.db"), []byte(mark)) })
	}

	c.passSeasons(1)
	for i := range marks {
		waittest.Until(c.T, c.Names[i]+" has repaired its store", func() bool {
			return strings.Contains(c.Nodes[i].Log(5000), "was damaged, and is repaired")
		})
	}
}

func (c *oldCluster) flipEach(path string, mark []byte) {
	data, err := os.ReadFile(path)
	c.check(err)
	file, err := os.OpenFile(path, os.O_WRONLY, 0)
	c.check(err)
	for at := bytes.Index(data, mark); at >= 0; at = bytes.Index(data, mark) {
		data[at] ^= 1
		_, err := file.WriteAt(data[at:at+1], int64(at))
		c.check(err)
	}
	c.check(file.Close())
}

// proveFirstDay checks that the log of a node continues the signed one of the first day.
func (c *oldCluster) proveFirstDay(n *node.Node) {
	out, err := n.CLI(c.Ctx, "audit", "verify", "-against", c.path("first-day.instar"))
	c.T.Log(out)
	c.check(err)
}

// restoreOnEmptyMachines follows the manual for a lost site.
func (c *oldCluster) restoreOnEmptyMachines() {
	c.Must("backup", "create")
	c.check(c.Teardown(c.Ctx))
	for _, n := range c.Nodes {
		c.check(os.RemoveAll(n.DataDir()))
		c.check(n.StartAgain(c.Ctx))
	}

	c.At = 0
	c.T.Log(c.Must("backup", "restore", "-all", "-yes", "-repository", c.path("repository"),
		"-password-file", c.path("password")))
	c.AwaitRows(c.rows)
	c.Must("backup", "resume")
	c.Must("backup", "create")
	c.joinOthers()
	c.awaitNoProblem()
	c.proveFirstDay(c.Nodes[2])
}
