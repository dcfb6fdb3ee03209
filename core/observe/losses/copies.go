package losses

import (
	"fmt"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/state"
	"github.com/instarhq/instar/sdk/kit/english"
)

// ofComparisons says when each copy of volumes was last verified.
func (f *Facts) ofComparisons() (out []core.Risk) {
	for _, g := range state.AllReplicated(f.View) {
		command := core.Command("volume verify", g.Service)
		if c := g.Differed(f.View); c != nil {
			out = append(out, core.Risk{
				Code: core.ProblemCopyDiffered, Service: g.Service, Severity: core.SeverityWarning,
				Message: fmt.Sprintf("the copy of %s on %s differed %s ago", g.Service, c.Node, f.age(c.Ended)),
			}.WithHint("`%s` names the files. Then: %s", core.Command("status"), command))
		}

		for _, replica := range g.Replicas(f.View) {
			r := core.Risk{Code: core.FindingLastComparison, Service: g.Service, Severity: core.SeverityNotice}
			r.SetHint(command.Hint())
			when := "never verified"
			if !replica.Verified.IsZero() {
				when = fmt.Sprintf("last verified %s ago", f.age(replica.Verified))
				r.SetHint(core.Hint{})
			}

			switch c := replica.Comparison; {
			case c == nil:
			case !c.IsComplete():
				r.Severity = core.SeverityWarning
				r.SetHint(command.Hint())
				when += "; its last comparison has failed: " + c.Failure
			case c.Changing > 0:
				when += ", except " + english.Count(c.Changing, "file") + " that kept changing"
			}
			r.Message = fmt.Sprintf("the copy of %s on %s was %s", g.Service, replica.Node, when)
			out = append(out, r)
		}
	}
	return out
}
