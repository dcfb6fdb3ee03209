package patch

import (
	"fmt"
	"slices"
	"time"

	"github.com/instarhq/instar/core"
)

// keptPlan is the time for which a planned patch can be started.
const keptPlan = 7 * 24 * time.Hour

// Situation is the current state that a step depends on.
type Situation struct {
	Serves  core.Digest    // the only serving artifact; empty: none, or the service does not exist
	Busy    string         // reason why no rollout can start now
	Rollout *core.Rollout  // the rollout of the step
	Spec    core.PatchSpec // the service's patch block
	Was, Is Contents       // the contents of the artifacts From and To
	After   []string       // the services that go first, because this one is the primary of their ensemble

	Derivation Derivation // of a step that may derive
	Evidence   *Evidence  // for a derived To; nil: not known yet
}

// Advance returns the next state of a patch, the steps to start now, and the time of the next check; zero: after the
// next change.
func Advance(
	p core.Patch, look func(*core.PatchStep) Situation, now time.Time,
) (next core.Patch, begin []int, wake time.Time) {
	if p.State.Over() {
		return p, nil, wake
	}
	p.Steps = slices.Clone(p.Steps)
	situations := make([]Situation, len(p.Steps))
	failed := map[core.Digest]string{}
	for i := range p.Steps {
		s := &p.Steps[i]
		situations[i] = look(s)
		follow(s, &situations[i], &p, now)
		if s.State == core.StepFailed {
			failed[s.To.Digest] = s.Service
		}
	}
	rolling, over := 0, 0
	for i := range p.Steps {
		s := &p.Steps[i]
		if by := failed[s.To.Digest]; by != "" && (s.State == core.StepReady || s.State == core.StepScanning) {
			s.State, s.Note = core.StepRefused, fmt.Sprintf("the same replacement has failed in service %s", by)
		}
		if s.State == core.StepRolling {
			rolling++
		}
		if s.State.Over() {
			over++
		}
	}
	if over == len(p.Steps) {
		p.State, p.Ended = core.PatchDone, now.UTC().Round(0)
		return p, nil, wake
	}
	if p.State == core.PatchPlanned && now.Sub(p.Started) > keptPlan {
		p.State, p.Ended = core.PatchCancelled, now.UTC().Round(0)
	}
	if p.State != core.PatchRunning || rolling > 0 {
		return p, nil, wake
	}
	begin, wake = nextWave(&p, situations, now)
	return p, begin, wake
}

// nextWave returns the steps that start now. Each wave can be twice as large as the previous one.
func nextWave(p *core.Patch, situations []Situation, now time.Time) (begin []int, wake time.Time) {
	most := p.AtOnce
	if p.Wave < 16 {
		most = min(most, 1<<p.Wave)
	}
	for i := range p.Steps {
		s := &p.Steps[i]
		if s.State != core.StepReady || len(begin) == most {
			continue
		}
		goesFirst := func(other core.PatchStep) bool {
			return !other.State.Over() && slices.Contains(situations[i].After, other.Service)
		}
		is, begins := InWindow(situations[i].Spec.Windows, now)
		switch {
		case !is && !p.AnyTime:
			s.Note = "it waits for a window of the service"
			wake = earlier(wake, begins)
		case situations[i].Busy != "":
			s.Note = "it waits: " + situations[i].Busy
		case slices.ContainsFunc(p.Steps, goesFirst):
			s.Note = "it waits: the primary goes last"
		default:
			begin = append(begin, i)
		}
	}
	if len(begin) > 0 {
		p.Wave++
		for _, i := range begin {
			p.Steps[i].Wave, p.Steps[i].Note = p.Wave, ""
		}
	}
	return begin, wake
}

func idsOf(all []core.Vulnerability) (ids []string) {
	for i := range all {
		if !slices.Contains(ids, all[i].ID) {
			ids = append(ids, all[i].ID)
		}
	}
	return ids
}

// follow updates the state of a step.
func follow(s *core.PatchStep, now *Situation, p *core.Patch, at time.Time) {
	switch s.State {
	case core.StepScanning, core.StepReady:
		if now.Serves != s.From.Digest {
			s.State, s.Note = core.StepSkipped, "the service has been changed since"
			return
		}
		if !s.IsDeriving() {
			judge(s, now, p, at)
		}
		if !s.IsDeriving() {
			return
		}
		if why := now.WhyNotDerive(p, at); why != "" {
			s.State, s.Note = core.StepRefused, CannotDerive+why
		}
	case core.StepRolling:
		r := now.Rollout
		switch {
		case r == nil:
			s.State, s.Note = core.StepSkipped, "the service has been deleted"
		case r.Phase.Good():
			s.State = core.StepPatched
		case r.Phase == core.RolloutSuperseded:
			s.State, s.Note = core.StepSkipped, "another change of the service has taken its place"
		case r.Phase.Over():
			s.State, s.Note = core.StepFailed, "rollout "+r.ID()+" "+r.Phase.String()
			if r.Failure != nil {
				s.Note += ": " + r.Failure.Message
			}
		}
	}
}

// judge decides whether the replacement of a step may be rolled out.
func judge(s *core.PatchStep, now *Situation, p *core.Patch, at time.Time) {
	if s.From.IsDerived() && !s.To.IsDerived() {
		judgeReturn(s, now, p, at)
		return
	}

	fixes, refusal := Compare(&now.Was, &now.Is, p.Vulnerability)
	switch {
	case refusal != "":
		Reject(s, now, p, refusal)
	case len(fixes) == 0: // not known yet
	case p.Auto && !IsDue(&now.Spec, &fixes[0]):
		Reject(s, now, p,
			fmt.Sprintf("the replacement fixes nothing that is patched by itself, but %s (%s)", fixes[0].ID, fixes[0].Severity))
	case s.State == core.StepReady:
	case s.To.IsDerived():
		acceptDerived(s, now, fixes)
	default:
		s.State, s.Note, s.Fixes = core.StepReady, "", idsOf(fixes)
	}
}
