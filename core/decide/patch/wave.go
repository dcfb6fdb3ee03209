package patch

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/sdk/kit/english"
)

// keptPlan is the time for which a planned patch can be started.
const keptPlan = 7 * 24 * time.Hour

// Retries is how often an artifact is tried again after outages of something else, each time after RetryAfter. A
// release that breaks the old revision, too, looks like such an outage.
const (
	Retries    = 2
	RetryAfter = time.Hour
)

// Situation is the current state that a step depends on.
type Situation struct {
	Serves  core.Digest    // the only serving artifact; empty: none, or the service does not exist
	Busy    string         // reason why no rollout can start now
	Rollout *core.Rollout  // the rollout of the step
	Outages int            // how many rollouts of the artifact To have met an outage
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
			wake = earlier(wake, watchedUntil(situations[i].Rollout))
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
		followRollout(s, now, at)
	}
}

// followRollout ends a step with the result of its rollout.
func followRollout(s *core.PatchStep, now *Situation, at time.Time) {
	r := now.Rollout
	if r == nil {
		s.State, s.Note = core.StepSkipped, "the service has been deleted"
		return
	}
	if r.Result() == core.ResultPending || at.Before(watchedUntil(r)) {
		return
	}

	s.Result = r.Result()
	switch {
	case s.Result == core.ResultSuperseded:
		s.State, s.Note = core.StepSkipped, "another change of the service has taken its place"
	case !s.Result.IsFailure():
		s.State, s.Note = core.StepPatched, r.Warning()
	case r.Failure == nil:
		s.State, s.Note = core.StepFailed, cmp.Or(r.Warning(), "rollout "+r.ID()+" "+r.Phase.String())
	default:
		s.State, s.Note = core.StepFailed, "rollout "+r.ID()+" "+r.Phase.String()+": "+r.Failure.Message
		s.Retry = r.HasMetOutage() && now.Outages <= Retries
	}
}

// watchedUntil returns the latest time at which it is known whether an outage was the cause of a rollback; zero: it is
// known, or there was none. r may be nil.
func watchedUntil(r *core.Rollout) time.Time {
	if r == nil || !r.Phase.Over() || !r.WatchesReturn() {
		return time.Time{}
	}
	return r.EndedAt.Add(2 * core.ReturnWatch) // the leader needs a moment to store the result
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
		s.Left = nameSevere(now.Is.Open)
	}
}

// nameSevere names the vulnerabilities that are exploited, critical or high, the worst first.
func nameSevere(open []core.Vulnerability) (names []string) {
	for _, v := range without(open, nil) {
		if badness(&v) <= core.AdvisoryHigh.Rank() {
			names = append(names, fmt.Sprintf("%s (%s) in %s %s", v.ID, v.Severity, v.Package, v.Version))
		}
	}
	return english.Shorten(names, maxLeft)
}
