package telemetry

import (
	"github.com/instarhq/instar/core/feature/patching/sbom"
	"github.com/instarhq/instar/core/state"
)

var (
	advisoriesBuilt = gauge("instar_advisories_built_timestamp_seconds",
		"When the newest advisory of a set was changed. From the leader only.", "name")
	advisoriesChecked = gauge("instar_advisories_checked_timestamp_seconds",
		"When the URL of a set of advisories answered last. From the leader only.", "name")
	advisoriesFailing = gauge("instar_advisories_failing",
		"Whether the URL of a set of advisories cannot be read. From the leader only.", "name")
	matchingFailing = gauge("instar_advisories_not_compared",
		"Whether artifacts cannot be compared with the newest advisories. From the leader only.")
	sbomsWanted  = gauge("instar_bills", "Artifacts that services need. From the leader only.")
	sbomsMissing = gauge("instar_bills_missing",
		"Artifacts that services need and that have no bill of materials. From the leader only.")
)

// addAdvisories adds the age of the advisories, and how many artifacts have no SBOM.
func (o output) addAdvisories(view *state.View) {
	for name, source := range state.Advisories.All(view) {
		o.addTime(advisoriesBuilt, source.Built, name)
		if source.Location != "" {
			o.addTime(advisoriesChecked, source.Checked, name)
			o.addBool(advisoriesFailing, source.Failure != "", name)
		}
	}
	missing, all := sbom.Missing(view)
	o.add(sbomsWanted, float64(all))
	o.add(sbomsMissing, float64(missing))
	failing := false
	for _, m := range state.Matchings.All(view) {
		failing = m.Failure != ""
	}
	o.addBool(matchingFailing, failing)
}
