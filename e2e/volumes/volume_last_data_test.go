package volumes

import (
	"crypto/rand"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/instarhq/instar/core/api/client"
	"github.com/instarhq/instar/e2e/lib/harness"
	"github.com/instarhq/instar/e2e/lib/need"
	"github.com/instarhq/instar/e2e/soak"
)

// No command destroys the last or the newest data (I15).
func TestLastDataIsKept(t *testing.T) {
	soak.Only(t)
	t.Parallel()
	need.Program(t, "restic")
	harness.SideBySide(t, map[string]func(*harness.Replicated){
		"the target of a move dies": outlivesTheTargetOfAMove,
		"restore on a dead node":    keepsTheCopyOfADeadNode,
		"restore on an empty disk":  keepsTheCopyOfAnEmptyDisk,
	})
}

func outlivesTheTargetOfAMove(r *harness.Replicated) {
	r.Deploy(frequent)
	c := r.StartClerks()
	home, holder := r.AwaitCopies()
	r.At = home

	// With the limit for bandwidth, a new copy of this would take ten seconds.
	ballast := make([]byte, 100<<20)
	_, _ = rand.Read(ballast) // it never fails
	harness.FailOn(r.T, os.WriteFile(r.Volumes(home, "db/data/1/ballast"), ballast, 0o600))
	r.Must("volume", "move", "db", "-to", r.Names[holder], "-yes")
	moved := r.AwaitMoveFrom(home)
	c.Stop()
	r.Vanish(holder)

	r.Says("instar volume failover db", "status")
	r.Must("volume", "failover", "db", "-yes")
	stored := rowsOf(r)
	for _, w := range c.Receipts {
		if w.Answered.Before(moved.Ended) && !strings.Contains(stored, w.Line) {
			r.T.Fatalf("%+v is lost, and is from before the move", w)
		}
	}
}

func keepsTheCopyOfADeadNode(r *harness.Replicated) {
	home, newest := writeAfterABackup(r)
	r.Vanish(home)
	r.Says("is down", "volume", "show", "db/data")
	r.Must("cluster", "remove", r.Names[home], "-wait")
	restoreAndReturnTo(r, newest)
}

func keepsTheCopyOfAnEmptyDisk(r *harness.Replicated) {
	mountEverywhere(r, "btrfs")
	home, newest := writeAfterABackup(r)
	harness.FailOn(r.T, os.Rename(r.Volumes(home, "db/data/1"), r.Volumes(home, "lost")))
	restoreAndReturnTo(r, newest)
}

func rowsOf(r *harness.Replicated) string {
	return string((&harness.Writers{URL: "http://" + r.Addresses()[r.At], Dial: r.Dial}).Read(r.T))
}

// writeAfterABackup returns the node of the volume, and the rows that it and its copy have.
func writeAfterABackup(r *harness.Replicated) (home int, rows string) {
	r.Deploy(frequent)
	r.Must("backup", "init", filepath.Join(r.Dir, "repository"), "-password-file", r.File("a long password"))
	r.Must("backup", "create")

	r.StartClerks().Judge(time.Now())
	home, r.At = r.AwaitCopies()
	return home, rowsOf(r)
}

// restoreAndReturnTo insists on the backup, and then takes the data that was set aside.
func restoreAndReturnTo(r *harness.Replicated, newest string) {
	if out := r.Must("backup", "restore", "db", "-yes", "-accept-older"); strings.Contains(out, "no newer data") {
		r.T.Error(out)
	}
	r.Says("it was a copy", "status")
	r.T.Log(r.Must("status"))
	r.Says("has no snapshot since its restore", "snapshot", "save", "-volumes", filepath.Join(r.Dir, "file"))

	page, err := r.Nodes[r.At].API.VolumeSnapshots(r.Ctx, client.List{})
	harness.FailOn(r.T, err)
	for _, s := range page.Items {
		if s.Abandoned {
			r.T.Log(r.Must("volume", "restore", "db", s.Name, "-yes"))
			r.Must("volume", "snapshot", "remove", "db", s.Name, "-yes")
		}
	}
	if got := rowsOf(r); got != newest {
		r.T.Errorf("the service has %q, want %q", got, newest)
	}

	// An ordinary restore sets no copy aside.
	r.AwaitCopies()
	r.Must("volume", "snapshot", "db")
	r.Says("volume db/data is ", "snapshot", "save", "-volumes", filepath.Join(r.Dir, "file"))
	if status := r.Must("status"); strings.Contains(status, "set aside") {
		r.T.Error(status)
	}
}
