package admission

import (
	"fmt"
	"slices"
	"strings"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/deploy/planning"
	"github.com/instarhq/instar/core/deploy/support"
	"github.com/instarhq/instar/core/spec"
	"github.com/instarhq/instar/core/state"
)

// These rules refuse what the log cannot hold, or what older members cannot read.

// CheckTotal refuses more new revisions and configs than fit into one transaction.
func CheckTotal(r state.Reader, p *Proposal) error {
	total, services, mounted := 0, 0, map[core.Digest]bool{}
	for s := range p.changes {
		if s.Action != core.ActionCreate && s.Action != core.ActionUpdate {
			continue
		}
		services++
		total += spec.ServiceBytes(s.Spec)
		for _, m := range s.Spec.Mounts {
			mounted[m.Digest] = true
		}
	}
	for i := range p.configs {
		if c := &p.configs[i]; mounted[c.Digest] && state.Configs.Seq(r, core.ConfigID(c.Name, c.Digest)) == 0 {
			total += spec.ConfigBytes(c)
		}
	}
	if total <= spec.MaxChangeBytes {
		return nil
	}
	return core.Errorf(core.CodeTooLarge,
		"the new revisions of %d services and their new configs have %d bytes, and one change can have at most %d",
		services, total, spec.MaxChangeBytes).WithHint(spec.SmallerSet)
}

// endpointBytes is the estimated size of an endpoint in a route, without its instance's id.
const endpointBytes = 64

// checkSize refuses more instances than a route can have endpoints. A route is one object, and has the endpoints of two
// revisions during a rollout.
func checkSize(_ state.Reader, p *Proposal) error {
	if p.Kind == KindRollback {
		return nil // the count does not change, and an estimate must not prevent a rollback
	}
	for s := range p.changes {
		if len(s.Spec.Routes) == 0 {
			continue
		}
		each := 2 * (len(s.Name) + 9 + endpointBytes)
		most := min(core.MaxValueBytes, planning.MaxBytes/len(s.Spec.Routes)) / each
		if s.Count > most {
			return core.Errorf(core.CodeTooLarge, "service %q with %d instances: its routes cannot list more than %d",
				s.Name, s.Count, most).
				WithObject(core.KindService, s.Name).WithHint("use larger instances, or several services")
		}
	}
	return nil
}

// checkLevel refuses attributes that older members cannot read.
func checkLevel(r state.Reader, p *Proposal) error {
	for s := range p.changes {
		for _, a := range newerAttributes(s) {
			if !a.isUsed {
				continue
			}
			err := state.CheckLevel(r, fmt.Sprintf("service %q: %s", s.Name, a.name), a.level)
			if e, ok := core.AsError(err); ok {
				return e.WithObject(core.KindService, s.Name)
			}
		}
	}
	return nil
}

// attribute is a part of a declaration that members can read from a level on.
type attribute struct {
	level  int
	name   string
	isUsed bool
}

// newerAttributes lists the attributes that need a level. Those of a revision count only if the service gets another
// one.
func newerAttributes(s *Proposed) []attribute {
	rev, rollout, isNew := s.Spec, &s.Spec.Rollout, s.Action != core.ActionScale
	strategy := func(level int, name core.Strategy) attribute {
		return attribute{level, fmt.Sprintf("the strategy %q", name), isNew && rollout.Strategy == name}
	}
	return []attribute{
		strategy(core.LevelRolling, core.StrategyRolling),
		strategy(core.LevelDelivery, core.StrategyCanary),
		{core.LevelDelivery, "an analysis block", isNew && rollout.Analysis != nil},
		{core.LevelDelivery, "an approval block", isNew && rollout.Approval != nil},
		{core.LevelDelivery, "sticky", isNew && rollout.Sticky != 0},
		strategy(core.LevelApplications, core.StrategyRecreate),
		{core.LevelApplications, "a volume block", isNew && len(rev.Volumes) > 0},
		{core.LevelDelivery, "a volume of a container engine", isNew && usesEngineVolume(rev)},
		{core.LevelDelivery, "a task before or after snapshots", isNew && rev.HasSnapshotTasks()},
		{core.LevelDelivery, "snapshot = true in a volume", isNew && savesVolumes(rev)},
		{core.LevelScaling, "a metrics block", isNew && rev.Metrics != nil},
		{core.LevelDelivery, "the address of a service, allow_from or depends_on", isNew && usesNeighbours(rev)},
		{core.LevelScaling, "a scale block", s.scale != nil},
		{core.LevelApplications, "a patch block, or max_age", s.patch != nil},
		{core.LevelApplications, "a task", isNew && len(rev.Tasks) > 0},
		{core.LevelDelivery, "tls with acme", isNew && hasManagedCertificate(rev)},
		{core.LevelApplications, "a secret", isNew && len(rev.Secrets) > 0},
		{core.LevelPrograms, "a health check with a command or headers", isNew && hasCommandsOrHeaders(rev)},
		{core.LevelPrograms, "a port, a secret or instance.id in a config", isNew && hasConfigValues(rev)},
		{core.LevelPrograms, "a step with the weight 0", isNew && hasWeightZero(rev)},
		{core.LevelPrograms, "the mode of a config", isNew && hasConfigMode(rev)},
		{core.LevelPrograms, "a variable with . or - in its name", isNew && hasDottedVariable(rev)},
		{core.LevelResilience, "hosts or a setting of a route", isNew && slices.ContainsFunc(rev.Routes, hasHostsOrFilters)},
		{core.LevelResilience, "names", isNew && len(rev.Names) > 0},
		{core.LevelResilience, "the host or a port of a service", isNew && len(rev.ServiceValues) > 0},
		{core.LevelResilience, "called_at in a port", isNew && slices.ContainsFunc(rev.Ports, hasCalledAt)},
		{core.LevelResilience, "snapshot_by in a volume", isNew && hasSnapshotBy(rev)},
		{core.LevelResilience, "copies in a volume", isNew && hasCopies(rev)},
		{core.LevelResilience, "from in a volume", isNew && borrowsVolume(rev)},
		{core.LevelKeeping, "exact in a redirect", isNew && slices.ContainsFunc(rev.Routes, hasExactRedirect)},
		{core.LevelKeeping, core.InstancesEveryNode, isNew && rev.EveryNode},
		{core.LevelKeeping, "project", isNew && rev.Project != ""},
		{core.LevelKeeping, "early in a port", isNew && slices.ContainsFunc(rev.Ports, isEarly)},
		{core.LevelKeeping, "a task for drills", isNew && len(rev.DrillTasks()) > 0},
		{core.LevelKeeping, "allow_loopback", isNew && slices.ContainsFunc(rev.Health, allowsLoopback)},
		{core.LevelKeeping, "derive in a patch block", s.patch != nil && s.patch.Derive},
		{core.LevelKeeping, "start_deadline", isNew && rollout.StartDeadline != 0},
		{core.LevelVerified, "in_order or may_complete", isNew && (rev.InOrder || rev.MayComplete)},
		{core.LevelVerified, "limits_only", isNew && rev.LimitsOnly},
		{core.LevelVerified, "allow_closed or keep_unhealthy", isNew && slices.ContainsFunc(rev.Health, isLenient)},
		{core.LevelVerified, "local or must_exist", isNew && slices.ContainsFunc(rev.Volumes, describesSource)},
		{core.LevelWhole, "on in a task", isNew && len(rev.EnsembleTasks()) > 0},
		{core.LevelWhole, "backup_from", isNew && rev.Ensemble != nil && rev.Ensemble.BackupFrom != ""},
		{core.LevelWhole, "a task before_stop", isNew && len(rev.StopTasks()) > 0},
		{core.LevelWhole, "http in a port", isNew && support.HasHTTPPort(rev)},
		{core.LevelWhole, "direct or prefer", isNew && support.HasShortcut(rev)},
		{core.LevelOutcomes, "node_pool", isNew && rev.NodePool},
		{core.LevelOutcomes, "updates in a patch block", s.patch != nil && s.patch.Updates != ""},
	}
}

func isLenient(c core.HealthCheck) bool { return c.AllowClosed || c.KeepUnhealthy }

func describesSource(v core.VolumeSpec) bool { return v.Local || v.MustExist }

func allowsLoopback(c core.HealthCheck) bool { return c.AllowLoopback }

func isEarly(p core.Port) bool { return p.Early }

func hasExactRedirect(r core.RouteSpec) bool {
	return r.Filters != nil && slices.ContainsFunc(r.Filters.Redirects, func(to core.Redirect) bool { return to.Exact })
}

func hasHostsOrFilters(r core.RouteSpec) bool {
	return r.Filters != nil || r.HasWildcard() || r.Name != r.BlockName()
}

// hasWeightZero reports whether a canary begins without requests. Weights increase, so only the first one can be 0.
func hasWeightZero(s *core.Spec) bool {
	return len(s.Rollout.Canary) > 0 && s.Rollout.Canary[0].Weight == 0
}

// hasManagedCertificate reports whether instar obtains the certificate of any route of a service.
func hasManagedCertificate(s *core.Spec) bool {
	return slices.ContainsFunc(s.Routes, func(r core.RouteSpec) bool { return r.TLS.IsManaged() })
}

func hasConfigValues(s *core.Spec) bool {
	return slices.ContainsFunc(s.Mounts, func(m core.Mount) bool { return len(m.Values) > 0 })
}

func hasCommandsOrHeaders(s *core.Spec) bool {
	return slices.ContainsFunc(s.Health, func(c core.HealthCheck) bool {
		return c.Type == core.CheckCommand || len(c.Headers) > 0
	})
}

func hasConfigMode(s *core.Spec) bool {
	return slices.ContainsFunc(s.Mounts, func(m core.Mount) bool { return m.Mode != 0 })
}

func hasDottedVariable(s *core.Spec) bool {
	for name := range s.Env {
		if strings.ContainsAny(name, ".-") {
			return true
		}
	}
	return false
}

// usesEngineVolume reports whether a service has a named volume of a container engine.
func usesEngineVolume(s *core.Spec) bool {
	return slices.ContainsFunc(s.Volumes, func(v core.VolumeSpec) bool { return v.EngineName() != "" })
}

func borrowsVolume(s *core.Spec) bool {
	return slices.ContainsFunc(s.Volumes, func(v core.VolumeSpec) bool { return v.From != "" })
}

func hasSnapshotBy(s *core.Spec) bool {
	return slices.ContainsFunc(s.Volumes, func(v core.VolumeSpec) bool { return v.SnapshotBy != "" })
}

// savesVolumes reports whether rollouts of a service take a snapshot of a volume.
func savesVolumes(s *core.Spec) bool {
	return slices.ContainsFunc(s.Volumes, func(v core.VolumeSpec) bool { return v.Snapshot })
}

func usesNeighbours(s *core.Spec) bool {
	return len(s.Calls) > 0 || s.AllowFrom != nil || len(s.DependsOn) > 0
}
