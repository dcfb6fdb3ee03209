package problems

import (
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/decide/patch"
	"github.com/instarhq/instar/core/state"
)

// sourcePatience is how long the source of an artifact may fail until that is a warning. Registries have short outages,
// and no instance depends on this one.
const sourcePatience = 3 * time.Hour

// updateRisks returns the services that have a newer artifact, and those of which that is not known.
func updateRisks(v *state.View, now time.Time) (out []core.Risk) {
	for _, p := range state.Patchings.All(v) {
		if p.Unchecked != nil && p.Spec.Updates != "" {
			out = append(out, uncheckedRisk(&p, now))
		}
		if newer, replaced := state.NewerOf(v, &p); newer != nil {
			out = append(out, newerRisk(&p, &replaced.Spec, now))
		}
	}
	return out
}

func uncheckedRisk(p *core.Patching, now time.Time) core.Risk {
	severity := core.SeverityNotice
	if now.Sub(p.Unchecked.Since) >= sourcePatience {
		severity = core.SeverityWarning
	}
	hint := core.Hintf("check the registry or the file; `%s` names the source", core.Command("service show", p.Service))
	r := serviceRisk(p.Service, core.ProblemUpdatesUnknown, severity, hint,
		"it is not known whether service %s has a newer artifact", p.Service)
	r.Since, r.Cause = p.Unchecked.Since, &core.Failure{Message: p.Unchecked.Message}
	r.Next = "asks the source again"
	return r
}

func newerRisk(p *core.Patching, service *core.Spec, now time.Time) core.Risk {
	code, severity := core.ProblemNewerArtifact, core.SeverityNotice
	var hint core.Hint
	switch releases := patch.Releases(&p.Spec, service); {
	case releases && patch.IsOutdated(&p.Spec, p.Newer, now):
		code, severity = core.ProblemOutdated, core.SeverityWarning
		hint = outdatedHint(p)
	case p.Newer.TakenBack:
		hint = takenBackHint(p)
	case !releases && p.Newer.Artifact.Source == service.Artifact.Source:
		hint = core.Hintf("to release it, apply the service again")
	case !releases:
		hint = core.Hintf("to release it, declare this version, and apply the service")
	}

	r := serviceRisk(p.Service, code, severity, hint, "service %s has a newer artifact, %s; %s",
		p.Service, patch.DescribeNewer(p.Newer.Artifact), patch.DescribeNext(&p.Spec, service, p.Newer, now))
	r.Since = p.Newer.BehindSince
	return r
}

func takenBackHint(p *core.Patching) core.Hint {
	return core.Hintf("`%s` shows why", core.Command("rollout list", p.Service))
}

func outdatedHint(p *core.Patching) core.Hint {
	switch {
	case p.Newer.TakenBack:
		return takenBackHint(p)
	case p.Newer.Refusal != "":
		return core.Hintf("mend the cause of the refusal; instar tries again by itself")
	case p.Newer.Seen.After(p.Newer.BehindSince):
		return core.Hintf("the source changes before an artifact is released: shorten min_age, or add a window")
	}
	return core.Hintf("check the windows of its patch block, and `%s`", core.Command("service show", p.Service))
}
