package state

import "github.com/instarhq/instar/core"

// MachineSBOMs returns the ids of the SBOMs of machines that are still needed. The previous SBOM stays in
// use until the current packages have been compared with the advisories: see Formerly.
func MachineSBOMs(r Reader) map[string]bool {
	needed := map[string]bool{}
	for _, m := range Machines.All(r) {
		needed[m.Bill()] = true
		if _, assessed := Assessments.Get(r, m.Bill()); !assessed {
			needed[core.BillID(core.MachineBills, m.Before)] = true
		}
	}
	return needed
}

// Formerly returns the previous assessment of a machine, by the id of the new SBOM; nil: none.
func Formerly(r Reader, sbom string) *core.Assessment {
	var oldest *core.Assessment
	for _, m := range Machines.All(r) {
		if m.Bill() != sbom || m.Before == "" {
			continue
		}
		if a, assessed := Assessments.Get(r, core.BillID(core.MachineBills, m.Before)); assessed &&
			(oldest == nil || a.At.Before(oldest.At)) {
			oldest = &a
		}
	}
	return oldest
}
