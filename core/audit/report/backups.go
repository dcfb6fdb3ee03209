package report

import (
	"cmp"
	"strconv"

	"github.com/instarhq/instar/core"
)

var backupsTopic = topic{
	id: "backups", title: "Backups",
	lead: "Backups of the cluster and its volumes, and those that an operator has removed. " +
		"A backup that lacks a part counts as failed. Excluded volumes are in no backup.",
	empty: "No backup was made.",
	columns: []column{
		{"at", "Ended", true},
		{"who", "Who", false},
		{"action", "Action", false},
		{"backup", "Backup", false},
		{"schedule", "Schedule", false},
		{"result", "Result", false},
		{"failure", "Failure", false},
	},
	figures: []figure{
		{"complete backups", func(v map[string]string) bool {
			return v["action"] == string(core.BackupCreate) && v["failure"] == ""
		}},
		{"failed", has("failure")},
	},
}

var backupTestsTopic = topic{
	id: "backup_tests", title: "Checks and restores of backups",
	lead: "A check reads the repository, or a part of its data. A restore gives a service the data of a backup. " +
		"A drill restores a backup in a sandbox, and has a further row for each service.",
	empty: "No backup was checked, and none was restored into this cluster.",
	columns: []column{
		{"began", "Began", true},
		{"at", "Ended", true},
		{"who", "Who", false},
		{"action", "Action", false},
		{"backup", "Backup", false},
		{"service", "Service", false},
		{"result", "Result", false},
		{"failure", "Failure", false},
	},
	figures: []figure{{"restores", is("action", string(core.BackupRestore))}, {"failed", has("failure")}},
}

// addBackupJob adds the row of a job that has ended.
func (e entry) addBackupJob() {
	job, written := read[core.BackupJob](e)
	if !written || job.IsRunning() {
		return
	}

	id := strconv.FormatUint(e.rec.Seq, 10) + "/" + job.Name
	values := map[string]string{
		"who": job.By, "action": string(job.Action), "backup": job.Backup, "result": job.Result, "failure": job.Failure,
	}
	switch job.Action {
	case core.BackupCreate:
		values["backup"], values["schedule"] = job.Name, job.Schedule
		e.addEvent(backupsTopic.id, id, values)
	case core.BackupPrune:
		if cmp.Or(job.Backup, job.Failure) != "" { // a routine prune follows each scheduled backup
			e.addEvent(backupsTopic.id, id, values)
		}
	case core.BackupRehearse: // it tests a change
	default:
		values["began"], values["service"] = stamp(job.Created), job.Service
		e.addEvent(backupTestsTopic.id, id, values)
		e.addDrilledServices(id, &job)
	}
}

func (e entry) addDrilledServices(id string, job *core.BackupJob) {
	if job.Report == nil {
		return
	}
	for _, s := range job.Report.Services {
		e.addEvent(backupTestsTopic.id, id+"/"+s.Service, map[string]string{
			"began": stamp(job.Created), "who": job.By, "action": string(job.Action), "backup": job.Backup,
			"service": s.Service, "result": s.Text(),
		})
	}
}
