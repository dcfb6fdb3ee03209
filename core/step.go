package core

import (
	"cmp"
	"slices"
	"time"
)

// Step is one step of a rollout. The strategy is compiled into steps when the rollout begins, and the planner executes
// them in order. No other code reads the strategy.
type Step struct {
	Phase RolloutPhase `json:"phase"` // the rollout's phase during the step
	// Keep leaves the old revision at full size beside the new one.
	Keep bool `json:"keep,omitempty"`
	// Replace replaces old instances with new ones a few at a time, within the limits of Rollout.Rolling.
	Replace bool `json:"replace,omitempty"`
	// Recreate ends the old revision before the new one starts. Requests wait meanwhile.
	Recreate bool `json:"recreate,omitempty"`
	// Preview runs the smoke checks through a preview of the routes.
	Preview bool `json:"preview,omitempty"`
	// Weight is the share of the requests, in percent, that the new revision gets while the old one serves the others.
	Weight int `json:"weight,omitempty"`
	// Manual lets the step last until an operator ends it.
	Manual bool `json:"manual,omitempty"`
	// Pause is the duration of a step that waits for nothing else.
	Pause Duration `json:"pause,omitempty"`
	// Analysis compares the revisions during the step, and must pass at its end; nil: nothing is compared.
	Analysis *AnalysisSpec `json:"analysis,omitempty"`
	// Approval is needed before the step ends; nil: none.
	Approval *ApprovalSpec `json:"approval,omitempty"`
	// Tasks run during the step, one after the other, and must succeed. Those of a rollback need not.
	Tasks []string `json:"tasks,omitempty"`
}

// CompileSteps returns the rollout's steps. If it has none, because it is new or was begun by an older version, they
// are compiled from spec, which must be that of To.
func (r *Rollout) CompileSteps(spec *RolloutSpec) []Step {
	if len(r.Steps) > 0 {
		return r.Steps
	}
	preview, bake, analysis := true, spec.Bake, spec.Analysis
	if r.Kind == RolloutRollback { // To was verified before
		preview, bake = false, 0
	}
	if bake == 0 || r.From == 0 { // there is no time, or nothing to compare with
		analysis = nil
	}
	if r.Rolling != nil {
		steps := []Step{
			{Phase: RolloutProvisioning, Replace: true},
			{Phase: RolloutVerifying, Replace: true, Preview: preview},
		}
		return append(r.addApproval(steps, spec),
			Step{Phase: RolloutSwitching, Replace: true},
			Step{Phase: RolloutBaking, Pause: bake, Analysis: analysis})
	}
	if r.Recreate {
		return []Step{
			{Phase: RolloutProvisioning, Recreate: true},
			// requests must not wait for an empty preview
			{Phase: RolloutVerifying, Recreate: true, Preview: preview && len(spec.Smoke) > 0},
			{Phase: RolloutSwitching, Recreate: true},
			{Phase: RolloutBaking, Recreate: true, Pause: bake, Analysis: analysis},
		}
	}
	steps := []Step{
		{Phase: RolloutProvisioning, Keep: true},
		{Phase: RolloutVerifying, Keep: true, Preview: preview},
	}
	steps = r.addApproval(steps, spec)
	if r.From != 0 && r.Kind != RolloutRollback {
		for _, canary := range spec.Canary {
			steps = append(steps, Step{
				Phase: RolloutCanary, Keep: true, Preview: true, Weight: canary.Weight, Pause: canary.Pause, Manual: canary.Manual,
				Analysis: cmp.Or(canary.Analysis, spec.Analysis), Approval: canary.Approval,
			})
		}
	}
	steps = append(steps,
		Step{Phase: RolloutSwitching, Keep: true},
		Step{Phase: RolloutBaking, Keep: true, Pause: bake, Analysis: analysis})
	if r.From == 0 {
		return steps
	}
	return append(steps, Step{Phase: RolloutRetiring, Keep: true, Pause: spec.KeepPrevious})
}

// addApproval adds the step in which people approve a verified revision. Its instances are treated as while it is
// verified. A rollback needs no approval.
func (r *Rollout) addApproval(steps []Step, spec *RolloutSpec) []Step {
	if spec.Approval == nil || r.Kind == RolloutRollback {
		return steps
	}
	step := steps[len(steps)-1]
	step.Phase, step.Approval = RolloutApproving, spec.Approval
	return append(steps, step)
}

// Step returns the first step of a phase, or an empty one if the rollout has none for it. A rollout goes back in the
// way in which it came.
func (r *Rollout) Step(phase RolloutPhase) Step {
	if phase == RolloutRollingBack {
		if r.Recreate {
			return Step{Phase: phase, Recreate: true}
		}
		// Before the switch, only revisions that served beside From must be replaced.
		return Step{Phase: phase, Replace: r.SwitchedAt.IsZero() || r.Step(RolloutSwitching).Replace}
	}
	for _, step := range r.CompileSteps(&RolloutSpec{}) {
		if step.Phase == phase {
			return step
		}
	}
	return Step{}
}

// CurrentIndex returns the index of the step that the rollout is in; -1: it has none for its phase.
func (r *Rollout) CurrentIndex() int {
	if r.Phase == RolloutCanary && r.Canary != nil {
		return r.Canary.Step
	}
	return slices.IndexFunc(r.Steps, func(s Step) bool { return s.Phase == r.Phase })
}

// Measured returns since when measurements count for the analysis of the current step. It is zero while the step has
// not begun, or has no analysis.
func (r *Rollout) Measured() time.Time {
	switch {
	case r.Current().Analysis == nil, r.Suspended != "":
		return time.Time{}
	case r.Phase == RolloutCanary && r.Canary != nil:
		return r.Canary.Since
	case r.Phase == RolloutBaking:
		return r.ConfirmedAt
	}
	return time.Time{}
}

// Current returns the step that the rollout is in.
func (r *Rollout) Current() Step {
	if r.Phase == RolloutCanary && r.Canary != nil && r.Canary.Step < len(r.Steps) {
		return r.Steps[r.Canary.Step]
	}
	return r.Step(r.Phase)
}
