package advisories

import (
	"context"
	"maps"
	"slices"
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
	// keepUnused is how long the SBOM of an unused artifact is kept, because a service may use it again.
	keepUnused = 24 * time.Hour
	// maxBytes limits the bytes of one transaction, and most the objects.
	maxBytes = core.MaxTxnBytes / 4
	most     = 500
)

// Loops returns the loop that compares, and the one that downloads: a slow server must not delay comparisons.
func (l *Library) Loops() []loop.Loop {
	return []loop.Loop{{
		Name:    "advisories",
		Watches: []core.Kind{core.KindBill, core.KindAdvisories, core.KindCluster},
		Writes:  []core.Kind{core.KindAssessment, core.KindMatching, core.KindBill, core.KindAdvisories},
		Every:   every,
		Delay:   rest,
		Retry:   retry.Backoff{First: rest, Most: 10 * time.Minute}, RetryOnChange: true,
		Start: func(term *loop.Term) loop.Reconciler { return &controller{Term: term, library: l} },
	}, {
		Name:    "downloads",
		Watches: []core.Kind{core.KindAdvisories},
		Writes:  []core.Kind{core.KindAdvisories},
		Every:   every,
		Start: func(term *loop.Term) loop.Reconciler {
			return &downloader{Term: term, library: l, failed: map[string]*attempt{}}
		},
	}}
}

type controller struct {
	*loop.Term
	library *Library
}

// Round compares, if all members can read the results.
func (c *controller) Round(ctx context.Context, _ loop.Due) (time.Duration, error) {
	if !state.HasLevel(c.State.View(), core.LevelApplications) {
		return 0, nil
	}
	return 0, c.compare(ctx)
}

// compare compares all SBOMs that were not compared with the newest advisories yet.
func (c *controller) compare(ctx context.Context) error {
	if err := c.deleteUnused(ctx); err != nil {
		return err
	}
	c.library.tidy()
	view := c.State.View()
	sources := sourcesOf(view)
	newest, _ := state.Matchings.Get(view, core.MatchingObject)
	due := dueSBOMs(view, !maps.Equal(sources, newest.Advisories))
	if len(sources) == 0 {
		return c.conclude(ctx, sources, nil)
	}
	w := &writer{controller: c}
	var err error
	if len(due) > 0 {
		began := c.Now()
		err = c.library.compare(ctx, sources, due,
			func(sbom *core.Bill, a core.Assessment) error { return w.add(ctx, sbom, a) },
			func(sbom *core.Bill) error { return c.markLost(ctx, sbom) })
		if flushed := w.flush(ctx); err == nil {
			err = flushed
		}
		c.Log.Debug("compared bills with advisories", "bills", len(due), "changed", w.changed,
			"took", c.Now().Sub(began).Round(time.Millisecond), "error", err)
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

// dueSBOMs returns the SBOMs that were not compared with the newest advisories.
func dueSBOMs(r state.Reader, all bool) []core.Bill {
	var due []core.Bill
	for id, sbom := range state.SBOMs.All(r) {
		if sbom.Document == "" {
			continue
		}
		a, there := state.Assessments.Get(r, id)
		// The scan that replaces an outdated SBOM often has the same document.
		isCurrent := there && a.Bill == sbom.Document && sbom.IsOutdated() == slices.Contains(a.Unknown, core.OutdatedBill)
		if all || !isCurrent {
			due = append(due, sbom)
		}
	}
	return due
}

// conclude stores the advisories with which all SBOMs were compared, or the failure.
func (c *controller) conclude(ctx context.Context, sources map[string]core.Digest, failure error) error {
	now := core.Matching{Format: core.Format, Advisories: sources, At: c.Now().UTC().Round(0)}
	meta := core.VerbAdvisoriesCompare.By(loop.Principal, "")
	_, err := c.State.Update(ctx, meta, func(tx *state.Tx) error {
		before, there := state.Matchings.Get(tx, core.MatchingObject)
		next := now
		if failure != nil {
			next = before
			next.Format, next.Failure = core.Format, cause.Keep(before.Failure, failure.Error())
			tx.Describe(core.VerbAdvisoriesFail, failure.Error())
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

// markLost stores that no node has the document of an SBOM, so that the SBOM is made again.
func (c *controller) markLost(ctx context.Context, sbom *core.Bill) error {
	id := core.BillID(sbom.Driver, sbom.Digest)
	_, err := c.State.Update(ctx, core.VerbSBOMLose.By(loop.Principal, "no node has its document"),
		func(tx *state.Tx) error {
			if now, there := state.SBOMs.Get(tx, id); there && now.Document == sbom.Document {
				now.Document, now.Size, now.Packages = "", 0, 0
				now.Failure, now.Again = "the node that had the bill is gone", c.Now().UTC().Round(0)
				state.SBOMs.Put(tx, id, now)
			}
			return nil
		})
	return err
}

// deleteUnused deletes SBOMs and assessments of artifacts that no service has used for a day. The log keeps them.
func (c *controller) deleteUnused(ctx context.Context) error {
	now := c.Now()
	unused := func(r state.Reader) (ids []string) {
		needed, machines := state.ScannedArtifacts(r), state.MachineSBOMs(r)
		for id, sbom := range state.SBOMs.All(r) {
			if _, is := needed[sbom.Driver][sbom.Digest]; !is && !machines[id] && now.Sub(sbom.Made) > keepUnused {
				ids = append(ids, id)
			}
		}
		for id := range state.Assessments.All(r) {
			if _, there := state.SBOMs.Get(r, id); !there {
				ids = append(ids, id)
			}
		}
		return ids[:min(len(ids), most)]
	}
	if len(unused(c.State.View())) == 0 {
		return nil
	}
	_, err := c.State.Update(ctx, core.VerbSBOMForget.By(loop.Principal, "no service needs the artifacts"),
		func(tx *state.Tx) error {
			for _, id := range unused(tx) {
				if _, there := state.SBOMs.Get(tx, id); there {
					state.SBOMs.Delete(tx, id)
				}
				if _, there := state.Assessments.Get(tx, id); there {
					state.Assessments.Delete(tx, id)
				}
			}
			return nil
		})
	return err
}
