package follow

import "github.com/instarhq/instar/core"

// sayServing prints the result of a rollout that has ended as expected, with what its clients have got.
func (w *waiter) sayServing(r *core.Rollout, result string) {
	if hasEvidence(r) && !w.quiet {
		w.Tell("%s: revision %d %s\n", r.ID(), r.To, r.Evidence.Text())
	}

	switch {
	case r.Warning() != "":
		w.SayWarnings([]string{result + ", but " + r.Warning()})
	case !w.quiet:
		w.SayDone("%s\n", result)
	}
}

// hasEvidence reports whether the revision that serves now was watched. A rollout without a bake, such as a rollback,
// ends with its switch. That it has counted nothing does not mean that the service has no clients.
func hasEvidence(r *core.Rollout) bool {
	if r.Evidence == nil || r.LeadsTo() != r.To {
		return false
	}

	takesTime := r.Step(core.RolloutBaking).Pause > 0 || r.Step(core.RolloutCanary).Phase != 0
	hasNews := r.Evidence.New.Errors > 0 || r.Evidence.Concern != ""
	return takesTime || r.Rolling != nil || hasNews
}
