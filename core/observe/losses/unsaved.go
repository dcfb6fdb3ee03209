package losses

import (
	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/state"
)

// ofUnsaved names what the services need besides the last backup.
func (f *Facts) ofUnsaved() (out []core.Risk) {
	repository, _ := state.BackupRepository(f.View) // without one, the list is empty
	for _, u := range repository.Unsaved {
		if state.Services.Seq(f.View, u.Service) == 0 {
			continue
		}

		risk := core.Risk{
			Code: core.FindingUnsaved, Severity: core.SeverityNotice, Service: u.Service,
			Message: u.Service + ": " + u.Sentence(),
		}
		if u.IsData {
			risk.Severity = core.SeverityWarning
			risk.SetHint(core.Hintf("move the data into a volume, or declare its directory as the source of one; then: %s",
				core.Command("backup create")))
		}
		out = append(out, risk)
	}
	return out
}
