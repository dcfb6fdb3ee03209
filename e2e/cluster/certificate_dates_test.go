package cluster

import (
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/instarhq/instar/e2e/lib/clock"
	"github.com/instarhq/instar/e2e/lib/harness"
	"github.com/instarhq/instar/e2e/lib/node"
	"github.com/instarhq/instar/e2e/soak"
)

// datedTrio is a cluster whose instards have settable clocks.
type datedTrio struct {
	*harness.Trio
	clocks *clock.Clocks
}

func newDatedTrio(t *testing.T, bin string, offset time.Duration) datedTrio {
	t.Helper()
	clocks := clock.New(t.TempDir())
	for i := range 3 {
		harness.FailOn(t, clocks.Set(i+1, offset))
	}
	return datedTrio{harness.EmptyTrio(t, bin, func(o *node.ClusterOptions) {
		onHost := o.Wrap
		o.Wrap = func(i int, command []string) []string { return onHost(i, clocks.Wrap(i, command)) }
	}), clocks}
}

// reboot ends all instards, sets their clocks, and starts the first ones again.
func (tr datedTrio) reboot(t *testing.T, offset time.Duration, count int) {
	t.Helper()
	for i, n := range tr.Nodes {
		if n.Running() {
			harness.FailOn(t, n.Kill())
		}
		harness.FailOn(t, tr.clocks.Set(i+1, offset))
	}
	for _, n := range tr.Nodes[:count] {
		harness.FailOn(t, n.StartAgain(tr.Ctx))
	}
}

func (tr datedTrio) awaitStatus(t *testing.T, at int, text string) (out string) {
	t.Helper()
	tr.Await(t, "the status of "+tr.Names[at]+" to say: "+text, func() bool {
		out, _ = tr.Nodes[at].CLI(tr.Ctx, "status")
		return strings.Contains(out, text)
	})
	if strings.Contains(out, "cluster recover") {
		t.Errorf("no voter is lost:\n%s", out)
	}
	return out
}

// renewAsAdvised types the command of a node's own status.
func (tr datedTrio) renewAsAdvised(t *testing.T, at int, status string) {
	t.Helper()
	t.Log(status)
	advice := regexp.MustCompile("`instard (cluster renew [^`]*)`").FindStringSubmatch(status)
	if advice == nil || strings.Contains(status, "certificate of "+tr.Names[(at+1)%3]) {
		t.Fatal("the status must name only the node's own certificate, and the command")
	}

	n := tr.Nodes[at]
	harness.FailOn(t, n.Kill())
	command := tr.clocks.Wrap(at+1, append([]string{n.Binary("instard")}, strings.Fields(advice[1])...))
	harness.Execute(t, command[0], command[1:]...)
	harness.FailOn(t, n.StartAgain(tr.Ctx))
}

// awaitRenewed waits until the first nodes have a leader, and certificates that last for another 80 days.
func (tr datedTrio) awaitRenewed(t *testing.T, offset time.Duration, count int) {
	t.Helper()
	for i, n := range tr.Nodes[:count] {
		tr.Await(t, "a leader and a new certificate on "+tr.Names[i], func() bool {
			status, err := n.API.ClusterStatus(tr.Ctx)
			if err != nil || status.Leader == "" {
				return false
			}
			return status.Members[i].Expires.After(time.Now().Add(offset).AddDate(0, 0, 80))
		})
	}
}

func TestDatesOfCertificates(t *testing.T) {
	soak.Only(t)
	t.Parallel()
	if !clock.Supported() {
		t.Skip("the wall clock of a process can be set on linux with amd64 only")
	}
	const day = 24 * time.Hour
	bin := filepath.Join(t.TempDir(), "bin")
	harness.FailOn(t, clock.Build(t.Context(), harness.Built.Repository, node.Variant{Bin: harness.Built.Bin, Out: bin}))

	t.Run("a voter was off for five months", func(t *testing.T) {
		tr := newDatedTrio(t, bin, 0)
		tr.reboot(t, 77*day, 2)
		tr.awaitRenewed(t, 77*day, 2)
		tr.awaitStatus(t, 0, "start instard there before that day")
		tr.reboot(t, 150*day, 2)
		tr.awaitRenewed(t, 150*day, 2)
		tr.awaitStatus(t, 0, "the certificate of n3 has expired")

		harness.FailOn(t, tr.Nodes[2].StartAgain(tr.Ctx))
		tr.renewAsAdvised(t, 2, tr.awaitStatus(t, 2, "the certificate of n3 has expired"))
		tr.awaitRenewed(t, 150*day, 3)
	})

	t.Run("the clocks were 8 hours ahead", func(t *testing.T) {
		tr := newDatedTrio(t, bin, 8*time.Hour)
		tr.reboot(t, 0, 3)
		tr.awaitRenewed(t, 0, 3)
		tr.servesEverywhere(t)
	})

	t.Run("the clocks were a year ahead", func(t *testing.T) {
		tr := newDatedTrio(t, bin, 365*day)
		tr.reboot(t, 0, 3)
		for i, name := range tr.Names[:3] {
			text := "the certificate of " + name + " is not valid before"
			tr.awaitStatus(t, 0, text) // n1 also names the next node
			tr.renewAsAdvised(t, i, tr.awaitStatus(t, i, text))
		}
		tr.awaitRenewed(t, 0, 3)
		tr.servesEverywhere(t)
	})
}

// servesEverywhere checks that each node reaches a single instance, which needs the certificates of the relays.
func (tr datedTrio) servesEverywhere(t *testing.T) {
	t.Helper()
	harness.FailOn(t, tr.AwaitReady(tr.Ctx))
	tr.Apply(t, 0, "hello", 1)
	for i := range tr.Nodes {
		tr.Await(t, "an answer through "+tr.Names[i], func() bool { return tr.Served(i) })
	}
}
