package report

import (
	"fmt"
	"slices"
	"strconv"

	"github.com/instarhq/instar/core"
)

var settingsTopic = topic{
	id: "settings", title: "Changes of nodes' settings and drivers",
	lead: "Configurations, flags and driver binaries, as each node has reported them. “Who” is empty for a change " +
		"that was made with an editor or another tool. Credentials are masked.",
	empty: "No node has reported a change.",
	columns: []column{
		{"at", "When", true},
		{"node", "Node", false},
		{"version", "Version", false},
		{"change", "Change", false},
		{"who", "Who", false},
		{"why", "Reason", false},
	},
	figures: []figure{{"without a reason", lacks("why")}},
}

// addSettings adds a row for each changed setting.
func (e entry) addSettings() {
	s, written := read[core.NodeSettings](e)
	if !written || !e.rec.Txn.Meta.HasVerb(core.VerbNodeSettings) {
		return
	}

	add := func(path, change string) {
		e.addEvent(settingsTopic.id, fmt.Sprintf("%s/%s@%d", e.op.ID, path, e.rec.Seq), map[string]string{
			"at": stamp(s.Time), "node": e.op.ID, "version": strconv.Itoa(s.Number), "change": change,
			"who": s.User, "why": s.Reason,
		})
	}
	for _, change := range s.Changes {
		add(change.Path, change.String())
	}
	if len(s.Changes) == 0 {
		add("", "all settings are recorded")
	}
}

// lacksTopic reports whether the edition of a report is older than a table.
func (r *Report) lacksTopic(id string) bool {
	if id == downloadsTopic.id {
		return r.Edition <= editionWithoutDownloads
	}
	return r.Edition == editionWithoutRejoins && id == settingsTopic.id
}

// topics returns the tables of a report's edition.
func (r *Report) topics() []topic {
	return slices.DeleteFunc(topicsOf(r.Framework), func(t topic) bool { return r.lacksTopic(t.id) })
}

// controlsOf returns the controls of a framework in the edition of a report.
func (r *Report) controlsOf(f *Framework) []Control {
	controls := slices.Clone(f.Controls)
	for i := range controls {
		controls[i].Topics = slices.DeleteFunc(slices.Clone(controls[i].Topics), r.lacksTopic)
	}
	return controls
}
