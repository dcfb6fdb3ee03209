package report

import (
	"slices"
	"testing"

	"github.com/instarhq/instar/core"
)

func TestControlsListBackupsAndWhatIsUnknown(t *testing.T) {
	n := newNode(t)
	l := newLog(t, "dev/4f1c/1")
	l.on(2)
	for _, job := range []core.BackupJob{
		{Name: "a", Action: core.BackupCreate},
		{Name: "b", Action: core.BackupCreate, Failure: "it lacks volume db/data"},
		{Name: "c", Action: core.BackupPrune},
		{Name: "d", Action: core.BackupCheck},
	} {
		l.write("ann", "backup.create", "", put(t, core.KindBackupJob, job.Name, job))
		job.Ended = l.now
		l.write("controller", "backup.done", "", put(t, core.KindBackupJob, job.Name, job))
	}
	l.write("ann", "service.apply", "",
		put(t, core.KindRevision, core.RevisionID("db", 1), core.Revision{Service: "db", Number: 1}),
		put(t, core.KindService, "db", core.Service{Name: "db", Active: 1}))

	for framework, controls := range map[string]map[string]int{
		"iso27001": {"8.13": 3, "8.8": 1}, "soc2": {"A1.2": 2, "A1.3": 1, "CC7.1": 1},
	} {
		r := n.build(t, l, func(r *Request) { r.Framework = framework })
		for id, want := range controls {
			control := r.Controls[slices.IndexFunc(r.Controls, func(c Control) bool { return c.ID == id })]
			got := 0
			for _, topic := range control.Topics {
				if topic != "changes" {
					got += len(rows(r, topic))
				}
			}
			if got != want {
				t.Errorf("%s %s has %d rows, want %d", framework, id, got, want)
			}
		}
	}
}
