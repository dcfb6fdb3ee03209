package problems

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/deploy/planning"
	"github.com/instarhq/instar/core/state"
	"github.com/instarhq/instar/core/state/targets"
	"github.com/instarhq/instar/sdk/kit/english"
)

// slowStart is how long a new instance may fail its checks before that is a problem.
const slowStart = time.Minute

// health is the state of the instances that must serve a service.
type health struct {
	svc *core.Service
	state.Serving
}

func healthOf(v *state.View, svc *core.Service) *health {
	return &health{svc: svc, Serving: state.ServingOf(v, svc)}
}

// mustServe reports whether the service has served, and wants instances.
func (h *health) mustServe() bool { return h.svc.Active > 0 && h.svc.Count > 0 && !h.svc.Deleting }

func (h *health) isShort() bool { return h.mustServe() && h.Healthy < h.svc.Count }

func (h *health) isDown() bool { return h.mustServe() && h.Healthy == 0 }

// risk returns a problem whose message begins with what is left of the service.
func (h *health) risk(code core.ProblemCode, hint core.Hint, why string) core.Risk {
	effect := "is unstable"
	if h.isDown() {
		effect = "is down"
	} else if h.isShort() {
		effect = fmt.Sprintf("has %d of %d healthy instances", h.Healthy, h.svc.Count)
	}
	return serviceRisk(h.svc.Name, code, criticalIf(h.isDown()), hint, "service %s %s: %s", h.svc.Name, effect, why)
}

// healthRisks returns the problems of the instances, rollouts and callees of all services.
func healthRisks(v *state.View, now time.Time) (out []core.Risk) {
	down := map[string]bool{}
	for name, svc := range state.Services.All(v) {
		if svc.Deleting {
			continue
		}
		h := healthOf(v, &svc)
		failures := h.failureRisks(v, now)
		down[name] = h.isDown() && (len(failures) > 0 || svc.Unplaced != nil)
		if held, is := state.HeldBy(v, &svc); is && held.Instance != "" || canFailOver(v, name) {
			failures = nil // serviceRisks or replicaRisks names the node, with a better remedy
		}
		out = append(out, slices.Concat(failures, h.driftRisks(now), rolloutRisks(v, &svc, now),
			evictionRisks(&svc, now), volumeSnapshotRisks(v, name), loopbackRisks(v, &svc), siblingRisks(v, &svc))...)
	}
	return append(out, calleeRisks(v, down)...)
}

// failureRisks returns at most one problem: the best explanation of why instances do not serve.
func (h *health) failureRisks(v *state.View, now time.Time) []core.Risk {
	if !h.mustServe() || targets.WhyPaused(v, h.svc.Name) != "" {
		return nil
	}
	for i := range h.Unwell {
		inst := &h.Unwell[i]
		isLate := inst.Status.Verified || !inst.Waits && now.Sub(inst.Begun()) > slowStart
		if h.isShort() && isLate && inst.Status.Unhealthy != "" && inst.Status.Failure == nil && !inst.Status.Shutdown {
			return []core.Risk{h.unhealthyRisk(v, inst)}
		}
	}
	b := h.svc.Backoff
	if !b.IsRecent(now) || b.Revision != h.svc.Active || !h.isShort() && !mayFailAgain(b, now) {
		return nil
	}
	return []core.Risk{h.crashRisk(b, now)}
}

// mayFailAgain reports whether healthy instances are too young to show that a series of failures has ended. They must
// last a minute, and twice as long as the failures were apart.
func mayFailAgain(b *core.Backoff, now time.Time) bool {
	if b.Failures < 2 || core.IsFuture(b.Until, now.Add(core.BackoffMemory)) { // or a clock was ahead
		return false
	}
	apart := b.Until.Sub(cmp.Or(b.Since, b.Until)) / time.Duration(b.Failures-1)
	return now.Sub(b.Until) < max(time.Minute, 2*apart)
}

// crashRisk describes instances that have ended, or could not start.
func (h *health) crashRisk(b *core.Backoff, now time.Time) core.Risk {
	name, why := h.svc.Name, fmt.Sprintf("revision %d has failed %d times in a row", b.Revision, b.Failures)
	if b.Failures == 1 {
		why = fmt.Sprintf("an instance of revision %d has failed", b.Revision)
	}
	r := h.risk(core.ProblemCrashLoop,
		core.Hintf("read `%s`; after a repair, `%s` tries at once", core.Command("logs", name),
			core.Command("service restart", name)), why)
	r.Since, r.Cause = b.Since, b.Last
	if r.Cause == nil && b.Reason != "" {
		r.Cause = &core.Failure{Message: b.Reason} // an older leader has written it
	}
	if r.Cause.IsOutOfMemory() {
		r.Code = core.ProblemOutOfMemory
		r.SetHint(core.Hintf("raise memory in its resources block, and apply it; see `%s`",
			core.Command("top", "-service", name)))
	}
	switch {
	case b.Until.After(now):
		r.Next, r.NextAt = "starts another instance", b.Until
	case !h.isShort():
		r.Next = "watches whether the new instances last"
	case h.svc.Unplaced == nil:
		r.Next = "is starting another instance"
	}
	return r
}

// unhealthyRisk describes an instance that has not ended, but fails its checks or cannot be reached.
func (h *health) unhealthyRisk(v *state.View, inst *state.UnwellInstance) (r core.Risk) {
	reported, _ := state.InstanceStatuses.Get(v, inst.ID)
	switch {
	case !inst.Status.Runs && reported.Unhealthy != inst.Status.Unhealthy:
		r = h.risk(core.ProblemInstanceUnreachable,
			core.Hintf("start the node again; `%s` shows its state", core.Command("node show", inst.Node)),
			"node "+inst.Node+" does not answer")
		node, _ := state.NodeStatuses.Get(v, inst.Node)
		r.Since = node.Since
		if spec := activeSpec(v, h.svc); !spec.Single && len(spec.Volumes) == 0 {
			r.Next = "replaces its instances on other nodes when the node counts as down"
		}
	case reported.Unreached:
		r = h.unreachedRisk(v, inst)
	case reported.Healthy:
		r = h.risk(core.ProblemInstanceUnreachable, relayHint(v, inst.Node),
			"requests do not reach node "+inst.Node)
	case reported.Phase == core.InstanceCreating:
		r = h.risk(core.ProblemUnhealthy, core.Hintf("if this lasts, correct the cause on %s", inst.Node),
			"an instance has not started")
		r.Since, r.Next = reported.Updated, "keeps trying"
	default:
		r = h.risk(core.ProblemUnhealthy,
			core.Hintf("read `%s`, and check what the program depends on", core.Command("logs", h.svc.Name)),
			"its health check fails")
		r.Since, r.Next = reported.Updated, "replaces the instance, unless it recovers first"
		if activeSpec(v, h.svc).KeepsUnhealthy() {
			r.Next = "lets the instance run, and goes on checking it"
			r.SetHint(core.Hintf("%s; to replace it: %s", r.Advice(), core.Command("instance replace", inst.ID)))
		}
	}
	r.Cause = &core.Failure{
		Message: inst.ID + " on " + inst.Node + ": " + inst.Status.Unhealthy, Logs: reported.SlowStart.Lines(),
	}
	return r
}

func (h *health) driftRisks(now time.Time) (out []core.Risk) {
	for i := range h.Drifts {
		out = append(out, serviceRisk(h.svc.Name, core.ProblemDrift, core.SeverityNotice, core.Command("drift").Hint(),
			"%s: %s", h.svc.Name, h.Drifts[i].Sentence(now)))
	}
	return out
}

// calleeRisks returns a problem for each service that calls services which are down.
func calleeRisks(v *state.View, down map[string]bool) (out []core.Risk) {
	for name, svc := range state.Services.All(v) {
		var callees []string
		for _, call := range activeSpec(v, &svc).Calls {
			if down[call.Service] && call.Service != name && !isCovered(v, name, call.Service) {
				callees = append(callees, call.Service)
			}
		}
		if len(callees) > 0 && svc.Count > 0 && !svc.Deleting {
			out = append(out, serviceRisk(name, core.ProblemCalleeDown, core.SeverityWarning,
				core.Hintf("repair that first: %s", core.Command("status", callees[0])),
				"service %s calls %s, which %s down", name, english.And(callees), english.Plural(len(callees), "is", "are")))
		}
	}
	return out
}

// unexplainedRisks returns the services without a healthy instance that no critical problem names, so that none is down
// in silence. That is often planned, as while a volume moves, so it is only a warning.
func unexplainedRisks(v *state.View, known []core.Risk, now time.Time) (out []core.Risk) {
	explained := map[string]bool{}
	for i := range known {
		r := &known[i]
		if r.Severity == core.SeverityCritical || r.Code == core.ProblemWaitsForNode || r.Code == core.ProblemServiceWaiting {
			explained[r.Service] = true
		}
	}
	for name, svc := range state.Services.All(v) {
		if explained[name] || !healthOf(v, &svc).isDown() {
			continue
		}
		r := serviceRisk(name, core.ProblemNotServing, core.SeverityWarning, core.Command("wait", name).Hint(),
			"service %s has no healthy instance at the moment", name)
		if waiting := planning.Waiting(v, name, now); waiting != "" {
			r.Next = "waits: " + waiting
		}
		out = append(out, r)
	}
	return out
}
