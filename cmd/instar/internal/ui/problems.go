package ui

import (
	"time"

	"github.com/instarhq/instar/cmd/instar/internal/ui/table"
	"github.com/instarhq/instar/core"
)

// briefLines is the number of last lines of a program that a list of all problems shows.
const briefLines = 3

// PrintRisk prints a problem for a list of all problems. A notice without a cause takes one line.
func (u *UI) PrintRisk(r *core.Risk) { u.printRisk(r, "", briefLines) }

// printRisk prints at most maxLines of a program's output; 0: all.
func (u *UI) printRisk(r *core.Risk, indent string, maxLines int) {
	mark := u.Style.Faint("·")
	switch r.Severity {
	case core.SeverityCritical:
		mark = u.Style.Bad("!")
	case core.SeverityWarning:
		mark = u.Style.Warn("!")
	}
	head := indent + mark + " " + table.Clean(r.Message)
	if r.Severity == core.SeverityNotice && r.Cause == nil && r.Hint != "" {
		u.Tell("%s %s\n", head, u.Style.Faint("("+table.Clean(r.Hint)+")"))
		return
	}
	if !r.Since.IsZero() {
		head += " " + u.Style.Faint("(for "+table.Span(max(0, time.Since(r.Since)))+")")
	}
	u.Tell("%s\n", head)
	detail := func(label, text string) {
		if text != "" {
			u.Tell("%s  %s %s\n", indent, u.Style.Faint(label), table.Clean(text))
		}
	}
	if r.Cause != nil {
		detail("cause:", r.Cause.Message)
		lines := r.Cause.Logs
		if maxLines > 0 && len(lines) > maxLines+1 && r.Service != "" {
			// The first line often has the error, and the last ones a stack trace.
			lines = append([]string{lines[0], "… more: instar status " + r.Service}, lines[len(lines)-maxLines+1:]...)
		}
		for _, line := range lines {
			detail("     |", line)
		}
	}
	if wait := time.Until(r.NextAt); r.Next != "" && wait >= time.Second {
		detail(" next:", "instar "+r.Next+" in "+table.Span(wait))
	} else if r.Next != "" {
		detail(" next:", "instar "+r.Next)
	}
	detail(" hint:", r.Hint)
}
