package volumes

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/e2e/lib/harness"
	"github.com/instarhq/instar/e2e/lib/need"
	"github.com/instarhq/instar/e2e/soak"
	"github.com/instarhq/instar/sdk/kit/waittest"
)

// Old data never replaces newer data (I11, I15).
func TestRevertedMachine(t *testing.T) {
	soak.Only(t)
	t.Parallel()
	need.Program(t, "restic")
	harness.SideBySide(t, map[string]func(*harness.Replicated){
		"failover":           failsOverToNewerCopy,
		"accepted on btrfs":  acceptsOlderData,
		"with memory":        holdsRunningService,
		"holder is away":     holdsWhenHolderReturns,
		"copy was replaced":  keepsReplacedCopy,
		"before the service": neverStartsEmpty,
	})
}

// reverted is a machine with 100 rows, and a snapshot of it with 10.
type reverted struct {
	*harness.Replicated
	home, holder int
	older, newer string
	hasImage     bool // the volumes are on a disk of their own
}

func newReverted(r *harness.Replicated, volume string, hasImage bool) *reverted {
	m := &reverted{Replicated: r, hasImage: hasImage}
	r.Deploy(volume)
	m.older = r.AddRows("early", 10)
	m.home, m.holder = r.AwaitCopies()
	r.At = 3 - m.home - m.holder

	r.WhilePaused(m.home, func() {
		r.CopyDisk(r.Nodes[m.home].DataDir(), m.file("disk"))
		if hasImage {
			harness.Execute(r.T, "fsfreeze", "-f", r.Volumes(m.home, ""))
			defer harness.Execute(r.T, "fsfreeze", "-u", r.Volumes(m.home, ""))
			harness.Execute(r.T, "cp", m.file(r.Names[m.home]+".img"), m.file("saved.img"))
		}
	})

	r.AwaitRows(m.older)
	m.newer = m.older + r.AddRows("late", 90)
	r.AwaitCopies()
	return m
}

func (m *reverted) file(name string) string { return filepath.Join(m.Dir, name) }

// boot cuts the power, and starts the machine from its snapshot.
func (m *reverted) boot() {
	m.Vanish(m.home)
	at, image := m.Volumes(m.home, ""), m.file(m.Names[m.home]+".img")
	if m.hasImage {
		waittest.Until(m.T, "the disk is unused", func() bool { return unix.Unmount(at, 0) == nil })
	}

	m.CopyDisk(m.file("disk"), m.Nodes[m.home].DataDir())
	if m.hasImage {
		// Mount namespaces of other tests can keep the former file system alive, so this is another one for the kernel.
		harness.Execute(m.T, "cp", "--remove-destination", m.file("saved.img"), image)
		harness.Execute(m.T, "btrfstune", "-m", image)
		harness.Execute(m.T, "mount", "-o", "loop", image, at)
	}
	harness.FailOn(m.T, m.Nodes[m.home].StartAgain(m.Ctx))
}

func (m *reverted) awaitHold() {
	m.AwaitAdvice(core.ProblemVolumeReverted, "instar volume accept")
	waittest.Until(m.T, "no instance runs", func() bool { return m.Process(m.home) == 0 })
	m.T.Log(m.Must("status"))
}

// wantSetAside waits for a volume snapshot on a node, which must have some rows.
func (m *reverted) wantSetAside(node int, rows string, severity core.Severity) {
	m.T.Helper()
	problem, _ := m.AwaitAdvice(core.ProblemDataSetAside, "instar volume restore")
	got, err := os.ReadFile(m.Volumes(node, ".snapshots/"+problem.Subject+"/data/db"))
	if string(got) != rows || problem.Severity != severity {
		m.T.Fatalf("%+v has %q, want %q: %v", problem, got, rows, err)
	}
}

func (m *reverted) failOver() {
	if out := m.FollowAdvice(core.ProblemVolumeReverted, "instar volume failover"); strings.Contains(out, "newer data") {
		m.T.Error("the reverted data is called newer")
	}
	m.AwaitRows(m.newer)
	m.wantSetAside(m.home, m.older, core.SeverityNotice)
	m.AwaitCopies()
}

func failsOverToNewerCopy(r *harness.Replicated) {
	r.Must("backup", "init", filepath.Join(r.Dir, "repository"), "-password-file", r.File("a long password"))
	m := newReverted(r, frequent, false)

	// A ledger creates its file, so that shows whether one has started with the old data.
	saved := m.file("disk/volumes/db/data/1/db")
	harness.FailOn(r.T, os.Rename(saved, saved+".old"))
	m.boot()
	m.awaitHold()
	rows := r.Volumes(m.home, "db/data/1/db")
	if err := os.Link(rows+".old", rows); err != nil {
		r.T.Fatalf("an instance has started: %v", err)
	}

	for _, command := range []string{"volume move db -yes -to " + r.Names[r.At], "volume snapshot db", "backup create"} {
		out, err := r.Nodes[r.At].CLI(r.Ctx, strings.Fields(command)...)
		if err == nil || !strings.Contains(out, "gone back in time") {
			r.T.Errorf("instar %s: %v\n%s", command, err, out)
		}
	}
	m.failOver()
}

func acceptsOlderData(r *harness.Replicated) {
	mountEverywhere(r, "btrfs")
	m := newReverted(r, frequent, true)
	m.boot()
	m.awaitHold()
	r.FollowAdvice(core.ProblemVolumeReverted, "instar volume accept")
	r.AwaitRows(m.older)
	m.wantSetAside(m.holder, m.newer, core.SeverityNotice)
	r.FollowAdvice(core.ProblemDataSetAside, "instar volume snapshot remove")

	// The choice does not count for the next revert.
	m.newer = m.older + r.AddRows("again", 5)
	r.AwaitCopies()
	m.boot()
	m.awaitHold()
	m.failOver()
}

// holdsRunningService reverts the volume under its daemon and its instance, so nothing starts again.
func holdsRunningService(r *harness.Replicated) {
	m := newReverted(r, harness.AutomaticFailover+`copy_every = "5s"`, false)
	harness.FailOn(r.T, r.Nodes[m.holder].Stop(r.Ctx)) // no round may see a part of the revert
	r.WhilePaused(m.home, func() { r.CopyDisk(m.file("disk/volumes"), r.Volumes(m.home, "")) })
	harness.FailOn(r.T, r.Nodes[m.holder].StartAgain(r.Ctx))
	m.awaitHold()
	m.failOver()
}

func holdsWhenHolderReturns(r *harness.Replicated) {
	m := newReverted(r, frequent, false)
	r.Must("node", "drain", r.Names[r.At]) // so that it gets no copy
	r.Vanish(m.holder)
	m.boot()
	waittest.Until(r.T, "the service starts without its holder", func() bool { return r.Process(m.home) != 0 })

	harness.FailOn(r.T, r.Nodes[m.holder].Start(r.Ctx))
	r.At = m.holder
	m.awaitHold()
	m.failOver()
}

func keepsReplacedCopy(r *harness.Replicated) {
	m := newReverted(r, frequent, false)
	r.Vanish(m.holder)
	m.boot()
	r.AwaitVolume("another node has the copy", func(v *core.VolumeView) bool {
		return !slices.ContainsFunc(v.Copies, func(c core.VolumeReplicaView) bool { return c.Node == r.Names[m.holder] })
	})
	r.Must("volume", "move", "db", "-to", r.Names[r.At], "-yes")

	harness.FailOn(r.T, r.Nodes[m.holder].StartAgain(r.Ctx))
	m.wantSetAside(m.holder, m.newer, core.SeverityWarning)
	r.FollowAdvice(core.ProblemDataSetAside, "instar volume restore")
	r.AwaitRows(m.newer)
}

func neverStartsEmpty(r *harness.Replicated) {
	for i, name := range r.Names {
		r.WhilePaused(i, func() { r.CopyDisk(r.Nodes[i].DataDir(), filepath.Join(r.Dir, name)) })
	}
	m := newReverted(r, frequent, false)
	r.CopyDisk(m.file(r.Names[m.home]), m.file("disk"))
	m.boot()

	r.Says("instar volume failover db", "status")
	r.Says("failed over", "volume", "failover", "db", "-yes")
	r.AwaitRows(m.newer)
}
