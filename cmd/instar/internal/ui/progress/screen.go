package progress

import (
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/instarhq/instar/cmd/instar/internal/ui/table"
	"github.com/instarhq/instar/core"
)

// Screen shows rollouts while they run, in the order of the views.
type Screen interface {
	Show(views []core.RolloutView, now time.Time) error
}

// NewScreen returns a block that is redrawn in place if live, else a log. width returns the current width of the
// terminal.
func NewScreen(w io.Writer, live bool, width func() int, style table.Style) Screen {
	if live {
		return &block{w: w, width: width, style: style}
	}
	return newLog(w)
}

// block draws over what it drew before.
type block struct {
	w     io.Writer
	width func() int
	style table.Style
	drawn int // lines above the cursor that are ours
}

func (b *block) Show(views []core.RolloutView, now time.Time) error {
	var out strings.Builder
	if b.drawn > 0 {
		fmt.Fprintf(&out, b.style.Own("\x1b[%dA"), b.drawn)
	}
	width := b.width()
	b.drawn = 0
	for i := range views {
		for _, line := range Lines(&views[i], now, b.style) {
			out.WriteString(b.style.Own("\x1b[2K") + cut(line, width) + "\n")
			b.drawn++
		}
	}
	out.WriteString(b.style.Own("\x1b[J")) // fewer lines than before leave nothing behind
	_, err := io.WriteString(b.w, out.String())
	return err
}

// cut shortens a line to the width of the terminal: a wrapped line would break the count of lines. Escape sequences
// have no width.
func cut(line string, width int) string {
	if width <= 0 || table.Width(line) <= width {
		return line
	}
	var out strings.Builder
	columns, escape := 0, false
	for _, r := range line {
		switch {
		case r == 0x1b:
			escape = true
		case escape:
			escape = r != 'm'
		case columns >= width-1:
			continue
		default:
			columns++
		}
		out.WriteRune(r)
	}
	return out.String() + "…"
}

// ended says how the last instance failed.
func ended(r *core.Rollout) string {
	if r.Failure == nil {
		return ""
	}
	return ": " + r.Failure.Message
}

// Line describes the state of a rollout in one line, without anything that changes with the clock.
func Line(v *core.RolloutView) string {
	r, p := &v.Rollout, &v.Progress
	text := r.Phase.String()
	switch r.Phase {
	case core.RolloutProvisioning:
		text += fmt.Sprintf(" %d/%d created", p.Created, p.Wanted) + fetched(p.Fetches) + ended(r)
	case core.RolloutVerifying:
		text += fmt.Sprintf(" %d/%d healthy", p.Healthy, p.Wanted) + ended(r)
	case core.RolloutApproving:
		text += " " + strings.Join(strings.Fields(approving(r)), " ")
	case core.RolloutCanary:
		text += " " + strings.Join(strings.Fields(canary(r, p)), " ")
	case core.RolloutSwitching:
		if r.Current().Replace {
			text += " " + replaced(p)
			break
		}
		text += fmt.Sprintf(" traffic to revision %d", r.To)
	case core.RolloutBaking:
		text += " " + switched(r, p)
		if !p.BakeUntil.IsZero() {
			text += ", until " + p.BakeUntil.Local().Format(time.TimeOnly)
		}
	case core.RolloutRetiring:
		if d := retiring(r, p); d != "" {
			text += " " + strings.Join(strings.Fields(d), " ")
		}
	case core.RolloutFailed, core.RolloutRolledBack, core.RolloutRollingBack:
		text += ": " + why(r)
	}
	if p.Undecided != "" && !r.Phase.Done() {
		text += "; it waits for " + p.Undecided
	}
	return table.Clean(strings.TrimSpace(text))
}
