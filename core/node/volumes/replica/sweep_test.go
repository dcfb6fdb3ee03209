package replica

import (
	"context"
	"errors"
	"io/fs"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/platform/volumedir"
	"github.com/instarhq/instar/core/state"
)

func (idleAgent) AdoptVolumes() error                                        { return nil }
func (idleAgent) CheckNoFormerWriter(context.Context, core.VolumeName) error { return nil }

// leftover is n1 with a volume, and n2 with data of it for which the store has no record.
type leftover struct {
	t        *testing.T
	n1, n2   *Node
	volume   core.Volume
	isCutOff bool
}

func newLeftover(t *testing.T) *leftover {
	l, st := &leftover{t: t}, newState(t)
	newNode := func(name string) *Node {
		return New(Config{
			Node: name, Dir: volumedir.Dir(filepath.Join(t.TempDir(), "volumes")), State: st, Dial: l.dial,
			Current: func(context.Context) error { return nil }, Logger: hclog.NewNullLogger(),
			Agent: func() (Agent, error) { return idleAgent{}, nil },
		})
	}
	l.n1, l.n2 = newNode("n1"), newNode("n2")

	// The volume has moved from n2 to n1.
	move := core.VolumeHandover{Number: 1, From: "n2", Move: "1-a", Generation: 1, Taken: time.Now(), Compared: true}
	l.volume = core.Volume{
		Format: 1, Service: "db", Name: "data", Node: "n1", Number: 2, Arrives: move.Move,
		Past: &core.VolumePast{Handovers: []core.VolumeHandover{move}},
	}
	l.fill(l.n1.cfg.Dir.Incoming(volumedir.Incoming{Service: "db", Volume: "data", Move: move.Move}))
	must(t, l.n1.cfg.Dir.Arrive(&l.volume))

	l.put(func(tx *state.Tx) {
		for _, name := range []string{"n1", "n2"} {
			state.Nodes.Put(tx, name, core.Node{Format: 1, Name: name, Level: core.Level})
		}
	})
	return l
}

func (l *leftover) dial(ctx context.Context, _ string) (net.Conn, error) {
	if l.isCutOff {
		return nil, errors.New("no route to host")
	}
	near, far := net.Pipe()
	go func() { _, _ = l.n1.Serve(ctx, far, "n2"), far.Close() }()
	return near, nil
}

func (l *leftover) put(do func(*state.Tx)) {
	_, err := l.n1.cfg.State.Update(l.t.Context(), core.Meta{Principal: "test", Verb: "test"}, func(tx *state.Tx) error {
		do(tx)
		return nil
	})
	must(l.t, err)
}

func (l *leftover) fill(dir string) {
	must(l.t, os.MkdirAll(dir, 0o700))
	must(l.t, os.WriteFile(filepath.Join(dir, "rows"), []byte("19"), 0o600))
}

func (l *leftover) addOldSide() { l.fill(l.n2.cfg.Dir.Volume("db", "data", 1)) }

func (l *leftover) addCopy() {
	l.fill(l.n2.cfg.Dir.ReplicaSlots(volumes[0]).Path(slotA))
	must(l.t, l.n2.cfg.Dir.WriteHeld(&volumedir.Held{Service: "db", Volumes: volumes[:1], Slot: slotA}))
}

func (l *leftover) loseDirectory() {
	must(l.t, os.Rename(l.n1.cfg.Dir.Volume("db", "data", 2), filepath.Join(l.t.TempDir(), "lost")))
}

// sweep returns what has become of the rows on n2.
func (l *leftover) sweep() string {
	l.put(func(tx *state.Tx) { state.Volumes.Put(tx, "db/data", l.volume) })
	if err := l.n2.sweep(l.t.Context(), l.n2.cfg.State.View); !errors.Is(err, errKept) {
		must(l.t, err)
	}

	fate := "deleted"
	must(l.t, filepath.WalkDir(string(l.n2.cfg.Dir), func(path string, _ fs.DirEntry, err error) error {
		if strings.HasSuffix(path, "/rows") {
			fate = "kept"
		}
		return err
	}))
	for _, report := range state.VolumeStatuses.All(l.n2.cfg.State.View()) {
		_, err := os.Stat(filepath.Join(l.n2.cfg.Dir.InSnapshot("db", report.Job, "data"), "rows"))
		must(l.t, err)
		fate = "set aside"
	}
	return fate
}

func TestSweepAsksBeforeItDeletes(t *testing.T) {
	for name, test := range map[string]struct {
		event func(l *leftover)
		want  string
	}{
		"an ordinary day":         {func(*leftover) {}, "deleted"},
		"n1 has just died":        {func(l *leftover) { l.isCutOff = true }, "kept"},
		"n1 has an empty disk":    {(*leftover).loseDirectory, "set aside"},
		"restored with no origin": {func(l *leftover) { l.volume.Number++ }, "set aside"},
		"older state is restored": {func(l *leftover) { l.volume.Past = nil }, "set aside"},
		"n1 was removed": {func(l *leftover) {
			l.put(func(tx *state.Tx) { state.Nodes.Delete(tx, "n1") })
		}, "set aside"},
		"n1 has a new directory": {func(l *leftover) {
			l.loseDirectory()
			l.fill(l.n1.cfg.Dir.Volume("db", "data", 2))
		}, "set aside"},
		"renamed while n1 is silent": {func(l *leftover) {
			l.isCutOff, l.volume.Removed, l.volume.RenamedTo = true, 2, "pg/data"
			l.put(func(tx *state.Tx) {
				state.Volumes.Put(tx, "pg/data", core.Volume{Format: 1, Service: "pg", Name: "data", Node: "n1", Number: 1})
			})
		}, "kept"},
	} {
		for kind, add := range map[string]func(*leftover){"copy": (*leftover).addCopy, "old side": (*leftover).addOldSide} {
			t.Run(name+"/"+kind, func(t *testing.T) {
				l := newLeftover(t)
				add(l)
				test.event(l)
				if got := l.sweep(); got != test.want {
					t.Errorf("the data is %s, want %s", got, test.want)
				}
			})
		}
	}
}

func TestCopyWithADamagedDescriptionStays(t *testing.T) {
	l := newLeftover(t)
	l.addCopy()
	must(t, os.Truncate(filepath.Join(string(l.n2.cfg.Dir), ".replicas/db.json"), 5))
	if got := l.sweep(); got != "kept" {
		t.Errorf("the data is %s", got)
	}

	l.volume.Removed = l.volume.Number
	if got := l.sweep(); got != "deleted" {
		t.Errorf("after the removal of the volume, the data is %s", got)
	}
}

func TestCopyIsWholeAtOnceAfterAMove(t *testing.T) {
	replica := core.VolumeReplica{
		Service: "db", Node: "n2", Source: "n1", Volumes: []core.VolumeName{{Service: "db", Name: "data", Number: 2}},
	}
	for kind, add := range map[string]func(*leftover){"copy": (*leftover).addCopy, "old side": (*leftover).addOldSide} {
		l := newLeftover(t)
		add(l)
		l.put(func(tx *state.Tx) { state.Volumes.Put(tx, "db/data", l.volume) })

		must(t, l.n2.inherit(l.n2.cfg.State.View(), &replica))
		held := l.n2.cfg.Dir.ReadHeld("db")
		if !l.n2.cfg.Dir.Holds(&held, replica.Volumes) || held.Identities["db/data"] != "1-a" {
			t.Errorf("%s: got %+v", kind, held)
		}
	}
}
