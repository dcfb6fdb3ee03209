package report

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/instarhq/instar/core"
)

func TestReportHasEachServiceOfADrill(t *testing.T) {
	l := newLog(t, "dev/4f1c/1")
	l.on(2)
	const second = core.Duration(time.Second)
	result := &core.DrillReport{Services: []core.ServiceDrill{
		{Service: "db", Outcome: core.DrillPassed, DataAge: second, ServedAfter: second},
		{Service: "vm", Outcome: core.DrillUntested},
	}}
	for _, action := range []core.BackupAction{core.BackupDrill, core.BackupRehearse} {
		job := core.BackupJob{Name: string(action), Action: action, Ended: l.now, Report: result}
		l.write("controller", "backup.done", "", put(t, core.KindBackupJob, job.Name, job))
	}

	got := rows(newNode(t).build(t, l, func(*Request) {}), backupTestsTopic.id)
	for _, want := range []string{"passed; the data was 1s old; it served after 1s", "not tested"} {
		if len(got) != 3 || !strings.Contains(fmt.Sprint(got), want) {
			t.Errorf("want three rows with %q: %v", want, got)
		}
	}
}
