package patching

import (
	"context"
	"slices"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/decide/patch"
	"github.com/instarhq/instar/core/deploy/planning"
	"github.com/instarhq/instar/core/state"
)

// replaceOld starts to replace old instances, in at most maxReplacing services at a time. running has the names of the
// running jobs. It returns when to call it again, at the latest at next.
func (c *controller) replaceOld(view *state.View, running map[string]bool, now, next time.Time) time.Time {
	var due []string
	replacing, asking := 0, 0 // asking: jobs that may end without a change of the state
	for name := range state.Patchings.All(view) {
		aging, ok := planning.Aging(view, name)
		if !ok {
			continue
		}
		ids, later := patch.TooOld(&aging, now)
		if !later.IsZero() && later.Before(next) {
			next = later
		}
		switch {
		case aging.IsReplacing():
			replacing++
			if len(ids) > 0 && replacing <= maxReplacing {
				c.startReplacing(name, now)
			}
		case running[ageJob(name)]:
			asking++
		case len(ids) > 0:
			due = append(due, name)
		}
	}
	// Those that have waited longest go first, so that services which a policy refuses do not keep the others waiting.
	slices.SortStableFunc(due, func(a, b string) int {
		return c.memory.timeOf("age", a).Compare(c.memory.timeOf("age", b))
	})
	for _, name := range due {
		if replacing+asking >= maxReplacing {
			if asking > 0 && now.Sub(c.memory.timeOf("age", name)) >= checkEvery {
				next = now
			}
			break
		}
		asking++
		c.startReplacing(name, now)
	}
	return next
}

func ageJob(service string) string { return "age " + service }

func (c *controller) startReplacing(service string, now time.Time) {
	c.startJob(ageJob(service), func(ctx context.Context) {
		c.memory.setTime("age", service, now)
		c.replace(ctx, service)
	})
}

// replace replaces the old instances of a service, with a newer version of the artifact if there is one.
func (c *controller) replace(ctx context.Context, service string) {
	aging, ok := planning.Aging(c.State.View(), service)
	if !ok {
		return
	}
	if now := c.Now(); now.Sub(c.memory.timeOf("renew", service)) >= renewEvery {
		c.memory.setTime("renew", service, now)
		asking, cancel := context.WithTimeout(ctx, sourceTimeout)
		renewed, err := c.feature.renew(asking, service, patch.AgeReason(aging.Spec))
		cancel()
		if renewed || core.CodeOf(err) == core.CodeRefused {
			c.warnOnce(service, err)
			return
		}
		if err != nil {
			c.Log.Debug("no newer version found", "service", service, "error", err)
		}
	}
	_, err := c.feature.Repave(ctx, service)
	c.warnOnce(service, err)
}

// warnOnce logs why old instances are not replaced, once for each reason.
func (c *controller) warnOnce(service string, err error) {
	why := ""
	if err != nil && core.CodeOf(err) != core.CodeConflict {
		why = err.Error()
	}
	if c.memory.isNews(service, why) {
		c.Log.Warn("cannot replace old instances now", "service", service, "error", why)
	}
}

// renew rolls out a newer artifact of a service, and reports whether there is one.
func (f *Feature) renew(ctx context.Context, service, reason string) (bool, error) {
	view := f.State.View()
	rev, err := servingRevision(view, service)
	if err != nil {
		return false, err
	}
	if rev.Spec.Artifact.IsDerived() {
		return false, nil // only a patch returns to the source, because it scans first
	}

	p, _ := state.Patchings.Get(view, service)
	next, err := f.newer(asReader(ctx, p.Reader), &rev, p.Spec.Follow)
	if err != nil || next.Digest == rev.Spec.Artifact.Digest {
		return false, err
	}
	if planning.WasTakenBack(view, service, next.Digest, f.Now()) || !mayRenewWith(view, &p, next, f.Now()) {
		return false, nil
	}
	err = f.release(ctx, &rev, next, reason)
	return err == nil, err
}

// mayRenewWith reports whether the updates of a service allow max_age to release an artifact.
func mayRenewWith(r state.Reader, p *core.Patching, next core.Artifact, now time.Time) bool {
	if p.Spec.Updates == "" || p.Spec.Wait() == 0 {
		return true
	}
	newer, _ := state.NewerOf(r, p)
	return newer != nil && newer.Artifact.Digest == next.Digest && patch.HasWaited(&p.Spec, newer, now)
}

// release rolls out a newer artifact in the place of a revision's, unless a scan has found it more vulnerable.
func (f *Feature) release(ctx context.Context, rev *core.Revision, next core.Artifact, reason string) error {
	view := f.State.View()
	if is := planning.Contents(view, rev, next, f.Now()); is.Assessed { // without a scan, nothing speaks against it
		was := planning.Contents(view, rev, rev.Spec.Artifact, f.Now())
		if _, refusal := patch.Compare(&was, &is, ""); refusal != "" && len(is.Open) > len(was.Open) {
			return core.Errorf(core.CodeConflict, "%s", refusal)
		}
	}

	meta := core.VerbServicePatch.By(patch.Principal, reason)
	found := f.signaturesOf(ctx, rev, next)
	_, err := f.Engine.Update(ctx, meta, func(tx *state.Tx) error {
		if _, err := f.replaceArtifact(ctx, tx, meta, rev, next, found); err != nil {
			return err
		}
		return f.renewOthers(ctx, tx, meta, rev, next, found)
	})
	return err
}

// Repave replaces the instances of a service that are older than its max_age, a few at a time. Each serves until its
// replacement does. Policies that refuse changes at this time refuse this, too. It returns the number of instances.
func (f *Feature) Repave(ctx context.Context, service string) (replaced int, err error) {
	meta := core.VerbInstanceRepave.By(patch.Principal, "")
	_, err = f.Engine.Update(ctx, meta, func(tx *state.Tx) error {
		replaced = 0
		aging, is := planning.Aging(tx, service)
		if !is {
			return nil
		}
		ids, _ := patch.TooOld(&aging, f.Now())
		if len(ids) == 0 {
			return nil
		}
		reason := patch.AgeReason(aging.Spec)
		tx.Describe(core.VerbInstanceRepave, reason)
		if err := f.Engine.AdmitRepeat(ctx, tx, core.VerbInstanceRepave.By(patch.Principal, reason), service); err != nil {
			return err
		}
		ids = append(ids, instancesOfOthers(tx, service)...)
		for _, id := range ids {
			inst, _ := state.Instances.Get(tx, id)
			inst.AskReplacement(reason)
			state.Instances.Put(tx, id, inst)
		}
		replaced = len(ids)
		return nil
	})
	return replaced, err
}
