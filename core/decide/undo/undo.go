// Package undo names the command that undoes a rollout, for all that offer one.
package undo

import (
	"cmp"
	"fmt"

	"github.com/instarhq/instar/core"
)

// Command returns the command that undoes a rollout; empty: there is none.
func Command(r *core.Rollout) string {
	switch {
	case r.From == 0:
		return ""
	case r.Environment != nil && r.Kind == core.RolloutRollback:
		return "" // only an apply returns all services to the newer revisions
	case r.Environment != nil:
		return "instar rollback -environment " + r.Environment.Name
	case r.Kind == core.RolloutRollback: // without -to, the command would change nothing
		return fmt.Sprintf("instar rollback %s -to %d", r.Service, r.From)
	}
	return "instar rollback " + r.Service
}

// Hint offers the command while the revision of the rollout is the active one; empty: there is none.
func Hint(r *core.Rollout, active int) string {
	command := Command(r)
	if command == "" || r.To != active {
		return ""
	}
	return fmt.Sprintf("%#q returns to revision %d", command, r.From)
}

// Advice is Hint for a refusal, which must always say what to do.
func Advice(r *core.Rollout, active int) string {
	return cmp.Or(Hint(r, active), "`instar service history "+r.Service+"` lists the revisions")
}
