// Package patching is the leader's loop over patches. It continues patches, starts automatic ones, and replaces
// instances that are older than their services allow.
//
// It makes all changes with the commands of core/deploy, so policies apply to them, and the planner replaces the
// instances. What it keeps in memory only saves work.
package patching

import (
	"context"
	"slices"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/decide/patch"
	"github.com/instarhq/instar/core/deploy"
	"github.com/instarhq/instar/core/deploy/planning"
	"github.com/instarhq/instar/core/feature/patching/matching"
	"github.com/instarhq/instar/core/state"
	"github.com/instarhq/instar/core/state/loop"
)

const (
	// checkEvery is how often all services are checked without a change.
	checkEvery = time.Minute
	// minPause is the time before each round, and the shortest that a round asks for.
	minPause = 500 * time.Millisecond
	// renewEvery is how often the source of an artifact is asked for a newer version, while instances are too old.
	renewEvery = time.Hour
	// sourceTimeout is the timeout for a source.
	sourceTimeout = 10 * time.Minute
	// maxReplacing is how many services may replace old instances at the same time.
	maxReplacing = 4
	// maxJobs is how many jobs run at the same time. A job mostly waits for a registry.
	maxJobs = 16
)

// Verbs are the changes that the loop makes.
type Verbs interface {
	// Renew rolls out a newer version of a service's artifact, and reports whether there is one.
	Renew(ctx context.Context, service, reason string) (bool, error)
	// Repave replaces instances that are too old, and returns their number.
	Repave(ctx context.Context, service string) (int, error)
	// StartPatch starts to replace vulnerable artifacts that have a better version.
	StartPatch(ctx context.Context, meta core.Meta, request core.PatchRequest) (core.Patch, error)
	// AdvancePatch takes the next step of a patch, and returns when to call it again.
	AdvancePatch(ctx context.Context, id string) (time.Time, error)
}

// Loops returns the loop over patches, and those over advisories.
func Loops(verbs Verbs, library matching.Library) []loop.Loop {
	return append(matching.Loops(library), Loop(verbs))
}

// Loop returns the loop over patches.
func Loop(verbs Verbs) loop.Loop {
	return loop.Loop{
		Name: "patching",
		Watches: []core.Kind{
			core.KindPatching, core.KindPatch, core.KindAssessment, core.KindBill, core.KindTriage,
			core.KindRollout, core.KindInstance, core.KindPolicySet, core.KindMachine, core.KindMember,
			core.KindNode, core.KindNodeStatus,
		},
		Writes: deploy.Writes(core.KindPatch, core.KindTriage, core.KindBlocked, core.KindPolicySet, core.KindMember),
		Every:  checkEvery,
		Delay:  minPause,
		Start: func(term *loop.Term) loop.Reconciler {
			return &controller{Term: term, Verbs: verbs, memory: newMemory()}
		},
	}
}

type controller struct {
	*loop.Term
	Verbs  Verbs
	memory *memory
}

// startJob runs do beside the loop, unless a job with this name runs already or too many others do. Then a later round
// starts it.
func (c *controller) startJob(name string, do func(context.Context)) {
	if len(c.Jobs.Running()) < maxJobs {
		c.Jobs.Start(name, do)
	}
}

// Round starts all jobs that are due, and returns when the next one is.
func (c *controller) Round(context.Context, loop.Due) (time.Duration, error) {
	running := c.Jobs.Running() // before the view, which then has the writes of all other jobs
	view, now := c.State.View(), c.Now()
	next := now.Add(checkEvery)
	for id, p := range state.Patches.All(view) {
		if !p.State.Over() {
			c.startJob("patch "+id, func(ctx context.Context) { c.advance(ctx, id) })
			if again := c.memory.timeOf("patch", id); again.After(now) && again.Before(next) {
				next = again
			}
		}
	}
	c.patchVulnerable(view, now)
	next = c.replaceOld(view, running, now, next)
	return max(next.Sub(c.Now()), minPause), nil
}

// replaceOld starts to replace old instances, in at most maxReplacing services at a time. running has the names of the running jobs. It
// returns when to call it again, at the latest at next.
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
	slices.SortStableFunc(due, func(a, b string) int { return c.memory.timeOf("age", a).Compare(c.memory.timeOf("age", b)) })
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
		renewed, err := c.Verbs.Renew(asking, service, patch.AgeReason(aging.Spec))
		cancel()
		if renewed || core.CodeOf(err) == core.CodeRefused {
			c.warnOnce(service, err)
			return
		}
		if err != nil {
			c.Log.Debug("no newer version found", "service", service, "error", err)
		}
	}
	_, err := c.Verbs.Repave(ctx, service)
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
