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

	"github.com/hashicorp/go-hclog"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/decide/patch"
	"github.com/instarhq/instar/core/deploy/planning"
	"github.com/instarhq/instar/core/state"
	"github.com/instarhq/instar/sdk/kit/retry"
)

const (
	// checkEvery is how often all services are checked without a change.
	checkEvery = time.Minute
	// minPause is the shortest pause between two rounds.
	minPause = 500 * time.Millisecond
	// renewEvery is how often the source of an artifact is asked for a newer version, while instances are too old.
	renewEvery = time.Hour
	// sourceTimeout is the timeout for a source.
	sourceTimeout = 10 * time.Minute
	// maxReplacing is how many services may replace old instances at the same time.
	maxReplacing = 4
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

// Config configures a Controller. State and Verbs are required.
type Config struct {
	State  *state.State
	Verbs  Verbs
	Now    func() time.Time // nil: time.Now
	Logger hclog.Logger     // nil: none
}

// Controller runs while its node is the leader. Create one for each term.
type Controller struct {
	Config
	log  hclog.Logger
	jobs *jobs
}

// New returns a controller.
func New(config Config) *Controller {
	c := &Controller{Config: config, log: config.Logger, jobs: newJobs()}
	if c.Now == nil {
		c.Now = time.Now
	}
	if c.log == nil {
		c.log = hclog.NewNullLogger()
	}
	c.log = c.log.Named("patching")
	return c
}

// Run runs until ctx ends, and returns its error.
func (c *Controller) Run(ctx context.Context) error {
	watch := c.State.Watch()
	defer watch.Stop()
	if err := c.State.Ready(ctx); err != nil {
		return err
	}
	defer c.jobs.wait()
	for {
		next := c.round(ctx)
		if err := watch.Wait(ctx, min(checkEvery, max(next.Sub(c.Now()), minPause)), concerns); err != nil {
			return err
		}
		if err := retry.Pause(ctx, minPause); err != nil {
			return err
		}
	}
}

// concerns reports whether the loop must react to changes.
func concerns(changes []state.Change) bool {
	for i := range changes {
		switch changes[i].Kind {
		case core.KindPatching, core.KindPatch, core.KindAssessment, core.KindBill, core.KindTriage, core.KindRollout, core.KindInstance, core.KindPolicySet, core.KindRecovery,
			core.KindMachine, core.KindMember, core.KindNode, core.KindNodeStatus:
			return true
		}
	}
	return false
}

// round starts all jobs that are due, and returns when the next one is.
func (c *Controller) round(ctx context.Context) (next time.Time) {
	running := c.jobs.names() // before the view, which then has the writes of all other jobs
	view, now := c.State.View(), c.Now()
	next = now.Add(checkEvery)
	if state.IsFrozen(view) {
		return next
	}
	for id, p := range state.Patches.All(view) {
		if !p.State.Over() {
			c.jobs.start("patch "+id, func() { c.advance(ctx, id) })
			if again := c.jobs.timeOf("patch", id); again.After(now) && again.Before(next) {
				next = again
			}
		}
	}
	c.patchVulnerable(ctx, view, now)
	return c.replaceOld(ctx, view, running, now, next)
}

// replaceOld starts to replace old instances, in at most maxReplacing services at a time. running has the names of the running jobs. It
// returns when to call it again, at the latest at next.
func (c *Controller) replaceOld(ctx context.Context, view *state.View, running map[string]bool, now, next time.Time) time.Time {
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
				c.startReplacing(ctx, name, now)
			}
		case running[ageJob(name)]:
			asking++
		case len(ids) > 0:
			due = append(due, name)
		}
	}
	// Those that have waited longest go first, so that services which a policy refuses do not keep the others waiting.
	slices.SortStableFunc(due, func(a, b string) int { return c.jobs.timeOf("age", a).Compare(c.jobs.timeOf("age", b)) })
	for _, name := range due {
		if replacing+asking >= maxReplacing {
			if asking > 0 && now.Sub(c.jobs.timeOf("age", name)) >= checkEvery {
				next = now
			}
			break
		}
		asking++
		c.startReplacing(ctx, name, now)
	}
	return next
}

func ageJob(service string) string { return "age " + service }

func (c *Controller) startReplacing(ctx context.Context, service string, now time.Time) {
	c.jobs.start(ageJob(service), func() {
		c.jobs.setTime("age", service, now)
		c.replace(ctx, service)
	})
}

// replace replaces the old instances of a service, with a newer version of the artifact if there is one.
func (c *Controller) replace(ctx context.Context, service string) {
	aging, ok := planning.Aging(c.State.View(), service)
	if !ok {
		return
	}
	if now := c.Now(); now.Sub(c.jobs.timeOf("renew", service)) >= renewEvery {
		c.jobs.setTime("renew", service, now)
		asking, cancel := context.WithTimeout(ctx, sourceTimeout)
		renewed, err := c.Verbs.Renew(asking, service, patch.AgeReason(aging.Spec))
		cancel()
		if renewed || core.CodeOf(err) == core.CodeRefused {
			c.warnOnce(service, err)
			return
		}
		if err != nil {
			c.log.Debug("no newer version found", "service", service, "error", err)
		}
	}
	_, err := c.Verbs.Repave(ctx, service)
	c.warnOnce(service, err)
}

// warnOnce logs why old instances are not replaced, once for each reason.
func (c *Controller) warnOnce(service string, err error) {
	why := ""
	if err != nil && core.CodeOf(err) != core.CodeConflict {
		why = err.Error()
	}
	if c.jobs.isNews(service, why) {
		c.log.Warn("cannot replace old instances now", "service", service, "error", why)
	}
}
