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
	b.drawn, b.style.Columns = 0, width
	hasOutput := false // only one instance gets that room, because a block above the top of the screen cannot be redrawn
	for i := range views {
		text := b.style.Wrap(strings.Join(Lines(&views[i], now, b.style), "\n"))
		if output := Output(&views[i]); output != "" && !hasOutput {
			text += "\n" + strings.TrimSuffix(output, "\n")
			hasOutput = true
		}
		for line := range strings.SplitSeq(text, "\n") {
			out.WriteString(b.style.Own("\x1b[2K") + cut(line, width) + "\n")
			b.drawn++
		}
	}
	out.WriteString(b.style.Own("\x1b[J")) // fewer lines than before leave nothing behind
	_, err := io.WriteString(b.w, out.String())
	return err
}

// Output returns the last lines of an instance for which a rollout waits, to follow its Lines; empty: there are none.
func Output(v *core.RolloutView) string {
	t := troubleWithOutput(v)
	if t == nil {
		return ""
	}
	return "   the last lines of " + t.Instance + ":\n" + formatOutput(t.Logs)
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
