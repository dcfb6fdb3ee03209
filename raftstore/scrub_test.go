package raftstore

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/audit"
	"github.com/instarhq/instar/raftstore/fsm"
	"github.com/instarhq/instar/sdk/kit/waittest"
)

func failOn(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// likeOld makes a small store behave like an old one: its start checks few records, and Raft's log lacks the others.
func likeOld(c *Config) {
	c.FSM, c.tune = fsm.Options{Window: 16, VerifyBytes: 1, OpenDamaged: true}, smallLogs
	c.watchEvery = 20 * time.Millisecond
}

func openLikeOld(t *testing.T) *Store {
	t.Helper()
	config := Config{Dir: t.TempDir()}
	likeOld(&config)
	return openStore(t, config)
}

// writeHistory writes "current value" in record 1, "former value" in record 2, and then further records.
func writeHistory(t *testing.T, s *Store, further int) {
	t.Helper()
	var requests atomic.Int64
	set := func(id, value string) {
		op := core.Op{Kind: core.KindService, ID: id, Value: []byte(value), IfSeq: core.AnySeq}
		meta := core.Meta{Principal: "p", Verb: "v", RequestID: fmt.Sprint("history-", requests.Add(1))}
		if _, err := proposeUntilDecided(t.Context(), s, core.Txn{Meta: meta, Ops: []core.Op{op}}); err != nil {
			t.Error(err)
		}
	}
	set("lasting", "current value")
	set("busy", "former value")
	for i := range 40 {
		var group sync.WaitGroup
		for range further / 40 {
			group.Go(func() { set("busy", fmt.Sprint(i)) })
		}
		group.Wait()
	}
	failOn(t, s.machine.Flush())
}

// rotOpen is rot for a store that runs. Free pages have the text, too, and a snapshot of Raft may reuse one of them
// before the bit is flipped. So it first takes the snapshot that is due.
func rotOpen(t *testing.T, s *Store, text string) {
	t.Helper()
	if err := s.raft.Snapshot().Error(); !errors.Is(err, raft.ErrNothingNewToSnapshot) {
		failOn(t, err)
	}
	rot(t, s.config.Dir, text)
}

// rot flips a bit wherever the state file has a text. Nothing may write to the file meanwhile.
func rot(t *testing.T, dir, text string) {
	t.Helper()
	path := filepath.Join(dir, stateFile)
	data, err := os.ReadFile(path)
	failOn(t, err)
	if !bytes.Contains(data, []byte(text)) {
		t.Fatalf("%q is not in %s", text, path)
	}
	for at := bytes.Index(data, []byte(text)); at >= 0; at = bytes.Index(data, []byte(text)) {
		data[at] ^= 1
		patch(t, path, at, data[at])
	}
}

func wantCorrupt(t *testing.T, err error, part string) {
	t.Helper()
	if core.CodeOf(err) != core.CodeCorrupt || !strings.Contains(err.Error(), part) {
		t.Fatalf("got %v, want damage with %q", err, part)
	}
}

func restoreAccepting(t *testing.T, s *Store, snapshot []byte) error {
	_, err := s.RestoreWith(t.Context(), bytes.NewReader(snapshot), operator, RestoreOptions{
		AcceptDamage: true, IsEmpty: func() bool { return true },
		Besides: func(Lister) ([]core.Op, error) { return nil, nil },
	})
	return err
}

func TestScrubRepairsFromAPeerThatReturns(t *testing.T) {
	c := newNodes(t, 2, likeOld)
	writeHistory(t, c.leader().Store, 40)
	c.agree()
	first, second := c.names[0], c.names[1]
	c.stop(first)
	c.stop(second)
	rot(t, c.dirs[first], "former value")
	rot(t, c.dirs[second], "current value")

	a := c.start(first, false)
	waittest.Until(t, "the damage is found", func() bool { return strings.Contains(a.Damage().Text, "record 2 ") })
	b := c.start(second, false)
	waittest.Until(t, "each has repaired the other", func() bool { return a.Damage().Text+b.Damage().Text == "" })
	c.agree()

	// A snapshot does not wait for the next check.
	rotOpen(t, a.Store, "former value")
	snapshot, info := takeSnapshot(t, a.Store)
	if err := CheckSnapshot(t.Context(), t.TempDir(), bytes.NewReader(snapshot), false); err != nil {
		t.Fatalf("%v; the snapshot says %+v", err, info.Damage)
	}
}

func TestScrubIsDueEachDay(t *testing.T) {
	s := openLikeOld(t)
	failOn(t, s.Close()) // ends the goroutine that owns the field
	for age, want := range map[time.Duration]bool{time.Hour: false, 25 * time.Hour: true, -25 * time.Hour: true} {
		s.scrubber.checked = time.Now().Add(-age).Round(0)
		if s.isScrubDue() != want {
			t.Errorf("%s after a check: want %v", age, want)
		}
	}
}

func TestDamagedSnapshots(t *testing.T) {
	s := openLikeOld(t)
	writeHistory(t, s, 40)
	good, _ := takeSnapshot(t, s)
	rotOpen(t, s, "former value")
	bad, info := takeSnapshot(t, s)
	if !strings.Contains(info.Damage.Text, "record 2 ") || info.Damage.Severe || s.Damage() != info.Damage {
		t.Fatalf("the snapshot says %+v, and the store %+v", info.Damage, s.Damage())
	}

	c := newSteadyNodes(t, 2, likeOld)
	_, err := c.leader().Restore(t.Context(), bytes.NewReader(bad), operator)
	wantCorrupt(t, err, "record 2 ")
	failOn(t, restoreAccepting(t, c.leader().Store, bad))
	c.agree()
	for _, n := range c.running {
		_, err := audit.Export(t.Context(), &bytes.Buffer{}, n)
		wantCorrupt(t, err, "hole at record 2")
		later, _ := takeSnapshot(t, n.Store)
		failOn(t, CheckSnapshot(t.Context(), t.TempDir(), bytes.NewReader(later), false))
	}

	rotOpen(t, s, "current value")
	worse, _ := takeSnapshot(t, s)
	wantCorrupt(t, restoreAccepting(t, openLikeOld(t), worse), "service/lasting")
	wantCorrupt(t, s.AcceptDamage(t.Context()), "service/lasting")

	failOn(t, s.Close())
	result, err := RepairStopped(t.Context(), s.config.Dir, bytes.NewReader(good))
	if err != nil || !result.Found.Severe || result.Left.Text != "" {
		t.Fatalf("the repair: %+v, %v", result, err)
	}
}

func TestDamagedHistoryPreventsNoRecoveryAndNoJoin(t *testing.T) {
	c := newNodes(t, 1, likeOld)
	writeHistory(t, c.leader().Store, 40)
	first := c.names[0]
	c.stop(first)
	rot(t, c.dirs[first], "former value")
	_, err := Recover(t.Context(), RecoverConfig{Dir: c.dirs[first], Node: first, Meta: operator})
	failOn(t, err)

	c.start(first, false)
	joiner := c.start("new", false)
	failOn(t, c.leader().AddNonvoter(t.Context(), "new", string(joiner.transport.LocalAddr())))
	waittest.Until(t, "the new node has the state, and knows its damage", func() bool {
		return joiner.Seq() == c.leader().Seq() && strings.Contains(joiner.Damage().Text, "record 2 ")
	})
}

func TestPackingWaitsForAllMembers(t *testing.T) {
	s := openLikeOld(t)
	writeHistory(t, s, 1080)
	var before, after bytes.Buffer
	_, err := audit.Export(t.Context(), &before, s)
	failOn(t, err)

	errOld, mixed := errors.New("a member is older"), openLikeOld(t)
	mixed.PackIf(func() error { return errOld })
	isPacked := func() bool {
		snapshot, _ := takeSnapshot(t, s)
		return errors.Is(restoreAccepting(t, mixed, snapshot), errOld)
	}

	var asked atomic.Int32
	s.PackIf(func() error {
		asked.Add(1)
		return errOld
	})
	waittest.Until(t, "the store has wanted to pack", func() bool { return asked.Load() > 1 })
	if isPacked() || !errors.Is(s.AcceptDamage(t.Context()), errOld) {
		t.Fatal("the store does not wait for the older member")
	}

	s.PackIf(func() error { return nil })
	waittest.Until(t, "the store is packed", isPacked)
	_, err = audit.Export(t.Context(), &after, s)
	if err != nil || !bytes.Equal(before.Bytes(), after.Bytes()) {
		t.Fatalf("the export has changed: %v", err)
	}
}

// A page of the leader turns to zeros while it runs.
func TestLeaderWithABrokenPageGivesWay(t *testing.T) {
	t.Parallel()
	c := newNodes(t, 3, comparesOften)
	broken := c.leader()
	writeHistory(t, broken.Store, 200)
	c.agree()

	path := filepath.Join(broken.config.Dir, stateFile)
	data, err := os.ReadFile(path)
	failOn(t, err)
	file, err := os.OpenFile(path, os.O_WRONLY, 0)
	failOn(t, err)
	for page, size := 0, os.Getpagesize(); page < len(data); page += size {
		if bytes.Contains(data[page:page+size], []byte("former value")) {
			_, err := file.WriteAt(make([]byte, size), int64(page))
			failOn(t, err)
		}
	}
	failOn(t, file.Close())

	if _, err := broken.Record(t.Context(), 2); core.CodeOf(err) != core.CodeCorrupt {
		t.Errorf("a read of that page: %v", err)
	}
	c.write(c.leader(broken.Node()), "a whole node leads")
}
