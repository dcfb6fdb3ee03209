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

// advance takes the next step of a patch.
func (c *controller) advance(ctx context.Context, id string) {
	again, err := c.Verbs.AdvancePatch(ctx, id)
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
		if p.Spec.Auto == "" || patched[name] {
			continue
		}
		found := dueOf(view, name, &p.Spec, now)
		if found == "" {
			c.memory.isNews("vulnerable "+name, "")
			continue
		}
		if isNew := c.memory.isNews("vulnerable "+name, found); isNew || now.Sub(c.memory.timeOf("vulnerable", name)) >= renewEvery {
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
		meta := core.Meta{Principal: patch.Principal, Verb: "patch.start", Reason: "automatic patching of vulnerable services"}
		p, err := c.Verbs.StartPatch(asking, meta, core.PatchRequest{Services: due, Run: true})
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
func dueOf(view *state.View, service string, spec *core.PatchSpec, now time.Time) (ids string) {
	svc, _ := state.Services.Get(view, service)
	rev, serves := state.Revisions.Get(view, core.RevisionID(service, svc.Active))
	if !serves || svc.Deleting || svc.Active != svc.Revision {
		return ""
	}
	open := planning.Contents(view, &rev, rev.Spec.Artifact, now).Open
	for i := range open {
		if patch.IsDue(spec, &open[i]) {
			ids += open[i].ID + " "
		}
	}
	return ids
}
