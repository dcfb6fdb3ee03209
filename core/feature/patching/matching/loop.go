// Package matching is the leader's loop over vulnerabilities. It downloads advisories from their URLs, compares them
// with the bills of materials of all artifacts, and writes changed results. It does not scan artifacts.
package matching

import (
	"context"
	"maps"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/platform/cause"
	"github.com/instarhq/instar/core/state"
	"github.com/instarhq/instar/core/state/loop"
	"github.com/instarhq/instar/sdk/kit/retry"
)

const (
	// rest is the time before each comparison, so that artifacts of one deploy are compared together.
	rest = 2 * time.Second
	// every is how often the state is checked without a change.
	every = time.Minute
	// keepUnused is how long the bill of an unused artifact is kept, because a service may use it again.
	keepUnused = 24 * time.Hour
	// maxBytes limits the bytes of one transaction, and most the objects.
	maxBytes = core.MaxTxnBytes / 4
	most     = 500
)

// Library has the advisories; core/feature/patching/advisories implements it.
type Library interface {
	// Refresh downloads a set of advisories again, and reports whether it has changed.
	Refresh(ctx context.Context, name string) (bool, error)
	// Compare compares bills with sets of advisories. It calls found for each bill, or lost if no node has its document.
	Compare(ctx context.Context, sources map[string]core.Digest, all []core.Bill, found func(*core.Bill, core.Assessment) error, lost func(*core.Bill) error) error
	// Tidy deletes files that no set needs any more.
	Tidy()
}

// Loops returns the loop that compares, and the one that downloads: a slow server must not delay comparisons.
func Loops(library Library) []loop.Loop {
	return []loop.Loop{{
		Name:    "advisories",
		Watches: []core.Kind{core.KindBill, core.KindAdvisories, core.KindCluster},
		Writes:  []core.Kind{core.KindAssessment, core.KindMatching, core.KindBill, core.KindAdvisories},
		Every:   every,
		Delay:   rest,
		Retry:   retry.Backoff{First: rest, Most: 10 * time.Minute},
		Start:   func(term *loop.Term) loop.Reconciler { return &controller{Term: term, Library: library} },
	}, {
		Name:    "downloads",
		Watches: []core.Kind{core.KindAdvisories},
		Writes:  []core.Kind{core.KindAdvisories},
		Every:   every,
		Start: func(term *loop.Term) loop.Reconciler {
			return &downloader{Term: term, library: library, failed: map[string]*attempt{}}
		},
	}}
}

type controller struct {
	*loop.Term
	Library Library
}

// Round compares, if all members can read the results.
func (c *controller) Round(ctx context.Context, _ loop.Due) (time.Duration, error) {
	if !state.HasLevel(c.State.View(), core.LevelApplications) {
		return 0, nil
	}
	return 0, c.compare(ctx)
}

// compare compares all bills that were not compared with the newest advisories yet.
func (c *controller) compare(ctx context.Context) error {
	if err := c.deleteUnused(ctx); err != nil {
		return err
	}
	c.Library.Tidy()
	view := c.State.View()
	sources := sourcesOf(view)
	newest, _ := state.Matchings.Get(view, core.MatchingObject)
	due := dueBills(view, !maps.Equal(sources, newest.Advisories))
	if len(sources) == 0 {
		return c.conclude(ctx, sources, nil)
	}
	w := &writer{controller: c}
	var err error
	if len(due) > 0 {
		began := c.Now()
		err = c.Library.Compare(ctx, sources, due,
			func(bill *core.Bill, a core.Assessment) error { return w.add(ctx, bill, a) }, func(bill *core.Bill) error { return c.markLost(ctx, bill) })
		if flushed := w.flush(ctx); err == nil {
			err = flushed
		}
		c.Log.Debug("compared bills with advisories", "bills", len(due), "changed", w.changed, "took", c.Now().Sub(began).Round(time.Millisecond), "error", err)
	}
	if ctx.Err() != nil {
		return ctx.Err()
	}
	if concluded := c.conclude(ctx, sources, err); err == nil {
		err = concluded
	}
	return err
}

func sourcesOf(r state.Reader) map[string]core.Digest {
	sources := map[string]core.Digest{}
	for name, source := range state.Advisories.All(r) {
		sources[name] = source.Digest
	}
	return sources
}

// dueBills returns the bills that were not compared with the newest advisories.
func dueBills(r state.Reader, all bool) []core.Bill {
	var due []core.Bill
	for id, bill := range state.Bills.All(r) {
		if bill.Document == "" {
			continue
		}
		if a, there := state.Assessments.Get(r, id); all || !there || a.Bill != bill.Document {
			due = append(due, bill)
		}
	}
	return due
}

// conclude stores the advisories with which all bills were compared, or the failure.
func (c *controller) conclude(ctx context.Context, sources map[string]core.Digest, failure error) error {
	now := core.Matching{Format: core.Format, Advisories: sources, At: c.Now().UTC().Round(0)}
	meta := core.Meta{Principal: loop.Principal, Verb: "advisories.compare"}
	_, err := c.State.Update(ctx, meta, func(tx *state.Tx) error {
		before, there := state.Matchings.Get(tx, core.MatchingObject)
		next := now
		if failure != nil {
			next = before
			next.Format, next.Failure = core.Format, cause.Keep(before.Failure, failure.Error())
			tx.Describe("advisories.fail", failure.Error())
		} else if maps.Equal(before.Advisories, now.Advisories) {
			next.At = before.At
		}
		if there && same(&before, &next) || !there && len(sources) == 0 {
			return nil
		}
		state.Matchings.Put(tx, core.MatchingObject, next)
		return nil
	})
	return err
}

// markLost stores that no node has the document of a bill, so that the bill is made again.
func (c *controller) markLost(ctx context.Context, bill *core.Bill) error {
	id := core.BillID(bill.Driver, bill.Digest)
	_, err := c.State.Update(ctx, core.Meta{Principal: loop.Principal, Verb: "bill.lose", Reason: "no node has its document"}, func(tx *state.Tx) error {
		if now, there := state.Bills.Get(tx, id); there && now.Document == bill.Document {
			now.Document, now.Size, now.Packages = "", 0, 0
			now.Failure, now.Again = "the node that had the bill is gone", c.Now().UTC().Round(0)
			state.Bills.Put(tx, id, now)
		}
		return nil
	})
	return err
}

// deleteUnused deletes bills and assessments of artifacts that no service has used for a day. The log keeps them.
func (c *controller) deleteUnused(ctx context.Context) error {
	now := c.Now()
	unused := func(r state.Reader) (ids []string) {
		needed, machines := state.Artifacts(r), state.MachineBills(r)
		for id, bill := range state.Bills.All(r) {
			if _, is := needed[bill.Driver][bill.Digest]; !is && !machines[id] && now.Sub(bill.Made) > keepUnused {
				ids = append(ids, id)
			}
		}
		for id := range state.Assessments.All(r) {
			if _, there := state.Bills.Get(r, id); !there {
				ids = append(ids, id)
			}
		}
		return ids[:min(len(ids), most)]
	}
	if len(unused(c.State.View())) == 0 {
		return nil
	}
	_, err := c.State.Update(ctx, core.Meta{Principal: loop.Principal, Verb: "bill.forget", Reason: "no service needs the artifacts"}, func(tx *state.Tx) error {
		for _, id := range unused(tx) {
			if _, there := state.Bills.Get(tx, id); there {
				state.Bills.Delete(tx, id)
			}
			if _, there := state.Assessments.Get(tx, id); there {
				state.Assessments.Delete(tx, id)
			}
		}
		return nil
	})
	return err
}
