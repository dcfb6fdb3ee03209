package ui

import "github.com/instarhq/instar/cmd/instar/internal/ui/table"

// SayWarnings prints the warnings of a result to standard error.
func (u *UI) SayWarnings(warnings []string) {
	for _, line := range warnings {
		u.TellErr("%s %s\n", u.Style.Warn("!"), table.Clean(line))
	}
}
