package report

import (
	"strconv"

	"github.com/instarhq/instar/core"
)

var downloadsTopic = topic{
	id: "downloads", title: "Data that left the cluster",
	lead: "Files of backups, snapshot files, exports of the audit log, reports and diagnostics that a node has handed " +
		"out. Downloads without a quorum, or while a node had a version before 1.0.0, are not recorded here.",
	empty: "No download is recorded.",
	columns: []column{
		{"at", "When", true},
		{"who", "Who", false},
		{"what", "Data", false},
		{"node", "Node", false},
		{"from", "Client", false},
		{"why", "Reason", false},
	},
}

func (e entry) addDownload() {
	if d, written := read[core.Download](e); written {
		m := &e.rec.Txn.Meta
		e.addEvent(downloadsTopic.id, strconv.FormatUint(e.rec.Seq, 10), map[string]string{
			"who": m.Principal, "what": d.Data, "node": d.Node, "from": d.From, "why": m.Reason,
		})
	}
}

// describeTopic returns a table with the texts of the report's edition, or nil.
func (r *Report) describeTopic(id string) *topic {
	current := topicOf(id)
	if current == nil || r.Edition > editionWithoutDownloads {
		return current
	}

	former := *current
	switch id {
	case "vulnerabilities":
		former.empty = "No service is known to have had such a vulnerability. See “What is not known”."
	case "snapshots":
		former.lead = "Snapshots that were made by hand are not recorded."
	}
	return &former
}
