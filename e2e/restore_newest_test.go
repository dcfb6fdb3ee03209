package e2e

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/e2e/soak"
)

// Each way to restore says which data it brings, where newer data is, and how the service is.
func TestRestoresEndWithTheTruth(t *testing.T) {
	soak.Only(t)
	t.Parallel()
	b := newBackedUp(t, os.Getenv("PATH"))
	says := func(command string, parts ...string) {
		t.Helper()
		out := b.must(strings.Fields(command)...)
		t.Logf("instar %s\n%s", command, out)
		b.mustContain(out, parts...)
	}

	says("status", "no backup has the data of db/data")
	b.failsSaying([]string{"cluster", "check"}, "volume db/data has no copy, and no backup")
	says("backup schedule list", "no schedules")
	b.initBackups()
	b.must("backup", "schedule", "yearly", "-at", "0 0 29 2 *")
	says("backup schedule list", "schedule yearly")

	db := diary{name: "db", volume: "data", word: "two", inVolume: "snapshot_by = \"restart\"\nsnapshot = true"}
	b.applyDiary(db)
	says("backup create -plan", "the backup replaces the instance of db")
	says("backup create", "the instance of db was replaced")
	says("cluster check", "its last backup is")
	says("volume snapshot db", "the snapshot replaces the instance of db", "the instance of db was replaced")

	b.must("checkpoint", "create", "two")
	db.word = "three"
	b.applyDiary(db)
	says("checkpoint restore two -plan", "db/data keeps its current data", "instar volume restore db")
	truth := []string{"db/data has the data of 20", "newer data is in snapshot", "service db is healthy"}
	says("rollback db -restore-data", truth...)
	says("backup restore db -yes", append(truth, "instar volume restore db r4")...)
	says("volume restore db r2 -yes", append(truth, "newer data is in the backup", "revision 1 wrote this data")...)

	// A migration runs after the volume was saved, and before the state is.
	b.inVolume("head -c 3M /dev/urandom >more")
	b.initBackups("-upload-limit", "5")
	b.crash("a deploy during the upload", func(e core.Event) bool {
		if !transferIs(core.TransferSending)(e) {
			return false
		}
		db.more = "task \"migrate\" {\nwhen = \"before_start\"\ncommand = [\"true\"]\n}"
		b.applyDiary(db)
		b.initBackups("-upload-limit", "0")
		return true
	}, "backup", "create")
	b.mustContain(b.lastJob().Result, "is saved")
	says(strings.Join(b.loseSite(), " "), "revision 2 wrote this data", "instar task run db migrate", "db is healthy")
	b.must("task", "run", "db", "migrate")

	file := filepath.Join(b.dir, "state")
	b.must("snapshot", "save", file)
	says("snapshot restore -yes "+file, "the last restored change is of", "volume db/data is not restored")
}

func TestRestoresFindTheNewestData(t *testing.T) {
	soak.Only(t)
	t.Parallel()
	sideBySide(t, map[string]func(*replicated){
		"a newer copy and an unused volume": restoresBesideUnusedVolume,
		"under the name of the copy's node": restoresUnderNameOfCopy,
	})
}

// startBackups makes the first backup, and returns a function that replaces the cluster by its restore on one node.
func (r *replicated) startBackups() (restoreOn func(i int)) {
	repository, password := resticPlace(r.t)
	r.must("backup", "init", repository, "-password-file", password)
	r.must("backup", "create")

	return func(i int) {
		for host := range r.Nodes {
			r.vanish(host)
		}
		failOn(r.t, r.Nodes[i].Teardown(r.ctx))
		failOn(r.t, os.RemoveAll(r.Nodes[i].DataDir()))
		failOn(r.t, r.Nodes[i].StartAgain(r.ctx))
		r.at = i
		r.t.Log(r.must("backup", "restore", "-all", "-yes", "-timeout", "2m",
			"-repository", repository, "-password-file", password))
		r.must("service", "scale", "db", "1", "-wait", "-timeout", "2m")
	}
}

// storedRows returns what db has stored.
func (r *replicated) storedRows() string {
	return string((&writers{url: "http://" + r.addresses()[r.at], dial: r.dial}).read(r.t))
}

func restoresBesideUnusedVolume(r *replicated) {
	r.must("apply", "-yes", r.file(r.ledger("db", 8080, "copies = 2", "volume \"old\" {\npath = \"old\"\ncopies = 2\n}")))
	restoreOn := r.startBackups()
	r.must("apply", "-yes", r.file(r.ledger("db", 8080, "copies = 2", `start_without = ["volume:db/old"]`)))
	r.startClerks().stop()
	home, holder := r.awaitCopies()
	r.at = holder
	r.vanish(home)

	r.says("whether the backup of", "status")
	r.says("instar volume failover db", "backup", "restore", "db", "-plan")
	r.says("instar cluster remove", "backup", "restore", "db", "-plan", "-accept-older")
	r.says("what may be its last data", "volume", "remove", "db/data")
	out := r.must("volume", "failover", "db", "-yes")
	r.t.Log(out)
	if !strings.Contains(out, "newer data is in snapshot") || !strings.Contains(out, "service db is healthy") {
		r.t.Error("the failover does not name the data that it leaves, or the state of the service")
	}
	r.must("backup", "restore", "db", "-plan")

	r.startClerks().stop()
	r.says("volume db/old", "backup", "create")
	newest, err := r.Nodes[holder].API.Backup(r.ctx, "")
	failOn(r.t, err)
	r.says(newest.Name, "backup", "restore", "db", "-plan")

	rows := r.storedRows()
	restoreOn(holder)
	if now := r.storedRows(); now != rows {
		r.t.Errorf("restored:\n%s\nwant:\n%s", now, rows)
	}
}

func restoresUnderNameOfCopy(r *replicated) {
	r.deploy("copies = 2\nfailover = \"auto\"")
	r.startClerks().stop()
	_, holder := r.awaitCopies()
	rows := r.storedRows()

	r.startBackups()(holder)
	if now := r.storedRows(); now != rows {
		r.t.Errorf("restored:\n%s\nwant:\n%s", now, rows)
	}
}
