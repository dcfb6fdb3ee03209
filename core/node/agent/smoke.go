package agent

import (
	"context"
	"fmt"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/node/agent/smoke"
	"github.com/instarhq/instar/core/state"
)

// smokeJob has the smoke checks of a rollout at one target.
type smokeJob struct {
	rollout core.Rollout
	target  targetKey
	checks  []smoke.Check
}

func (j *smokeJob) id(node string) string {
	return core.CheckID(j.rollout.ID(), node, j.target.driver, j.target.name)
}

// syncSmoke starts the smoke checks of a service's rollout when their previews are in effect, and cancels obsolete
// ones.
func (a *Agent) syncSmoke(ctx context.Context, service string) {
	a.smokeSync.Lock() // otherwise an older view could cancel checks that a newer one has started
	defer a.smokeSync.Unlock()
	view := a.view()
	var jobs []smokeJob
	var rollout core.Rollout
	if svc, ok := state.Services.Get(view, service); ok {
		rollout, _ = state.Rollouts.Get(view, core.RolloutID(service, svc.Rollouts))
		jobs = a.smokeJobs(view, &rollout)
	}
	wanted := map[string]bool{}
	for i := range jobs {
		id := jobs[i].id(a.cfg.Node)
		wanted[id] = true
		if _, done := state.Checks.Get(view, id); !done {
			a.startSmoke(ctx, id, jobs[i])
		}
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	for id, running := range a.smokes {
		if running.service == service && !wanted[id] {
			running.cancel()
			delete(a.smokes, id)
		}
	}
}

// smokeJobs returns the jobs of this node whose previews are all in effect.
func (a *Agent) smokeJobs(view *state.View, rollout *core.Rollout) []smokeJob {
	if rollout.Phase != core.RolloutVerifying || rollout.Kind == core.RolloutRollback {
		return nil
	}
	if rollout.Suspended != "" || a.halted.Load() {
		return nil // the checks would fail because a machine shuts down
	}
	if e := rollout.Environment; e != nil && e.Passed < core.PointHealthy {
		return nil // the checks may call other services, which are not healthy yet
	}
	revision, ok := state.Revisions.Get(view, core.RevisionID(rollout.Service, rollout.To))
	if !ok {
		return nil
	}
	var jobs []smokeJob
	for _, target := range a.smokeTargets(view, revision.Spec.Rollout.Smoke) {
		job := smokeJob{rollout: *rollout, target: target}
		ready := true
		for _, check := range revision.Spec.Rollout.Smoke {
			route, ok := state.Routes.Get(view, check.Route)
			if ok && !route.Spec.IsCarriedBy(target.driver, target.name) {
				continue // another target checks it
			}
			if !ok || !a.hasPreview(target, &route, rollout.To) {
				ready = false
				break
			}
			job.checks = append(job.checks, smoke.Check{SmokeCheck: check, Route: route.Spec, Revision: rollout.To})
		}
		if ready && len(job.checks) > 0 {
			jobs = append(jobs, job)
		}
	}
	return jobs
}

// smokeTargets returns this node's traffic targets that carry a route of these checks. It ignores the other routes of
// the service: there may be a thousand, and this runs after a change of each of them.
func (a *Agent) smokeTargets(view *state.View, checks []core.SmokeCheck) []targetKey {
	var out []targetKey
	seen := map[targetKey]bool{}
	for i := range checks {
		route, _ := state.Routes.Get(view, checks[i].Route)
		for _, key := range a.trafficTargets(&route.Spec) {
			if !seen[key] {
				seen[key] = true
				out = append(out, key)
			}
		}
	}
	return out
}

// hasPreview reports whether the latest generation of the route is in effect at the target, with a preview of the
// revision that has instances.
func (a *Agent) hasPreview(target targetKey, route *core.Route, revision int) bool {
	a.mu.Lock()
	c, ok := a.carriers[carrierKey{target, route.Name}]
	a.mu.Unlock()
	if !ok || c.confirmed.Load() != route.Generation {
		return false
	}
	for i := range route.Pools {
		if p := &route.Pools[i]; p.Revision == revision {
			return p.Preview && len(p.Endpoints) > 0
		}
	}
	return false
}

// smokeRun is a job that runs, or has ended and whose result may not be in the store yet.
type smokeRun struct {
	service string
	cancel  context.CancelFunc
}

func (a *Agent) startSmoke(ctx context.Context, id string, job smokeJob) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if _, running := a.smokes[id]; running {
		return
	}
	ctx, cancel := context.WithCancel(ctx)
	a.smokes[id] = smokeRun{job.rollout.Service, cancel}
	a.group.Go(func() {
		defer cancel()
		a.runSmoke(ctx, id, job)
	})
}

// runSmoke performs the checks of a job and reports the result.
func (a *Agent) runSmoke(ctx context.Context, id string, job smokeJob) {
	check := core.Check{
		Format: core.Format, Rollout: job.rollout.ID(), Service: job.rollout.Service,
		Node: a.cfg.Node, Driver: job.target.driver, Target: job.target.name, Total: len(job.checks),
	}
	for i := range job.checks {
		if err := smoke.Run(ctx, &job.checks[i]); err != nil {
			check.Failure = fmt.Sprintf("smoke check %d of %d: %v", i+1, check.Total, err)
			break
		}
		check.Passed++
	}
	if ctx.Err() != nil || a.halted.Load() {
		return
	}
	if a.usesSecrets(job.rollout.Service, job.rollout.To) {
		check.Failure = core.WithoutExcerpts(check.Failure) // a response may contain one, and the log keeps it forever
	}
	check.At = time.Now().UTC()
	a.log.Info("smoke checks done", "rollout", check.Rollout, "passed", check.Passed, "total", check.Total,
		"failure", check.Failure)
	publish(a, state.Checks, core.KindCheck, id, check)
}
