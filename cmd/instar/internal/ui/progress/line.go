package progress

import (
	"fmt"
	"time"

	"github.com/instarhq/instar/cmd/instar/internal/ui/table"
	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/decide/undo"
	"github.com/instarhq/instar/sdk/kit/english"
)

// Line says in a sentence what a rollout does. It has nothing that changes with the clock or with each instance.
// It is empty for a switch of all traffic, which takes only milliseconds.
func Line(v *core.RolloutView) string {
	text := describePhase(&v.Rollout, &v.Progress)
	if v.Progress.Undecided != "" && !v.Rollout.Phase.Done() {
		text = "it waits for " + v.Progress.Undecided
	}
	return table.Clean(text)
}

func describePhase(r *core.Rollout, p *core.Progress) string {
	switch r.Phase {
	case core.RolloutProvisioning, core.RolloutVerifying:
		return describeStart(r, p)
	case core.RolloutApproving:
		return fmt.Sprintf("revision %d has %d of %s; to give one: instar rollout approve %s",
			r.To, len(r.Approvals), english.Count(neededApprovals(r), "approval"), r.Service)
	case core.RolloutCanary:
		return describeCanary(r, p)
	case core.RolloutSwitching:
		if r.Current().Replace {
			return fmt.Sprintf("replacing the old instances with those of revision %d", r.To)
		}
		return ""
	case core.RolloutBaking:
		if p.BakeUntil.IsZero() {
			return ""
		}
		return fmt.Sprintf("revision %d has the traffic, and is watched until %s",
			r.To, p.BakeUntil.Local().Format(time.TimeOnly))
	case core.RolloutRetiring:
		return describeWarm(r, p)
	case core.RolloutSucceeded:
		return describeSuccess(r)
	case core.RolloutRollingBack:
		return "rolling back: " + why(r)
	case core.RolloutRolledBack:
		return "rolled back: " + why(r)
	}
	return r.Phase.String()
}

func describeStart(r *core.Rollout, p *core.Progress) string {
	switch {
	case r.Failure != nil:
		return "starting another instance after a failure: " + r.Failure.Message
	case r.Kind == core.RolloutRollback: // its instances may be warm
		return fmt.Sprintf("preparing revision %d", r.To)
	}
	return fmt.Sprintf("starting and checking %s of revision %d", english.Count(p.Wanted, "instance"), r.To)
}

func neededApprovals(r *core.Rollout) int {
	if spec := r.Current().Approval; spec != nil {
		return spec.By
	}
	return 1
}

func describeCanary(r *core.Rollout, p *core.Progress) string {
	text := fmt.Sprintf("revision %d gets %d %% of the requests", r.To, r.Current().Weight)
	switch {
	case r.Canary.Paused != "":
		return text + "; " + r.Canary.Paused
	case !p.StepUntil.IsZero():
		return text + " until " + p.StepUntil.Local().Format(time.TimeOnly)
	case r.Current().Manual:
		return text + "; to go on: instar rollout promote " + r.Service
	}
	return text
}

// describeSuccess names the end of a rollout whose new revision has kept the traffic.
func describeSuccess(r *core.Rollout) string {
	if r.Result() != core.ResultGood {
		return "ended with a warning"
	}
	return core.RolloutSucceeded.String()
}

func describeWarm(r *core.Rollout, p *core.Progress) string {
	if !r.KeepsWarm() || p.KeepUntil.IsZero() {
		return describeSuccess(r)
	}

	text := fmt.Sprintf("revision %d stays warm until %s", r.From, table.Clock(p.KeepUntil))
	if command := undo.Command(r); command != "" && undo.Goal(r) == r.From {
		text += "; to return to it: " + command
	}
	return text
}

// describeProgress says how far the current phase is; empty: that cannot be counted.
func describeProgress(r *core.Rollout, p *core.Progress) string {
	switch {
	case r.Phase <= core.RolloutVerifying && len(p.Fetches) > 0:
		return fetched(p.Fetches)
	case r.Phase <= core.RolloutVerifying:
		return fmt.Sprintf("%d of %d healthy", p.Healthy, p.Wanted)
	case r.Phase == core.RolloutSwitching && r.Current().Replace:
		return fmt.Sprintf("%d of %d replaced", p.Replaced, p.Wanted)
	}
	return ""
}
