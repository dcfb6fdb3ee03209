// Package drilltext writes the report of a drill for people.
package drilltext

import (
	"fmt"
	"io"
	"strings"
	"time"
	"unicode"

	"github.com/instarhq/instar/core"
)

// Write writes a line for each service and remark, and the last lines of failed programs. r may be nil.
func Write(w io.Writer, r *core.DrillReport) {
	if r == nil || r.Restore == 0 {
		return
	}
	fmt.Fprintf(w, "backup %s of %s, fetched in %s:\n", r.Backup, r.Taken.Local().Format(time.DateTime), r.Restore)
	writeServices(w, r.Services)

	if r.Change != nil {
		fmt.Fprintf(w, "the change, after %s:\n", r.Change.Took)
		writeServices(w, r.Change.Services)
	}
	if r.Rollback != nil {
		fmt.Fprintf(w, "the rollback, after %s:\n", r.Rollback.Took)
		writeServices(w, r.Rollback.Services)
	}
}

func writeServices(w io.Writer, all []core.ServiceDrill) {
	for _, s := range all {
		remarks := s.Notes
		s.Notes = nil
		fmt.Fprintf(w, "  %s: %s\n", s.Service, printable(s.Text()))
		for _, remark := range remarks {
			fmt.Fprintf(w, "    remark: %s\n", printable(remark))
		}

		if s.Failure == nil {
			continue
		}
		for _, line := range s.Failure.Logs {
			fmt.Fprintf(w, "    | %s\n", printable(line))
		}
	}
}

// printable keeps the output of a program from controlling the terminal.
func printable(text string) string {
	return strings.Map(func(r rune) rune {
		if unicode.IsPrint(r) {
			return r
		}
		return ' '
	}, text)
}
