package e2e

import (
	"crypto/rand"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/instarhq/instar/core/api/client"
	"github.com/instarhq/instar/e2e/need"
	"github.com/instarhq/instar/e2e/soak"
)

// No command destroys the last or the newest data (I15).
func TestLastDataIsKept(t *testing.T) {
	soak.Only(t)
	t.Parallel()
	need.Program(t, "restic")
	sideBySide(t, map[string]func(*replicated){
		"the target of a move dies": outlivesTheTargetOfAMove,
		"restore on a dead node":    keepsTheCopyOfADeadNode,
		"restore on an empty disk":  keepsTheCopyOfAnEmptyDisk,
	})
}

func outlivesTheTargetOfAMove(r *replicated) {
	r.deploy(frequent)
	c := r.startClerks()
	home, holder := r.awaitCopies()
	r.at = home

	// With the limit for bandwidth, a new copy of this would take ten seconds.
	ballast := make([]byte, 100<<20)
	_, _ = rand.Read(ballast) // it never fails
	failOn(r.t, os.WriteFile(r.volumes(home, "db/data/1/ballast"), ballast, 0o600))
	r.must("volume", "move", "db", "-to", r.Names[holder], "-yes")
	moved := r.awaitMoveFrom(home)
	c.stop()
	r.vanish(holder)

	r.says("instar volume failover db", "status")
	r.must("volume", "failover", "db", "-yes")
	stored := r.rows()
	for _, w := range c.receipts {
		if w.answered.Before(moved.Ended) && !strings.Contains(stored, w.line) {
			r.t.Fatalf("%+v is lost, and is from before the move", w)
		}
	}
}

func keepsTheCopyOfADeadNode(r *replicated) {
	home, newest := r.writeAfterABackup()
	r.vanish(home)
	r.says("is down", "volume", "show", "db/data")
	r.must("cluster", "remove", r.Names[home], "-wait")
	r.restoreAndReturnTo(newest)
}

func keepsTheCopyOfAnEmptyDisk(r *replicated) {
	r.mountEverywhere("btrfs")
	home, newest := r.writeAfterABackup()
	failOn(r.t, os.Rename(r.volumes(home, "db/data/1"), r.volumes(home, "lost")))
	r.restoreAndReturnTo(newest)
}

func (r *replicated) rows() string {
	return string((&writers{url: "http://" + r.addresses()[r.at], dial: r.dial}).read(r.t))
}

// writeAfterABackup returns the node of the volume, and the rows that it and its copy have.
func (r *replicated) writeAfterABackup() (home int, rows string) {
	r.deploy(frequent)
	r.must("backup", "init", filepath.Join(r.dir, "repository"), "-password-file", r.file("a long password"))
	r.must("backup", "create")

	r.startClerks().judge(time.Now())
	home, r.at = r.awaitCopies()
	return home, r.rows()
}

// restoreAndReturnTo insists on the backup, and then takes the data that was set aside.
func (r *replicated) restoreAndReturnTo(newest string) {
	r.t.Log(r.must("backup", "restore", "db", "-yes", "-accept-older"))
	r.says("it was a copy", "status")
	r.t.Log(r.must("status"))
	r.says("has no snapshot since its restore", "snapshot", "save", "-volumes", filepath.Join(r.dir, "file"))

	page, err := r.Nodes[r.at].API.VolumeSnapshots(r.ctx, client.List{})
	failOn(r.t, err)
	for _, s := range page.Items {
		if s.Abandoned {
			r.t.Log(r.must("volume", "restore", "db", s.Name, "-yes"))
			r.must("volume", "snapshot", "remove", "db", s.Name, "-yes")
		}
	}
	if got := r.rows(); got != newest {
		r.t.Errorf("the service has %q, want %q", got, newest)
	}

	// An ordinary restore sets no copy aside.
	r.awaitCopies()
	r.must("volume", "snapshot", "db")
	r.says("volume db/data is ", "snapshot", "save", "-volumes", filepath.Join(r.dir, "file"))
	if status := r.must("status"); strings.Contains(status, "set aside") {
		r.t.Error(status)
	}
}
