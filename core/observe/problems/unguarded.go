package problems

import (
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/state"
)

// A gap is over when it is reported. It is a warning for long enough to become an event and an alert, then a notice.
const (
	gapWarning = time.Hour
	gapNotice  = 7 * 24 * time.Hour
)

// unguardedRisks returns the nodes whose direct ports or projects were recently open to other machines.
func unguardedRisks(v *state.View, now time.Time) (out []core.Risk) {
	for name, node := range state.Nodes.All(v) {
		age := now.Sub(node.Direct.Gap)
		if age > gapNotice || state.IsRemoved(v, name) {
			continue
		}

		r := nodeRisk(name, core.ProblemUnguarded, core.SeverityWarning,
			core.Hintf("look for unknown clients in the logs of its services, and let its firewall flush only its own tables"),
			"direct ports and projects on %s were unguarded until %s: another program had deleted instar's rules",
			name, node.Direct.Gap.Format(time.DateTime+" MST"))
		if age > gapWarning {
			r.Severity = core.SeverityNotice
		}
		out = append(out, r)
	}
	return out
}
