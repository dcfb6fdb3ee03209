package ui

import (
	"slices"

	"github.com/instarhq/instar/core"
)

// incident is a problem with those that follow from it.
type incident struct {
	cause              core.Risk
	ofServices, others []core.Risk
}

// incidentsOf groups problems by their causes. An incident has the place and the severity of its worst problem.
func incidentsOf(risks []core.Risk) (all []*incident) {
	index := map[core.ProblemRef]int{}
	for i := range risks {
		index[risks[i].Ref()] = i
	}
	delete(index, core.ProblemRef{}) // an older instard has no codes

	byCause := map[int]*incident{}
	for i, r := range risks {
		at, isEffect := index[r.CausedBy]
		if !isEffect {
			at = i
		}
		if byCause[at] == nil {
			byCause[at] = &incident{cause: risks[at]}
			byCause[at].cause.Severity = r.Severity // the list has the worst first
			all = append(all, byCause[at])
		}

		switch one := byCause[at]; {
		case isEffect && r.Service != "":
			one.ofServices = append(one.ofServices, r)
		case isEffect:
			one.others = append(one.others, r)
		}
	}
	return all
}

// PrintRisks prints a list of problems, with the effects of each below it.
func (u *UI) PrintRisks(risks []core.Risk) { u.printIncidents(risks, briefLines) }

// PrintRisksInFull is PrintRisks with all the output that the problems have.
func (u *UI) PrintRisksInFull(risks []core.Risk) { u.printIncidents(risks, 0) }

func (u *UI) printIncidents(risks []core.Risk, maxLines int) {
	for _, one := range incidentsOf(risks) {
		u.printRisk(&one.cause, "", maxLines)
		for _, effect := range slices.Concat(one.ofServices, one.others) {
			u.printRisk(&effect, "    ", maxLines)
		}
	}
}
