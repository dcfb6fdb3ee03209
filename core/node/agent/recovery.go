package agent

import (
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/node/agent/health"
	"github.com/instarhq/instar/core/node/agent/report"
	"github.com/instarhq/instar/core/platform/cause"
	"github.com/instarhq/instar/core/state"
	"github.com/instarhq/instar/core/state/findings"
	"github.com/instarhq/instar/core/state/targets"
	"github.com/instarhq/instar/sdk"
	"github.com/instarhq/instar/sdk/kit/retry"
)

// approvalPoll is the interval at which drivers list their instances while a recovery waits for its approval.
const approvalPoll = 5 * time.Second

// awaitApproval waits until a recovery, if there is one, has been approved. Meanwhile it only reports the instances of
// this node's drivers, and changes nothing.
func (a *Agent) awaitApproval(ctx context.Context, watch *state.Watch) error {
	ticker := time.NewTicker(approvalPoll)
	defer ticker.Stop()
	for again := true; ; {
		view := a.view()
		if !state.IsFrozen(view) {
			return nil
		}
		if again {
			own := a.cfg.Host.Targets()
			a.publishDrivers()
			a.publishNode(own)
			for _, t := range own {
				if t.Kind == core.DriverCompute && t.Scope == core.ScopeNode {
					a.reportTarget(ctx, view, findings.Target{Node: a.cfg.Node, Driver: t.Driver, Name: t.Name})
				}
			}
		}
		again = true
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-watch.Changed():
			watch.Take()
			again = false // also our own findings; only the approval is important here
		case <-a.cfg.Host.Changed():
		case <-a.announced:
		case <-ticker.C:
		}
	}
}

// reportTarget reports the instances of one target as findings. A target without an available driver has no finding.
func (a *Agent) reportTarget(ctx context.Context, view *state.View, at findings.Target) {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	version := a.driverVersion(targetKey{at.Driver, at.Name})
	listed, err := a.listInstances(ctx, at)
	if err != nil {
		a.log.Warn("cannot list the instances, retrying", "driver", at.Driver, "target", at.Name, "error", err)
		if id := core.FindingID(at.Node, at.Driver, at.Name, ""); state.Findings.Seq(view, id) != 0 {
			a.retract(core.KindFinding, id, func(tx *state.Tx) { state.Findings.Delete(tx, id) }) // the last list is old
		}
		return
	}
	// Checks that get no answer must not use up the time of the others.
	seen := make([]findings.Listed, len(listed))
	var probing sync.WaitGroup
	for i := range listed {
		probing.Go(func() { seen[i] = a.describeListed(ctx, view, &listed[i], version) })
	}
	probing.Wait()

	findings := findings.Classify(view, a.cfg.Cluster, at, seen)
	findings = append(findings, core.Finding{
		Format: core.Format, Node: at.Node, Driver: at.Driver, Target: at.Name, Class: core.ClassListed,
	})
	a.reportFindings(view, at, findings)
}

func (a *Agent) listInstances(ctx context.Context, at findings.Target) ([]sdk.Instance, error) {
	driver, err := a.cfg.Host.Compute(at.Driver, at.Name)
	if err != nil {
		return nil, err
	}
	return driver.List(ctx, a.cfg.Cluster)
}

// describeListed describes an instance that a version of its driver has listed, with the result of one probe of its
// health checks.
func (a *Agent) describeListed(
	ctx context.Context, view *state.View, inst *sdk.Instance, version string,
) findings.Listed {
	l := findings.Listed{
		ID: inst.ID, Cluster: inst.Cluster, Service: inst.Service, Revision: core.Digest(inst.RevisionDigest),
		Generation: inst.Generation, Running: isAlive(inst),
		Fingerprint: inst.Fingerprint, Addresses: inst.Addresses, Hollow: inst.Fingerprint == sdk.FingerprintLost,
	}
	if !l.Running {
		l.Ended = exitMessage(inst.Exit)
		return l
	}
	if inst.State == sdk.StateCreating {
		l.Unhealthy = "it is still being created"
		return l
	}
	if s, ok := state.InstanceStatuses.Get(view, inst.ID); ok && !l.Hollow &&
		driftOf(&s, inst, version, time.Time{}) == nil {
		l.Fingerprint = s.Fingerprint // it has not drifted, even if this version of the driver computes another fingerprint
	}
	for _, r := range state.Revisions.By(view, state.ByService, inst.Service) {
		if r.Digest == l.Revision {
			l.Unhealthy = probeOnce(ctx, &r.Spec, inst.Addresses)
			break
		}
	}
	return l
}

// probeOnce returns the failure of the first failing check; empty: all pass. It runs no commands, because a recovery
// only observes, and the secrets may not be restored yet.
func probeOnce(ctx context.Context, spec *core.Spec, addresses map[string]string) string {
	for _, check := range spec.Health {
		if check.Type == core.CheckCommand {
			continue
		}
		prober, err := health.NewProber(check, health.Subject{Addresses: addresses, Routes: spec.Routes})
		if err == nil {
			err = prober(ctx)
		}
		if err != nil {
			return err.Error()
		}
	}
	return ""
}

// reportFindings writes the changed findings of a target, and deletes the obsolete ones.
func (a *Agent) reportFindings(view *state.View, at findings.Target, found []core.Finding) {
	have := map[string]bool{}
	for _, f := range found {
		id := core.FindingID(f.Node, f.Driver, f.Target, f.Instance)
		have[id] = true
		old, known := state.Findings.Get(view, id)
		f.Found, f.Detail = old.Found, cause.Keep(old.Detail, f.Detail)
		if f.Unhealthy != "" {
			f.Unhealthy = cause.Keep(old.Unhealthy, f.Unhealthy)
		}
		if known && string(jsonOf(old)) == string(jsonOf(f)) {
			continue
		}
		f.Found = time.Now().UTC()
		a.reporter.Report(report.Observation{
			Kind: core.KindFinding, ID: id, Size: len(jsonOf(f)),
			Write: func(tx *state.Tx) {
				if isOnlyObserved(tx, at) && findings.MayReport(tx, &f) {
					state.Findings.Put(tx, id, f)
				}
			},
		})
	}
	for id, f := range state.Findings.By(view, state.ByNode, a.cfg.Node) {
		if f.Driver == at.Driver && f.Target == at.Name && !have[id] {
			a.retract(core.KindFinding, id, func(tx *state.Tx) { state.Findings.Delete(tx, id) })
		}
	}
}

// destroyUnknownInstances destroys the instances that the restored state does not have, if the operator has requested
// that and no route can send to them, or if they must end before their service can start.
func (a *Agent) destroyUnknownInstances(ctx context.Context) {
	view := a.view()
	r := state.CurrentRecovery(view)
	all := r.DestroyUnknown && !r.Moved.IsZero()
	for id, f := range state.Findings.By(view, state.ByNode, a.cfg.Node) {
		mustEnd := f.Class == core.ClassUnknown && (all || f.Destroy)
		if !mustEnd || targets.IsPaused(view, f.Driver, f.Target) || !a.claimFinding(id) {
			continue
		}
		a.group.Go(func() {
			defer a.releaseFinding(id)
			a.destroyUnknown(ctx, id, &f)
		})
	}
}

func (a *Agent) destroyUnknown(ctx context.Context, id string, f *core.Finding) {
	pause := retry.Backoff{First: time.Second, Most: 30 * time.Second}
	for state.Findings.Seq(a.view(), id) != 0 { // it moves with the lease of a shared target
		driver, err := a.ensureComputeTarget(ctx, targetKey{f.Driver, f.Target}).driver()
		if err == nil {
			a.log.Warn("destroying an instance that the restored state does not know", "instance", f.Instance,
				"service", f.Service)
			err = driver.Destroy(ctx, f.Instance, unknownGrace(a.view(), f.Service))
		}
		if err == nil {
			a.retract(core.KindFinding, id, func(tx *state.Tx) { state.Findings.Delete(tx, id) })
			return
		}
		if !errors.Is(err, context.Canceled) && !errors.Is(err, errNotHolder) {
			a.log.Warn("cannot destroy it, retrying", "instance", f.Instance, "error", err)
		}
		if !waitToRetry(ctx, &pause, err) {
			return
		}
	}
}

// claimFinding returns false if the instance of a finding is already being destroyed.
func (a *Agent) claimFinding(id string) bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	if slices.Contains(a.destroying, id) {
		return false
	}
	a.destroying = append(a.destroying, id)
	return true
}

func (a *Agent) releaseFinding(id string) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.destroying = slices.DeleteFunc(a.destroying, func(other string) bool { return other == id })
}

// isOlderThanRestore reports whether the leader has not written a route again since the last restore. Data planes may
// have a newer one.
func isOlderThanRestore(view *state.View, generation uint64) bool {
	floor := state.RouteFloor(view)
	return floor > 0 && generation <= floor
}
