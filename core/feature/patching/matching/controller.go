// Package matching is the leader's loop over vulnerabilities. It downloads advisories from their URLs, compares them
// with the bills of materials of all artifacts, and writes changed results. It does not scan artifacts.
package matching

import (
	"context"
	"maps"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/platform/cause"
	"github.com/instarhq/instar/core/state"
	"github.com/instarhq/instar/sdk/kit/retry"
)

const (
	principal = "controller"
	// rest is the shortest pause between two comparisons, so that artifacts of one deploy are compared together.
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

// Config is what a Controller needs.
type Config struct {
	State   *state.State
	Library Library
	Now     func() time.Time // nil: time.Now
	Logger  hclog.Logger     // nil: none
}

// Controller runs while its node is the leader.
type Controller struct {
	Config
	log hclog.Logger
}

// New returns a Controller.
func New(config Config) *Controller {
	c := &Controller{Config: config, log: config.Logger}
	if c.Now == nil {
		c.Now = time.Now
	}
	if c.log == nil {
		c.log = hclog.NewNullLogger()
	}
	c.log = c.log.Named("advisories")
	return c
}

// Run runs until ctx ends, and returns its error.
func (c *Controller) Run(ctx context.Context) error {
	if err := c.State.Ready(ctx); err != nil {
		return err
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	refreshed := make(chan struct{})
	go func() { // a slow server must not delay comparisons
		defer close(refreshed)
		_ = c.refresh(ctx) // it ends with ctx
	}()
	err := c.compare(ctx)
	cancel()
	<-refreshed
	return err
}

// compare makes a comparison whenever bills or advisories have changed.
func (c *Controller) compare(ctx context.Context) error {
	watch := c.State.Watch()
	defer watch.Stop()
	again := retry.Backoff{First: rest, Most: 10 * time.Minute}
	for {
		watch.Take()
		wait := every
		if err := c.round(ctx); err != nil && ctx.Err() == nil {
			wait = again.Next()
			c.log.Warn("cannot compare bills with advisories, retrying", "in", wait, "error", err)
		} else {
			again.Reset()
		}
		if err := watch.Wait(ctx, wait, concerns); err != nil {
			return err
		}
		if err := retry.Pause(ctx, rest); err != nil {
			return err
		}
	}
}

func concerns(changes []state.Change) bool {
	for i := range changes {
		switch changes[i].Kind {
		case core.KindBill, core.KindAdvisories, core.KindRecovery, core.KindCluster:
			return true
		}
	}
	return false
}

// canCompare reports whether all members can read the results, and no restore waits for approval.
func canCompare(r state.Reader) bool {
	return state.CheckLevel(r, "", core.LevelApplications) == nil && !state.IsFrozen(r)
}

// round compares all bills that were not compared with the newest advisories yet.
func (c *Controller) round(ctx context.Context) error {
	view := c.State.View()
	if !canCompare(view) {
		return nil
	}
	if err := c.deleteUnused(ctx); err != nil {
		return err
	}
	c.Library.Tidy()
	view = c.State.View()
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
		c.log.Debug("compared bills with advisories", "bills", len(due), "changed", w.changed, "took", c.Now().Sub(began).Round(time.Millisecond), "error", err)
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
func (c *Controller) conclude(ctx context.Context, sources map[string]core.Digest, failure error) error {
	now := core.Matching{Format: core.Format, Advisories: sources, At: c.Now().UTC().Round(0)}
	meta := core.Meta{Principal: principal, Verb: "advisories.compare"}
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
func (c *Controller) markLost(ctx context.Context, bill *core.Bill) error {
	id := core.BillID(bill.Driver, bill.Digest)
	_, err := c.State.Update(ctx, core.Meta{Principal: principal, Verb: "bill.lose", Reason: "no node has its document"}, func(tx *state.Tx) error {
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
func (c *Controller) deleteUnused(ctx context.Context) error {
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
	_, err := c.State.Update(ctx, core.Meta{Principal: principal, Verb: "bill.forget", Reason: "no service needs the artifacts"}, func(tx *state.Tx) error {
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
