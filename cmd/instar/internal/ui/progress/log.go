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

// log writes one line for each phase. Only in a long phase it also says how far that is.
type log struct {
	w      io.Writer
	last   map[string]said
	output map[string]string // the last output of an instance that was printed
	waits  map[string]waiting
}

// said is what the log has printed last about a rollout.
type said struct {
	phase, progress string
	at              time.Time
}

// progressEvery is the shortest time between a line and one about the progress.
const progressEvery = 30 * time.Second

// waiting is what a rollout waits for.
type waiting struct {
	text    string
	since   time.Time
	printed bool
}

// reportWaitAfter is how long a rollout waits for the same thing before a line says so.
const reportWaitAfter = 3 * time.Second

func newLog(w io.Writer) *log {
	return &log{w: w, last: map[string]said{}, output: map[string]string{}, waits: map[string]waiting{}}
}

func (l *log) Show(views []core.RolloutView, now time.Time) error {
	for i := range views {
		if text := l.news(&views[i], now); text != "" {
			if _, err := fmt.Fprintf(l.w, "%s: %s", views[i].Rollout.ID(), text); err != nil {
				return err
			}
		}
	}
	return nil
}

// news returns the lines to print about a rollout; empty: none.
func (l *log) news(v *core.RolloutView, now time.Time) string {
	id, phase := v.Rollout.ID(), Line(v)
	last := l.last[id]
	if phase != "" && phase != last.phase {
		l.last[id] = said{phase: phase, at: now}
		return phase + "\n" + l.lastOutput(&v.Rollout)
	}
	if why := l.longWait(v, now); why != "" {
		return "waiting: " + why + "\n"
	}
	if t := troubleWithOutput(v); t != nil {
		if lines := l.newOutput(id, t.Instance, t.Logs); lines != "" {
			return "the last lines of " + t.Instance + ":\n" + lines
		}
	}

	progress := describeProgress(&v.Rollout, &v.Progress)
	if progress == "" || progress == last.progress || now.Sub(last.at) < progressEvery {
		return ""
	}
	l.last[id] = said{phase: last.phase, progress: progress, at: now}
	return progress + "\n"
}

// longWait returns what a rollout waits for if that is a task, a driver or its ensemble, if no instance can start for
// lack of resources, or if all are healthy but it does not switch, for example because of a port in use. It returns it
// once, and only after the wait has lasted for a while.
func (l *log) longWait(v *core.RolloutView, now time.Time) string {
	id, text := v.Rollout.ID(), v.Progress.Waiting
	isCreating := v.Rollout.Phase < core.RolloutCanary && v.Progress.Created < v.Progress.Wanted
	hasTrouble := len(v.Progress.Troubles) > 0 && v.Rollout.Failure == nil
	switch {
	case v.Rollout.Phase == core.RolloutProvisioning && v.Progress.WaitsFor(core.WaitForRoom):
		text = "no room: " + text
	case v.Progress.WaitsFor(core.WaitForAnalysis, core.WaitForApproval, core.WaitForTask, core.WaitForEnsemble):
	case (isCreating || v.Rollout.Phase == core.RolloutVerifying) && hasTrouble:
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
	return l.newOutput(r.ID(), r.Failure.InstanceID(), r.Failure.Logs)
}

// newOutput formats the output of an instance of a rollout, unless it has been printed.
func (l *log) newOutput(rollout, instance string, lines []string) string {
	out := formatOutput(lines)
	text := strings.ReplaceAll(out, instance, "") // the output may contain paths with the id of the instance
	if l.output[rollout] == text {
		return ""
	}
	l.output[rollout] = text
	return out
}

func formatOutput(lines []string) string {
	var out strings.Builder
	for _, line := range lines {
		fmt.Fprintf(&out, "    | %s\n", table.Clean(line))
	}
	return out.String()
}

// troubleWithOutput returns an instance for which a rollout waits, and whose last lines are known; nil: none.
func troubleWithOutput(v *core.RolloutView) *core.Trouble {
	i := slices.IndexFunc(v.Progress.Troubles, func(t core.Trouble) bool { return len(t.Logs) > 0 })
	if i < 0 || v.Rollout.Phase > core.RolloutSwitching {
		return nil
	}
	return &v.Progress.Troubles[i]
}
