package volumes

import (
	"bytes"
	"crypto/rand"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/e2e/lib/harness"
	"github.com/instarhq/instar/e2e/soak"
	"github.com/instarhq/instar/sdk/kit/retry"
	"github.com/instarhq/instar/sdk/kit/waittest"
)

// pastFence is longer than a guard waits. An instance that still runs after it has had its time renewed.
const pastFence = core.FenceAfter + 2*core.FenceMargin

// troubled is a database with automatic failover on a follower, under writes.
type troubled struct {
	*harness.Clerks
	home, holder, leader int
	process              int // of the database
}

func newTroubled(r *harness.Replicated) *troubled {
	r.Deploy(harness.AutomaticFailover)
	placeVolume(r, false)
	s := &troubled{Clerks: r.StartClerks()}
	s.home, s.holder = r.AwaitCopies()
	s.process = r.Process(s.home)

	var err error
	s.leader, err = r.Leader(r.Ctx)
	harness.FailOn(r.T, err)
	return s
}

// requireUntouched lets the time of a fence pass. Then the same process must serve, with all its rows.
func (s *troubled) requireUntouched() {
	s.T.Helper()
	harness.FailOn(s.T, retry.Pause(s.Ctx, pastFence))
	if s.Process(s.home) != s.process {
		s.T.Fatal("the database was killed")
	}
	s.At = s.home
	s.Judge(time.Now())
}

// awaitCause waits until the first problem of the status has a code, and a text in its message.
func awaitCause(r *harness.Replicated, code core.ProblemCode, text string) {
	r.T.Helper()
	harness.FailOn(r.T, waittest.Poll(r.Ctx, harness.Patience, "the first problem is "+string(code), func() error {
		page, err := r.Nodes[r.At].API.Problems(r.Ctx, "")
		if err != nil {
			return err
		}

		problems := page.Items
		for _, p := range problems {
			if p.CausedBy != (core.ProblemRef{}) {
				continue // the client prints it below its cause
			}
			if p.Code == code && strings.Contains(p.Message, text) {
				return nil
			}
			break
		}
		_ = retry.Pause(r.Ctx, 500*time.Millisecond) // each attempt asks other nodes
		return fmt.Errorf("the problems are %+v", problems)
	}))
}

// restartAfterDiskFault does what systemd does with an instard that exits because its store has stopped.
func restartAfterDiskFault(r *harness.Replicated, i int) {
	waittest.Until(r.T, "instard has exited", func() bool { return !r.Nodes[i].Running() })
	harness.FailOn(r.T, r.Nodes[i].StartAgain(r.Ctx))
}

// The fault of the leader kills nothing on another node.
func TestBrokenLeaderKillsNoOtherDatabase(t *testing.T) {
	soak.Only(t)
	t.Parallel()
	harness.SideBySide(t, map[string]func(*harness.Replicated){
		"its disk hangs": func(r *harness.Replicated) {
			s := newTroubled(r)
			disk := harness.DataDisk(r.T, r.Nodes[s.leader])
			disk.Freeze()
			s.requireUntouched()
			disk.Thaw()
			restartAfterDiskFault(r, s.leader)
		},
		"its large packets are dropped": func(r *harness.Replicated) {
			s := newTroubled(r)
			harness.FailOn(r.T, r.Hosts.DropLarge(r.Ctx, s.leader+1, 600))
			_, _ = r.Nodes[s.leader].CLI(r.Ctx, "apply", "-yes", "-timeout", "5s",
				r.File(r.Ledger("other", 8081, "", ""))) // a large record, which may never be committed
			s.requireUntouched()
		},
	}, harness.MountDataDirs)
}

func TestVolumeLeavesAFlappingNode(t *testing.T) {
	soak.Only(t)
	t.Parallel()
	harness.SideBySide(t, map[string]func(*harness.Replicated){"flaps": leavesAFlappingNode, "restarts": staysAtRestarts})
}

func leavesAFlappingNode(r *harness.Replicated) {
	s := newTroubled(r)
	r.At = s.leader
	began := time.Now()
	hasLeft := func() bool {
		return r.AwaitVolume("it exists", anyVolume).Volume.Node != r.Names[s.home]
	}
	for round := 0; !hasLeft(); round++ {
		if round == 6 {
			r.T.Fatal("the volume stays on the node that flaps")
		}
		harness.FailOn(r.T, r.Hosts.Isolate(r.Ctx, s.home+1))
		harness.FailOn(r.T, retry.Pause(r.Ctx, 16*time.Second))
		harness.FailOn(r.T, r.Hosts.Heal(r.Ctx))
		harness.FailOn(r.T, retry.Pause(r.Ctx, 6*time.Second))
	}

	move := r.AwaitMoveFrom(s.home)
	awaitCause(r, core.ProblemNodeDown, "again and again")
	lost := s.Judge(move.Failover.Taken)
	r.T.Logf("it has left after %s; %d writes are lost", move.Ended.Sub(began), len(lost))
	awaitAbandoned(r, s.home, move, lost)
}

func staysAtRestarts(r *harness.Replicated) {
	s := newTroubled(r)
	r.At = s.leader
	for range 3 {
		harness.FailOn(r.T, r.Nodes[s.home].Stop(r.Ctx))
		harness.FailOn(r.T, retry.Pause(r.Ctx, 11*time.Second))
		harness.FailOn(r.T, r.Nodes[s.home].StartAgain(r.Ctx))
		r.AwaitCopies()
	}
	s.requireUntouched()
}

// One broken link loses nothing and moves no volume, and the status names it.
func TestBrokenLinkLosesNothing(t *testing.T) {
	soak.Only(t)
	t.Parallel()
	harness.SideBySide(t, map[string]func(*harness.Replicated){
		"to the leader": outlastsLink("is broken", func(s *troubled) error {
			return s.Hosts.Part(s.Ctx, s.home+1, s.leader+1)
		}),
		"from the leader only": outlastsLink("is broken", func(s *troubled) error {
			return s.Hosts.Cut(s.Ctx, s.leader+1, s.home+1)
		}),
		"with a small MTU": outlastsLink("drops large packets", func(s *troubled) error {
			return s.Hosts.DropLarge(s.Ctx, s.home+1, 1000)
		}),
		"to the copy": movesTheCopy,
		"with loss":   blamesNoFirewall,
	})
}

// A link begins to drop large packets in the middle of a round. The kernel alone would repeat them for a quarter of an
// hour, because the small packets of both ends still arrive.
func TestRoundOutlastsASmallMTU(t *testing.T) {
	soak.Only(t)
	t.Parallel()
	harness.SideBySide(t, map[string]func(*harness.Replicated){"by rsync": func(r *harness.Replicated) {
		s := newTroubled(r)
		r.At = s.leader
		const size = 16 << 20
		harness.FailOn(r.T, r.Hosts.DropLargeAfter(r.Ctx, s.home+1, 1000, size/4))

		large := make([]byte, size)
		rand.Read(large)
		dir := r.Volumes(s.home, fmt.Sprintf("db/data/%d", r.AwaitVolume("it exists", anyVolume).Volume.Number))
		harness.FailOn(r.T, os.WriteFile(filepath.Join(dir, "large"), large, 0o600))
		awaitCause(r, core.ProblemLink, "")

		_, holder := r.AwaitCopies()
		copied, err := os.ReadFile(filepath.Join(wholeCopy(r, holder), "large"))
		if err != nil || !bytes.Equal(copied, large) {
			r.T.Errorf("the copy has %d bytes that differ from the volume: %v", len(copied), err)
		}
	}})
}

func anyVolume(*core.VolumeView) bool { return true }

func outlastsLink(cause string, fault func(*troubled) error) func(*harness.Replicated) {
	return func(r *harness.Replicated) {
		s := newTroubled(r)
		r.At = s.leader
		harness.FailOn(r.T, fault(s))
		awaitCause(r, core.ProblemLink, cause)
		r.AwaitCopies()
		s.requireUntouched()

		harness.FailOn(r.T, r.Hosts.Heal(r.Ctx))
		waittest.For(r.T, "no problem of a node is left", func() error {
			page, err := r.Nodes[r.At].API.Problems(r.Ctx, "")
			if slices.ContainsFunc(page.Items, func(p core.Risk) bool { return p.Node != "" }) {
				_ = retry.Pause(r.Ctx, time.Second) // each attempt asks other nodes
				return fmt.Errorf("the problems are %+v", page.Items)
			}
			return err
		})
	}
}

func movesTheCopy(r *harness.Replicated) {
	s := newTroubled(r)
	third := 3 - s.home - s.holder
	r.At = third
	harness.FailOn(r.T, r.Hosts.Part(r.Ctx, s.home+1, s.holder+1))
	r.AwaitVolume("the third node has the copy", func(v *core.VolumeView) bool {
		return len(v.Copies) == 1 && v.Copies[0].Node == r.Names[third] && v.Copies[0].State == core.ReplicaCurrent
	})
	awaitCause(r, core.ProblemLink, "is broken")
	s.requireUntouched()
}

func blamesNoFirewall(r *harness.Replicated) {
	s := newTroubled(r)
	r.At = s.leader
	harness.FailOn(r.T, r.Hosts.DropShare(r.Ctx, s.home+1, 30))
	for end := time.Now().Add(time.Minute); time.Now().Before(end); {
		if status, _ := r.Nodes[r.At].CLI(r.Ctx, "status"); strings.Contains(status, "firewall") {
			r.T.Fatal(status)
		}
		harness.FailOn(r.T, retry.Pause(r.Ctx, time.Second))
	}

	// So much loss may cause a failover. It must never cause two writers.
	harness.FailOn(r.T, r.Hosts.Heal(r.Ctx))
	r.AwaitCopies()
	r.T.Logf("%d writes are lost", len(s.Judge(time.Time{})))
}

// While a failover runs, the other nodes send no writes to the instance that will lose them.
func TestFailoverHoldsRequests(t *testing.T) {
	soak.Only(t)
	t.Parallel()
	harness.SideBySide(t, map[string]func(*harness.Replicated){"instard hangs": func(r *harness.Replicated) {
		s := newTroubled(r)
		r.At = s.leader
		harness.FailOn(r.T, r.Nodes[s.home].Pause())
		r.T.Cleanup(func() { _ = r.Nodes[s.home].Continue() })
		r.AwaitVolume("the failover has begun", func(v *core.VolumeView) bool { return v.Move.State == core.VolumeFencing })

		// This request waits for the next instance. Without the hold, the old one would answer it, or nothing.
		harness.FailOn(r.T, retry.Pause(r.Ctx, 10*time.Second))
		held := time.Now()
		(&harness.Writers{URL: "http://" + r.Addresses()[s.leader], Dial: r.Dial}).Read(r.T)
		answered := time.Now()
		move := r.AwaitMoveFrom(s.home)
		if answered.Before(move.Ended) {
			r.T.Errorf("a request was answered at %s, before the switch at %s", answered, move.Ended)
		}

		for _, w := range s.Judge(move.Failover.Taken) {
			if w.Sent.After(held) && !strings.HasPrefix(w.Line, r.Addresses()[s.home]) {
				r.T.Fatalf("another node has sent %+v to the old instance", w)
			}
		}
	}})
}
