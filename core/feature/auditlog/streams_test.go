package auditlog_test

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"

	"golang.org/x/mod/sumdb/note"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/audit"
	"github.com/instarhq/instar/core/coretest"
	"github.com/instarhq/instar/core/feature/auditlog"
	"github.com/instarhq/instar/core/feature/auditlog/receiver"
	"github.com/instarhq/instar/core/state"
	"github.com/instarhq/instar/core/state/loop/looptest"
)

// collector is a receiver that a test can break.
type collector struct {
	mu          sync.Mutex
	answer      func(*receiver.Delivery) error // nil: it takes everything
	records     []receiver.Record
	deliveries  []string
	checkpoints []string
}

// Send implements receiver.Receiver.
func (c *collector) Send(_ context.Context, d *receiver.Delivery) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.answer != nil {
		if err := c.answer(d); err != nil {
			return err
		}
	}
	c.deliveries, c.records = append(c.deliveries, d.Name), append(c.records, d.Records...)
	if d.TreeHead != "" {
		c.checkpoints = append(c.checkpoints, d.TreeHead)
	}
	return nil
}

func (c *collector) answers(answer func(*receiver.Delivery) error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.answer = answer
}

// taken are the sequence numbers in the order in which they came.
func (c *collector) taken() []uint64 {
	c.mu.Lock()
	defer c.mu.Unlock()
	all := make([]uint64, len(c.records))
	for i := range c.records {
		all[i] = c.records[i].Seq
	}
	return all
}

// pass lets time go by, in a bubble where that takes none.
func pass(d time.Duration) { time.Sleep(d) } //nolint:forbidigo // in a bubble, where the clock jumps

// cluster is a log with a stream, and a leader that can change. It runs in a synctest bubble, which has a clock of its
// own.
type cluster struct {
	*testing.T
	store  *coretest.Store
	state  *state.State
	to     collector
	dir    string
	signer note.Signer
	leader *auditlog.Feature // of the node that has led last
}

func newCluster(t *testing.T, stream core.Stream) *cluster {
	t.Helper()
	c := &cluster{T: t, store: coretest.NewStore(), dir: t.TempDir()}
	c.state = state.New(c.store)
	secret, _, err := audit.NewKey("test/n1")
	if err != nil {
		t.Fatal(err)
	}
	c.signer, err = note.NewSigner(secret)
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(t.Context())
	var running sync.WaitGroup
	running.Go(func() { _ = c.state.Run(ctx) })
	t.Cleanup(func() { cancel(); running.Wait() })
	stream.Format, stream.Name, stream.URL = core.Format, "siem", "https://siem.example"
	receiver.Complete(&stream)
	c.update(func(tx *state.Tx) { state.Streams.Put(tx, stream.Name, stream) })
	return c
}

func (c *cluster) update(fn func(*state.Tx)) {
	c.Helper()
	_, err := c.state.Update(c.Context(), core.Meta{Principal: "test", Verb: "test.put"},
		func(tx *state.Tx) error { fn(tx); return nil })
	if err != nil {
		c.Fatal(err)
	}
}

// write adds records to the log.
func (c *cluster) write(count int) {
	c.Helper()
	for i := range count {
		c.update(func(tx *state.Tx) {
			state.Services.Put(tx, "shop", core.Service{Format: 1, Name: "shop", Count: i, Revisions: int(tx.Seq())})
		})
	}
}

// lead has a node lead for so long.
func (c *cluster) lead(node string, d time.Duration, meanwhile func()) {
	c.Helper()
	ctx, cancel := context.WithCancel(c.Context())
	done := make(chan struct{})
	c.leader = auditlog.New(auditlog.Config{
		State: c.state, Store: c.store, Signer: c.signer, Node: node, Dir: filepath.Join(c.dir, node),
		Open: func(core.Stream, receiver.Credentials) (receiver.Receiver, error) { return &c.to, nil },
		Now:  time.Now, Logger: hclog.NewNullLogger(),
	})
	loops := c.leader.Loops()
	go func() {
		defer close(done)
		looptest.Run(ctx, c, c.state, loops...)
	}()
	if meanwhile != nil {
		meanwhile()
	}
	pass(d)
	cancel()
	<-done
}

func (c *cluster) status() core.StreamStatus {
	status, _ := state.StreamStates.Get(c.state.View(), "siem")
	return status
}

// complete fails the test unless everything up to a record came in order, from the beginning on and after each
// repetition.
func (c *cluster) complete(upTo uint64) {
	c.Helper()
	next := uint64(1)
	for _, seq := range c.to.taken() {
		if seq > next {
			c.Fatalf("record %d comes where %d should: %v", seq, next, c.to.taken())
		}
		next = max(next, seq+1)
	}
	if next <= upTo {
		c.Fatalf("records from %d to %d are missing", next, upTo)
	}
}

func TestEverythingArrivesInOrder(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, core.Stream{})
		c.write(2500)
		c.lead("n1", 10*time.Second, func() { c.write(30) })
		first := c.state.View().Seq()
		c.complete(first)
		c.lead("n2", time.Minute, func() { c.write(5) }) // nothing was noted of n1's last seconds: sent again
		c.complete(first + 5)
		status := c.status()
		if status.Seq < first+5 || status.Failing != nil || status.Sent.IsZero() {
			t.Errorf("status %+v", status)
		}
		count := len(c.to.taken())
		c.lead("n3", time.Minute, func() { c.write(1) })
		if again := len(c.to.taken()) - count; again > 5 {
			t.Errorf("n3 has sent %d records for one that is new", again)
		}
	})
}

// The records of a stream itself cause neither a transfer nor more records.
func TestStreamsDoNotFollowThemselves(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, core.Stream{})
		other := core.Stream{Format: 1, Name: "other", URL: "https://other.example"}
		receiver.Complete(&other)
		c.update(func(tx *state.Tx) { state.Streams.Put(tx, "other", other) })
		c.lead("n1", 0, func() {
			c.write(3)
			pass(24 * time.Hour)
			seq := c.state.View().Seq()
			if seq > 9 {
				t.Errorf("a day without any change has brought the log to record %d", seq)
			}
			if f := c.leader.Progress.Streams()["siem"]; f.Seq != seq || !f.Oldest.IsZero() {
				t.Errorf("figures %+v with %d records", f, seq)
			}
		})
	})
}

func TestReceiverThatFails(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, core.Stream{})
		attempts := 0
		c.to.answers(func(*receiver.Delivery) error {
			attempts++
			return core.Errorf(core.CodeUnavailable, "siem.example:443 does not answer")
		})
		c.lead("n1", time.Hour, func() {
			c.write(10) // writes do not wait for the receiver
			pass(10 * time.Minute)
			f := c.leader.Progress.Streams()["siem"]
			if f.Oldest.IsZero() || f.Failures == 0 || f.Seq != 0 {
				t.Errorf("figures %+v", f)
			}
			if failing := c.status().Failing; failing == nil || failing.Error != "siem.example:443 does not answer" {
				t.Errorf("failing %+v", failing)
			}
			seq := c.state.View().Seq()
			pass(time.Hour)
			if now := c.state.View().Seq(); now != seq {
				t.Errorf("the same failure is written down %d times", now-seq+1)
			}
			if attempts > 90 {
				t.Errorf("%d attempts in 70 minutes", attempts)
			}
			c.to.answers(nil)
		})
		c.complete(11)
		if status := c.status(); status.Failing != nil {
			t.Errorf("the stream works, and the status has %+v", status.Failing)
		}
	})
}

// A receiver that refuses large requests gets smaller ones, and in the end a record without its values.
func TestReceiverThatTakesLittle(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, core.Stream{})
		c.to.answers(func(d *receiver.Delivery) error {
			if len(d.Records) > 3 || len(d.Records) == 1 && d.Records[0].Seq == 5 && !d.Records[0].Shortened {
				return core.Errorf(core.CodeTooLarge, "siem.example answers 413")
			}
			for _, r := range d.Records {
				if r.Seq == 5 && !r.Shortened {
					return core.Errorf(core.CodeTooLarge, "siem.example answers 413")
				}
			}
			return nil
		})
		c.write(40)
		c.lead("n1", time.Minute, nil)
		c.complete(41)
		for _, r := range c.to.records {
			if r.Shortened != (r.Seq == 5) {
				t.Errorf("record %d: shortened %v", r.Seq, r.Shortened)
			}
		}
	})
}

// A voter that lacks the credential files sends nothing, and reports what is missing.
func TestLeaderWithoutCredentials(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, core.Stream{})
		give := func(node string) {
			dir := filepath.Join(c.dir, node, "siem")
			if err := os.MkdirAll(dir, 0o700); err != nil {
				t.Fatal(err)
			}
			if err := os.WriteFile(filepath.Join(dir, "token"), []byte("t"), 0o600); err != nil {
				t.Fatal(err)
			}
		}
		give("n1")
		c.lead("n1", time.Minute, func() { c.write(3) })
		sent := len(c.to.taken())
		c.lead("n2", time.Hour, func() {
			c.write(3)
			pass(time.Minute)
			if failing := c.status().Failing; failing == nil || !strings.Contains(failing.Error, "node n2 has no") {
				t.Errorf("failing %+v", failing)
			}
			if now := len(c.to.taken()); now != sent {
				t.Errorf("%d records were sent without the token", now-sent)
			}
			give("n2")
		})
		c.complete(c.status().Seq)
		if c.status().Failing != nil || c.status().Seq < 8 {
			t.Errorf("%+v", c.status())
		}
	})
}

func TestCheckpoints(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, core.Stream{Content: core.StreamCheckpoints, Every: core.Duration(time.Hour), Records: 100})
		c.lead("n1", 24*time.Hour, func() {
			c.write(10)
			pass(3 * time.Hour)
			c.write(250)
		})
		// One immediately, those for 100 records each, and the rest an hour later; none for a day without changes.
		if n := len(c.to.checkpoints); n < 4 || n > 6 {
			t.Fatalf("%d checkpoints: %v", n, c.to.deliveries)
		}
		published := audit.NewPublished()
		for i, text := range c.to.checkpoints {
			if err := published.Add(fmt.Sprint(i), strings.NewReader(text), audit.Trust{}); err != nil {
				t.Fatal(err)
			}
		}
		var out strings.Builder
		if _, err := audit.Export(t.Context(), &out, c.store); err != nil {
			t.Fatal(err)
		}
		report, err := audit.VerifyExport(strings.NewReader(out.String()), audit.Trust{Published: published, Live: true})
		if err != nil || report.Published.Checkpoints != len(c.to.checkpoints) {
			t.Errorf("%+v, %v", report.Published, err)
		}
	})
}

// After a restore nothing is sent until the recovery is approved.
func TestRestoredCopyIsSilent(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, core.Stream{})
		recovery := core.Recovery{Format: 1, Since: time.Now()}
		c.update(func(tx *state.Tx) { state.Recoveries.Put(tx, core.RecoveryObject, recovery) })
		c.lead("n1", time.Minute, func() {
			c.write(3)
			pass(time.Hour)
			if taken := c.to.taken(); len(taken) > 0 {
				t.Errorf("sent %v", taken)
			}
			recovery.Approved = time.Now()
			c.update(func(tx *state.Tx) { state.Recoveries.Put(tx, core.RecoveryObject, recovery) })
		})
		c.complete(6)
		if !slices.Contains(c.to.taken(), 6) {
			t.Error("nothing was sent after the approval")
		}
	})
}
