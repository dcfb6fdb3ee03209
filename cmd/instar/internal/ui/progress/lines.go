// Package progress shows the progress of rollouts: on a terminal as a block that is redrawn in place, elsewhere as one
// line for each phase.
package progress

import (
	"fmt"
	"strings"
	"time"

	"github.com/instarhq/instar/cmd/instar/internal/ui/table"
	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/decide/undo"
)

// marks before a phase.
const (
	markDone   = "✔"
	markNow    = "●"
	markLater  = "○"
	markFailed = "✘"
)

// Lines draws one rollout.
func Lines(v *core.RolloutView, now time.Time, style table.Style) []string {
	r := &v.Rollout
	end := now
	if !r.EndedAt.IsZero() {
		end = r.EndedAt
	}
	title := "rollout " + r.ID()
	if r.Kind == core.RolloutRollback {
		title += " (rollback)"
	}
	out := []string{table.Pad(style.Bold(title), 67) + style.Faint(clock(end.Sub(r.Started)))}
	reached := lastStep(r)
	drawn := core.RolloutPhase(0)
	for _, step := range r.CompileSteps(&core.RolloutSpec{}) {
		if step.Phase != drawn { // the steps of a canary have one line
			out = append(out, stepLine(v, step.Phase, reached, now, style))
		}
		drawn = step.Phase
	}
	if r.Phase == core.RolloutRollingBack || (r.Phase.Over() && !r.Phase.Good()) {
		out = append(out, fmt.Sprintf(" %s %s  %s",
			style.Bad(markFailed), table.Pad(r.Phase.String(), 13), table.Clean(why(r))))
	}
	if v.Progress.Waiting != "" && !r.Phase.Done() {
		out = append(out, style.Faint("   waiting: ")+table.Clean(v.Progress.Waiting))
	}
	isGoalWarm := r.Phase == core.RolloutRetiring && r.KeepsWarm() && undo.Goal(r) == r.From
	if command := undo.Command(r); isGoalWarm && command != "" {
		out = append(out, style.Faint("   to return to it: ")+command)
	}
	if !r.Phase.Done() {
		out = append(out, fetchLines(v.Progress.Fetches, style)...)
	}
	for _, t := range head(v.Progress.Troubles, 3) {
		out = append(out, fmt.Sprintf("   %s %s on %s: %s", style.Bad("!"), t.Instance, t.Node, table.Clean(t.Message)))
	}
	if more := len(v.Progress.Troubles) - 3; more > 0 {
		out = append(out, fmt.Sprintf("     and %d more", more))
	}
	return out
}

// lastStep is the phase of the last step that the rollout has begun.
func lastStep(r *core.Rollout) core.RolloutPhase {
	if r.Phase <= core.RolloutSucceeded {
		return r.Phase
	}
	reached := core.RolloutProvisioning
	for _, h := range r.History {
		if h.Phase <= core.RolloutRetiring {
			reached = max(reached, h.Phase)
		}
	}
	return reached
}

func stepLine(v *core.RolloutView, step, reached core.RolloutPhase, now time.Time, style table.Style) string {
	mark, detail := style.Faint(markLater), ""
	switch {
	case step == v.Rollout.Phase:
		mark, detail = style.Warn(markNow), stepDetail(v, step, now)
	case step < reached || (step == reached && v.Rollout.Phase.Good()):
		mark, detail = style.Good(markDone), stepDetail(v, step, now)
	case step == reached && (v.Rollout.Phase.Over() || v.Rollout.Phase == core.RolloutRollingBack):
		mark, detail = style.Bad(markFailed), stepDetail(v, step, now)
	case step == reached:
		mark, detail = style.Warn(markNow), stepDetail(v, step, now)
	}
	return strings.TrimRight(fmt.Sprintf(" %s %s  %s", mark, table.Pad(step.String(), 13), detail), " ")
}

func stepDetail(v *core.RolloutView, step core.RolloutPhase, now time.Time) string {
	r, p := &v.Rollout, &v.Progress
	if hasEnded := r.Phase.Over() && p.Created == 0; hasEnded && step <= core.RolloutVerifying {
		return "" // the counts are those of now
	}

	switch step {
	case core.RolloutProvisioning:
		nodes := ""
		if len(p.Nodes) > 0 {
			nodes = "on " + strings.Join(p.Nodes, " ")
		}
		return columns(fmt.Sprintf("%d/%d created", p.Created, p.Wanted), nodes)
	case core.RolloutVerifying:
		smoke := ""
		if p.Total > 0 {
			smoke = fmt.Sprintf("smoke %d/%d", p.Passed, p.Total)
		}
		return columns(fmt.Sprintf("%d/%d healthy", p.Healthy, p.Wanted), smoke)
	case core.RolloutApproving:
		return approving(r)
	case core.RolloutCanary:
		return canary(r, p)
	case core.RolloutSwitching:
		return columns(fmt.Sprintf("to revision %d", r.To), switched(r, p))
	case core.RolloutBaking:
		return baking(r, p, now)
	case core.RolloutRetiring:
		return retiring(r, p)
	}
	return ""
}

// approving says how many people have approved, and how to.
func approving(r *core.Rollout) string {
	spec := r.Current().Approval
	if r.Phase != core.RolloutApproving || spec == nil {
		return ""
	}
	return columns(fmt.Sprintf("%d/%d approvals", len(r.Approvals), spec.By), "instar rollout approve "+r.Service)
}

// canary says what part of the requests the new revision gets, and until when.
func canary(r *core.Rollout, p *core.Progress) string {
	if r.Phase != core.RolloutCanary {
		return ""
	}
	until := ""
	switch {
	case r.Canary.Paused != "":
		until = r.Canary.Paused
	case !p.StepUntil.IsZero():
		until = "until " + p.StepUntil.Local().Format(time.TimeOnly)
	case r.Current().Manual:
		until = "until: instar rollout promote " + r.Service
	}
	return columns(fmt.Sprintf("%d %% of the requests", r.Current().Weight), until)
}

func switched(r *core.Rollout, p *core.Progress) string {
	gradual := r.Step(core.RolloutSwitching).Replace
	if gradual && r.ConfirmedAt.IsZero() {
		return replaced(p)
	}
	if !r.ConfirmedAt.IsZero() {
		text := "confirmed"
		if len(p.Confirmed) > 0 {
			text += " by " + strings.Join(p.Confirmed, " ")
		}
		if gradual {
			return fmt.Sprintf("%s after %s", text, r.ConfirmedAt.Sub(r.SwitchedAt).Round(time.Second))
		}
		return fmt.Sprintf("%s in %d ms", text, r.ConfirmedAt.Sub(r.SwitchedAt).Milliseconds())
	}
	if len(p.Pending) > 0 {
		return "not yet confirmed by " + strings.Join(p.Pending, " ")
	}
	return ""
}

// replaced is the progress of a rolling rollout.
func replaced(p *core.Progress) string {
	text := fmt.Sprintf("%d/%d replaced", p.Replaced, p.Wanted)
	if p.Left > 0 {
		text += fmt.Sprintf(", %d to go", p.Left)
	}
	return text
}

func baking(r *core.Rollout, p *core.Progress, now time.Time) string {
	if p.BakeUntil.IsZero() || r.Phase != core.RolloutBaking {
		return ""
	}
	total := p.BakeUntil.Sub(r.PhaseAt)
	return columns(fmt.Sprintf("%s of %s", short(min(now.Sub(r.PhaseAt), total)), short(total)),
		fmt.Sprintf("%d/%d healthy%s", p.Healthy, p.Wanted, warm(r, p)))
}

func warm(r *core.Rollout, p *core.Progress) string {
	if !r.Current().Keep {
		return ""
	}
	return fmt.Sprintf(", %d warm", p.Warm)
}

func retiring(r *core.Rollout, p *core.Progress) string {
	if !r.KeepsWarm() || p.KeepUntil.IsZero() {
		return ""
	}
	return fmt.Sprintf("revision %d stays warm until %s", r.From, table.Clock(p.KeepUntil))
}

func columns(left, right string) string {
	if right == "" {
		return left
	}
	return table.Pad(left, 21) + " " + right
}

func why(r *core.Rollout) string {
	if r.Phase == core.RolloutSuperseded {
		return r.LastNote()
	}
	if r.Failure != nil {
		return r.Failure.Message
	}
	return r.Reason
}

func clock(d time.Duration) string {
	d = max(d, 0)
	return fmt.Sprintf("%02d:%02d", int(d.Minutes()), int(d.Seconds())%60)
}

func short(d time.Duration) string {
	d = max(d, 0)
	return fmt.Sprintf("%d:%02d", int(d.Minutes()), int(d.Seconds())%60)
}

func head[T any](items []T, n int) []T { return items[:min(n, len(items))] }
