package telemetry

import "github.com/instarhq/instar/core/state"

var (
	sourceFailing = gauge("instar_source_failing",
		"1 if the repository of a Git source cannot be read, its newest commit was refused, or a rollout of it has "+
			"failed. From the leader only.", "source")
	sourceForgeFailing = gauge("instar_source_forge_failing",
		"1 if results or plans of a Git source do not reach its forge. From the leader only.", "source")
	sourcePaused  = gauge("instar_source_paused", "1 if a Git source is paused. From the leader only.", "source")
	sourceApplied = gauge("instar_source_applied_timestamp_seconds",
		"When a Git source last applied a commit. From the leader only.", "source")
)

// addGitSources adds the state of each Git source.
func (o output) addGitSources(view *state.View) {
	for name, source := range state.Sources.All(view) {
		v := state.SourceView(view, source)
		o.addBool(sourceFailing, v.State.IsFailure(), name)
		o.addBool(sourceForgeFailing, v.Status.Reporting != nil || v.Status.Planning != nil, name)
		o.addBool(sourcePaused, source.Paused != "", name)
		if v.Status.Applied != nil {
			o.addTime(sourceApplied, v.Status.Applied.At, name)
		}
	}
}
