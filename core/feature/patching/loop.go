package patching

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/decide/patch"
	"github.com/instarhq/instar/core/deploy"
	"github.com/instarhq/instar/core/deploy/planning"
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

// Loop returns the loop over patches.
func (f *Feature) Loop() loop.Loop {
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
			return &controller{Term: term, feature: f, memory: newMemory()}
		},
	}
}

type controller struct {
	*loop.Term
	feature  *Feature
	memory   *memory
	deriving derivation // the last one that was started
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
	c.deriveNext(view, running[deriveJob])
	c.patchVulnerable(view, now)
	next = c.replaceOld(view, running, now, next)
	return max(next.Sub(c.Now()), minPause), nil
}

// advance takes the next step of a patch.
func (c *controller) advance(ctx context.Context, id string) {
	again, err := c.feature.advance(ctx, id)
	c.memory.setTime("patch", id, again)
	if err != nil && ctx.Err() == nil && c.memory.isNews("patch "+id, err.Error()) {
		c.Log.Warn("cannot continue a patch, retrying", "patch", id, "error", err)
	}
}

// patchVulnerable starts a patch for the services with a vulnerability that their automatic patching covers. It asks
// their sources once in renewEvery, and at once for a new vulnerability.
func (c *controller) patchVulnerable(view *state.View, now time.Time) {
	patched := map[string]bool{}
	for _, p := range state.Patches.All(view) {
		for i := range p.Steps {
			if !p.State.Over() && !p.Steps[i].State.Over() {
				patched[p.Steps[i].Service] = true
			}
		}
	}
	var due []string
	for name, p := range state.Patchings.All(view) {
		isAutomatic := p.Spec.Auto != "" || p.Spec.MaxAge != 0 || p.Spec.Updates == core.UpdatesRelease
		if !isAutomatic || patched[name] {
			continue
		}
		found := dueOf(view, name, &p.Spec, now)
		if found == "" {
			c.memory.isNews("vulnerable "+name, "")
			continue
		}
		found += dueRetry(view, name, now) // so that it is news
		if p.Spec.Derive {
			found += "derive" // a service that begins to allow it does not wait for the next search
		}
		if isNew := c.memory.isNews("vulnerable "+name, found); isNew ||
			now.Sub(c.memory.timeOf("vulnerable", name)) >= renewEvery {
			due = append(due, name)
		}
	}
	if len(due) == 0 {
		return
	}
	slices.Sort(due)
	c.startJob("vulnerable", func(ctx context.Context) {
		for _, name := range due {
			c.memory.setTime("vulnerable", name, now)
		}
		asking, cancel := context.WithTimeout(ctx, sourceTimeout)
		defer cancel()
		meta := core.VerbPatchStart.By(patch.Principal, "automatic patching of vulnerable services")
		p, err := c.feature.Start(asking, meta, core.PatchRequest{Services: due, Run: true})
		if err != nil {
			c.Log.Warn("cannot patch vulnerable services now", "services", due, "error", err)
			return
		}
		for i := range p.Steps {
			if s := &p.Steps[i]; s.State == core.StepRefused {
				c.Log.Warn("no better artifact for a vulnerable service yet", "service", s.Service, "reason", s.Note)
			}
		}
	})
}

// dueOf returns the vulnerabilities of a service that its automatic patching covers; empty if it has none.
// A derived artifact is always due, because its source may have a fixed one by now.
func dueOf(view *state.View, service string, spec *core.PatchSpec, now time.Time) (ids string) {
	svc, _ := state.Services.Get(view, service)
	rev, serves := state.Revisions.Get(view, core.RevisionID(service, svc.Active))
	if !serves || svc.Deleting || svc.Active != svc.Revision {
		return ""
	}
	if rev.Spec.Artifact.IsDerived() {
		ids = string(rev.Spec.Artifact.Digest) + " "
	}
	if spec.Auto == "" {
		return ids
	}

	open := planning.Contents(view, &rev, rev.Spec.Artifact, now).Open
	for i := range open {
		if patch.IsDue(spec, &open[i]) {
			ids += open[i].ID + " "
		}
	}
	return ids
}

// memory is what the rounds and jobs of one term remember. It only saves work.
type memory struct {
	mu    sync.Mutex
	times map[string]time.Time
	told  map[string]string
}

func newMemory() *memory { return &memory{times: map[string]time.Time{}, told: map[string]string{}} }

// timeOf returns the time that setTime stored, or zero if this leader has stored none.
func (m *memory) timeOf(what, name string) time.Time {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.times[what+"/"+name]
}

func (m *memory) setTime(what, name string, at time.Time) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.times[what+"/"+name] = at
}

// isNews reports whether a text is not empty and differs from the last one with the same name.
func (m *memory) isNews(name, text string) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	was := m.told[name]
	m.told[name] = text
	return text != "" && text != was
}
