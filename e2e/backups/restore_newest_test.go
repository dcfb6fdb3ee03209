package backups

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/e2e/lib/harness"
	"github.com/instarhq/instar/e2e/soak"
)

// Each way to restore says which data it brings, where newer data is, and how the service is.
func TestRestoresEndWithTheTruth(t *testing.T) {
	soak.Only(t)
	t.Parallel()
	b := newBackedUp(t, os.Getenv("PATH"))
	says := func(command string, parts ...string) {
		t.Helper()
		out := b.Must(strings.Fields(command)...)
		t.Logf("instar %s\n%s", command, out)
		b.MustContain(out, parts...)
	}

	says("status", "no backup has the data of db/data")
	b.FailsSaying([]string{"cluster", "check"}, "volume db/data has no copy, and no backup")
	says("backup schedule list", "no schedules")
	initBackups(b)
	b.Must("backup", "schedule", "yearly", "-at", "0 0 29 2 *")
	says("backup schedule list", "schedule yearly")

	db := harness.Diary{Name: "db", Volume: "data", Word: "two", InVolume: "snapshot_by = \"restart\"\nsnapshot = true"}
	b.ApplyDiary(db)
	says("backup create -plan", "the backup replaces the instance of db")
	says("backup create", "the instance of db was replaced")
	says("cluster check", "its last backup is")
	says("volume snapshot db", "the snapshot replaces the instance of db", "the instance of db was replaced")

	b.Must("checkpoint", "create", "two")
	db.Word = "three"
	b.ApplyDiary(db)
	says("checkpoint restore two -plan", "db/data keeps its current data", "instar volume restore db")
	truth := []string{"db/data has the data of 20", "newer data is in snapshot", "service db is healthy"}
	says("rollback db -restore-data", truth...)
	says("backup restore db -yes", append(truth, "instar volume restore db r4")...)
	says("volume restore db r2 -yes", append(truth, "newer data is in the backup", "revision 1 wrote this data")...)

	// A migration runs after the volume was saved, and before the state is.
	b.InVolume("head -c 3M /dev/urandom >more")
	initBackups(b, "-upload-limit", "5")
	b.Crash("a deploy during the upload", func(e core.Event) bool {
		if !transferIs(core.TransferSending)(e) {
			return false
		}
		db.More = "task \"migrate\" {\nwhen = \"before_start\"\ncommand = [\"true\"]\n}"
		b.ApplyDiary(db)
		initBackups(b, "-upload-limit", "0")
		return true
	}, "backup", "create")
	b.MustContain(lastJob(b).Result, "is saved")
	says(strings.Join(loseSite(b), " "), "revision 2 wrote this data", "instar task run db migrate", "db is healthy")
	b.Must("task", "run", "db", "migrate")

	file := filepath.Join(b.Dir, "state")
	b.Must("snapshot", "save", file)
	says("snapshot restore -yes "+file, "the last restored change is of", "volume db/data is not restored")
}

func TestSiteWithoutAVolumeIsNotGreen(t *testing.T) {
	soak.Only(t)
	t.Parallel()
	b := newBackedUp(t, os.Getenv("PATH"))
	initBackups(b, "-exclude", "db/*")
	b.Must("backup", "create")

	all := loseSite(b)
	b.FailsSaying(all, "service db does not serve: volume db/data is not restored")
	b.Must("service", "scale", "db", "0")
	out := b.Must(all...)
	if !regexp.MustCompile(`(?m)^! .*without the data of volume db/data$`).MatchString(out) {
		t.Error(out)
	}
}

func TestRestoresFindTheNewestData(t *testing.T) {
	soak.Only(t)
	t.Parallel()
	harness.SideBySide(t, map[string]func(*harness.Replicated){
		"a newer copy and an unused volume": restoresBesideUnusedVolume,
		"under the name of the copy's node": restoresUnderNameOfCopy,
	})
}

// startBackups makes the first backup, and returns a function that replaces the cluster by its restore on one node.
func startBackups(r *harness.Replicated) (restoreOn func(i int)) {
	repository, password := harness.ResticPlace(r.T)
	r.Must("backup", "init", repository, "-password-file", password)
	r.Must("backup", "create")

	return func(i int) {
		for host := range r.Nodes {
			r.Vanish(host)
		}
		harness.FailOn(r.T, r.Nodes[i].Teardown(r.Ctx))
		harness.FailOn(r.T, os.RemoveAll(r.Nodes[i].DataDir()))
		harness.FailOn(r.T, r.Nodes[i].StartAgain(r.Ctx))
		r.At = i
		r.T.Log(r.Must("backup", "restore", "-all", "-yes", "-timeout", "2m",
			"-repository", repository, "-password-file", password))
		r.Must("service", "scale", "db", "1", "-wait", "-timeout", "2m")
	}
}

// storedRows returns what db has stored.
func storedRows(r *harness.Replicated) string {
	return string((&harness.Writers{URL: "http://" + r.Addresses()[r.At], Dial: r.Dial}).Read(r.T))
}

func restoresBesideUnusedVolume(r *harness.Replicated) {
	r.Must("apply", "-yes", r.File(r.Ledger("db", 8080, "copies = 2", "volume \"old\" {\npath = \"old\"\ncopies = 2\n}")))
	restoreOn := startBackups(r)
	r.Must("apply", "-yes", r.File(r.Ledger("db", 8080, "copies = 2", `start_without = ["volume:db/old"]`)))
	r.StartClerks().Stop()
	home, holder := r.AwaitCopies()
	r.At = holder
	r.Vanish(home)

	r.Says("whether the backup of", "status")
	r.Says("instar volume failover db", "backup", "restore", "db", "-plan")
	r.Says("instar cluster remove", "backup", "restore", "db", "-plan", "-accept-older")
	r.Says("what may be its last data", "volume", "remove", "db/data")
	out := r.Must("volume", "failover", "db", "-yes")
	r.T.Log(out)
	if !strings.Contains(out, "newer data is in snapshot") || !strings.Contains(out, "service db is healthy") {
		r.T.Error("the failover does not name the data that it leaves, or the state of the service")
	}
	r.Must("backup", "restore", "db", "-plan")

	r.StartClerks().Stop()
	r.Says("volume db/old", "backup", "create")
	newest, err := r.Nodes[holder].API.Backup(r.Ctx, "")
	harness.FailOn(r.T, err)
	r.Says(newest.Name, "backup", "restore", "db", "-plan")

	rows := storedRows(r)
	restoreOn(holder)
	if now := storedRows(r); now != rows {
		r.T.Errorf("restored:\n%s\nwant:\n%s", now, rows)
	}
}

func restoresUnderNameOfCopy(r *harness.Replicated) {
	r.Deploy("copies = 2\nfailover = \"auto\"")
	r.StartClerks().Stop()
	_, holder := r.AwaitCopies()
	rows := storedRows(r)

	startBackups(r)(holder)
	if now := storedRows(r); now != rows {
		r.T.Errorf("restored:\n%s\nwant:\n%s", now, rows)
	}
}
