package progress

import (
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/instarhq/instar/cmd/instar/internal/ui/table"
	"github.com/instarhq/instar/core"
)

// log writes one line for each transition.
type log struct {
	w      io.Writer
	last   map[string]string
	phases map[string]core.RolloutPhase // the last phase that was printed
	output map[string]string            // the last output of ended instances that was printed
	waits  map[string]waiting
}

// waiting is what a rollout waits for.
type waiting struct {
	text    string
	since   time.Time
	printed bool
}

// reportWaitAfter is how long a rollout waits for the same thing before a line says so.
const reportWaitAfter = 3 * time.Second

func newLog(w io.Writer) *log {
	return &log{
		w: w, last: map[string]string{}, phases: map[string]core.RolloutPhase{}, output: map[string]string{},
		waits: map[string]waiting{},
	}
}

func (l *log) Show(views []core.RolloutView, now time.Time) error {
	for i := range views {
		id, line := views[i].Rollout.ID(), Line(&views[i])
		if l.last[id] == line {
			if why := l.longWait(&views[i], now); why != "" {
				if _, err := fmt.Fprintf(l.w, "%s: %s waits for %s\n", id, views[i].Rollout.Phase, why); err != nil {
					return err
				}
			}
			continue
		}
		if switched := l.missedSwitch(&views[i]); switched != "" {
			line = switched + "\n" + id + ": " + line
		}
		l.last[id] = Line(&views[i])
		l.phases[id] = max(l.phases[id], views[i].Rollout.Phase)
		if _, err := fmt.Fprintf(l.w, "%s: %s\n%s", id, line, l.lastOutput(&views[i].Rollout)); err != nil {
			return err
		}
	}
	return nil
}

// longWait returns what a rollout waits for if that is a task, a driver or its ensemble, if no instance can start for
// lack of resources, or if all are healthy but it does not switch, for example because of a port in use. It returns it
// once, and only after the wait has lasted for a while.
func (l *log) longWait(v *core.RolloutView, now time.Time) string {
	id, text := v.Rollout.ID(), v.Progress.Waiting
	isCreating := v.Rollout.Phase < core.RolloutCanary && v.Progress.Created < v.Progress.Wanted
	switch {
	case v.Rollout.Phase == core.RolloutProvisioning && strings.Contains(text, "room for "):
		text = "free resources: " + text
	case strings.Contains(text, "cannot end yet"), strings.Contains(text, "paused by its analysis"):
		text = "its analysis: " + text
	case strings.Contains(text, "instar rollout approve"): // also in a canary step
	case strings.HasPrefix(text, "task "), strings.HasPrefix(text, "its turn"), strings.HasPrefix(text, "its ensemble"):
	case (isCreating || v.Rollout.Phase == core.RolloutVerifying) && len(v.Progress.Troubles) > 0 && v.Rollout.Failure == nil:
		t := v.Progress.Troubles[0]
		text = t.Instance + " on " + t.Node + ": " + t.Message
	case v.Rollout.Phase >= core.RolloutBaking || v.Rollout.Phase == core.RolloutCanary ||
		v.Progress.Healthy < v.Progress.Wanted:
		text = ""
	}
	w := l.waits[id]
	if w.text != text {
		w = waiting{text: text, since: now}
	}
	report := text != "" && !w.printed && now.Sub(w.since) >= reportWaitAfter
	w.printed = w.printed || report
	l.waits[id] = w
	if !report {
		return ""
	}
	return table.Clean(text)
}

// lastOutput returns the last output of an instance that ended before the switch, unless it has been printed.
func (l *log) lastOutput(r *core.Rollout) string {
	if r.Failure == nil || r.Phase >= core.RolloutSwitching {
		return ""
	}
	var out strings.Builder
	for _, line := range r.Failure.Logs {
		fmt.Fprintf(&out, "    | %s\n", table.Clean(line))
	}
	// The output may contain paths with the id of the instance.
	instance, _, _ := strings.Cut(r.Failure.Message, " on ")
	text := strings.ReplaceAll(out.String(), instance, "")
	if l.output[r.ID()] == text {
		return ""
	}
	l.output[r.ID()] = text
	return out.String()
}

// missedSwitch returns the line for a switch that happened between two updates, because it takes only milliseconds. A
// rollout that was done before the first update has no such line.
func (l *log) missedSwitch(v *core.RolloutView) string {
	r := v.Rollout
	printed, watched := l.phases[r.ID()]
	entered := slices.ContainsFunc(r.History, func(h core.PhaseEntry) bool { return h.Phase == core.RolloutSwitching })
	if !watched && r.Phase.Done() || printed >= core.RolloutSwitching || r.Phase <= core.RolloutSwitching || !entered ||
		r.Step(core.RolloutSwitching).Replace {
		return ""
	}
	r.Phase = core.RolloutSwitching
	return Line(&core.RolloutView{Rollout: r, Progress: v.Progress})
}
