package problems

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/instarhq/instar/core/deploy/admission"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/observe/hosts"
	"github.com/instarhq/instar/core/server/route"
	"github.com/instarhq/instar/core/state"
	"github.com/instarhq/instar/core/state/targets"
)

// List has all problems at one moment.
type List struct {
	Addresses []core.AddressView // the floating addresses, as the members have reported them

	shared []core.Risk // of the cluster and its nodes, which every caller may read
	others []core.Risk
	view   *state.View
	now    time.Time
}

// For returns the problems that a caller may read, worst first, with their causes.
func (l List) For(caller route.Reader) []core.Risk {
	out := l.readable(caller)
	l.addCauses(out)
	l.putApprovalFirst(out)
	return out
}

// putApprovalFirst completes the hints about lost data. Their commands are refused while the cluster is frozen.
func (l List) putApprovalFirst(risks []core.Risk) {
	if l.view == nil || !state.IsFrozen(l.view) {
		return
	}
	for i := range risks {
		if r := &risks[i]; r.Hint != "" && slices.Contains(outageCodes, r.Code) {
			r.SetHint(core.Hintf("first `%s`; then %s", core.Command("recovery approve"), r.Advice()))
		}
	}
}

func (l List) readable(caller route.Reader) []core.Risk {
	out := append([]core.Risk{}, l.shared...)
	out = append(out, route.Readable(caller, l.others)...)
	core.SortRisks(out)
	return out
}

// All returns all problems, worst first. They have no causes, because callers with limited reads get them as events.
func (l List) All() []core.Risk { return l.readable(route.Reader{}) }

// List finds all problems. It asks the other nodes, and waits for them for at most a second.
func (f *Finder) List(ctx context.Context, v *state.View) List { return f.ListWith(ctx, v, nil) }

// ListWith is List for a caller that has asked the members already.
func (f *Finder) ListWith(ctx context.Context, v *state.View, members *core.ClusterStatus) List {
	blocking := f.blocking(v)
	var reports []hosts.Report
	var unread []core.Risk
	var group sync.WaitGroup
	group.Go(func() { reports = f.Hosts(ctx) })
	group.Go(func() { unread = f.Unread(ctx) })
	if members == nil {
		members = f.askMembers(ctx, v)
	}
	group.Wait()

	l := List{Addresses: members.Addresses, view: v, now: f.Now()}
	l.shared = slices.Concat(memberRisks(v, blocking, members.Risks), badDiskRisks(v), addressRisks(l.Addresses),
		usageRisks(reports), storeRisks(reports), nodeRisks(v), unguardedRisks(v, l.now))
	if len(blocking) == 0 { // otherwise the state is old, and nothing can be done about its problems
		l.others = slices.Concat(f.clockRisk(), f.inState(v), certificateFileRisks(v, reports, f.Now()),
			requestRisks(v, reports, l.now), artifactRisks(v, reports), unmeasuredRisks(v, reports), unread,
			strandedRisks(v, reports))
		l.others = withoutDeleted(v, slices.Concat(l.others, tokenRisks(v, reports, l.now), endingRisks(v, l.now)))
		l.others = append(l.others, unexplainedRisks(v, l.others, f.Steady())...)
		l.others = append(l.others, ensembleRisks(v, f.Steady())...) // they explain no outage
	}
	addSince(v, l.shared)
	addSince(v, l.others)
	return l
}

func (f *Finder) askMembers(ctx context.Context, v *state.View) *core.ClusterStatus {
	if f.Members == nil {
		return &core.ClusterStatus{Addresses: state.StandaloneAddresses(v)}
	}
	status, _ := f.Members(ctx) // fails only while the store closes
	return &status
}

// inState returns the problems that the state shows. A new kind of problems has its place in this list.
func (f *Finder) inState(v *state.View) []core.Risk {
	now := f.Now()
	return slices.Concat(
		recoveryRisks(v, f.LostSecrets(v)),
		targets.Risks(v),
		lostWriteRisks(v),
		replicaRisks(v),
		serviceRisks(v),
		healthRisks(v, f.Steady()),
		undestroyedRisks(v),
		poolRisks(v, now),
		routeRisks(v),
		admission.CopyRisks(v, now),
		admission.RouteRisks(v, now),
		certificateRisks(v, now),
		volumeRisks(v),
		setAsideRisks(v),
		sourceRisks(v),
		taskRisks(v),
		snapshotRisks(v),
		backupRisks(v, now),
		vulnerabilityRisks(v, now),
		updateRisks(v, f.Steady()),
		policyRisks(v, now),
		outdatedSecretRisks(v),
		secretPileRisks(v),
		checkpointPileRisks(v),
		feedRisks(v),
		settingsRisks(v),
		f.imbalanceRisk(v),
	)
}

// Affecting keeps the problems of some services, and of what they need: a leader, nodes, certificates and secrets.
func Affecting(v *state.View, services []string, risks []core.Risk) []core.Risk {
	var tests []func(*core.Risk) bool
	for _, name := range services {
		svc, _ := state.Services.Get(v, name)
		tests = append(tests, affects(v, &svc))
	}
	return keepWithCauses(risks, func(r *core.Risk) bool {
		return slices.ContainsFunc(tests, func(passes func(*core.Risk) bool) bool { return passes(r) })
	})
}

// affects returns a test for the problems that affect a service.
func affects(v *state.View, svc *core.Service) func(*core.Risk) bool {
	nodes := slices.Clone(svc.Backoff.AvoidedNodes())
	for _, inst := range state.Instances.By(v, state.ByService, svc.Name) {
		nodes = append(nodes, inst.Node)
	}
	for _, vol := range state.Volumes.By(v, state.ByService, svc.Name) {
		nodes = append(nodes, vol.Node)
	}
	spec := activeSpec(v, svc)
	return func(r *core.Risk) bool {
		switch {
		case r.Service != "":
			return state.IsNamed(v, svc.Name, r.Service)
		case r.Node != "":
			return r.Severity != core.SeverityNotice && slices.Contains(nodes, r.Node)
		case r.Host != "":
			return slices.ContainsFunc(state.CertificateRoutes(v, r.Host), func(name string) bool {
				stored, _ := state.Routes.Get(v, name)
				return stored.Service == svc.Name
			})
		case r.Code == core.ProblemSecretLost:
			return slices.ContainsFunc(spec.Secrets, func(pin core.SecretPin) bool { return pin.Name == r.Subject })
		}
		return r.Code == core.ProblemNoLeader || r.Code == core.ProblemRecovery
	}
}

// activeSpec returns the spec of the revision that has the traffic; it is empty before the first switch.
func activeSpec(v *state.View, svc *core.Service) *core.Spec {
	revision, _ := state.Revisions.Get(v, core.RevisionID(svc.Name, svc.Active))
	return &revision.Spec
}
