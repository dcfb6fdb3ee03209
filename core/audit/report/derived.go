package report

import (
	"slices"
	"strings"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/decide/patch"
)

var derivedTopic = topic{
	id: "derived", title: "Derived artifacts",
	lead: "Artifacts that instar has made by upgrading packages in a parent, and has begun to roll out. The packages " +
		"are the difference between the two bills of materials.",
	empty: "No artifact was derived.",
	columns: []column{
		{"at", "When", true},
		{"rollout", "Rollout", false},
		{"artifact", "Artifact", false},
		{"parent", "Parent", false},
		{"digest", "Derived", false},
		{"packages", "Packages", false},
		{"fixes", "Fixes", false},
	},
}

// addDerived adds a row for each derived artifact whose rollout this record begins. A wave begins only when no step
// rolls out, so those are all that do.
func (e entry) addDerived() {
	if core.Verb(e.rec.Txn.Meta.Verb) != core.VerbPatchRollOut {
		return
	}

	p, _ := read[core.Patch](e)
	for i := range p.Steps {
		s := &p.Steps[i]
		isListed := e.c.subject == "" || slices.ContainsFunc(s.Fixes, e.c.isSubject)
		if s.State != core.StepRolling || !s.To.IsDerived() || !isListed {
			continue
		}
		e.addEvent(derivedTopic.id, p.ID+"/"+s.Service, map[string]string{
			"rollout": s.Rollout, "artifact": s.To.Source, "parent": string(s.To.Parent), "digest": string(s.To.Digest),
			"packages": patch.DescribePackages(s.Packages, len(s.Packages)), "fixes": strings.Join(s.Fixes, ", "),
		})
	}
}
