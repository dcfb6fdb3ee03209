package volumecopy

import (
	"os"
	"strings"
	"testing"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/coretest"
	"github.com/instarhq/instar/core/platform/volumedir"
	"github.com/instarhq/instar/core/state"
)

// A member gets the data that its move or restore needs, and nothing else.
func TestOnlyTheTargetOfAJobGetsData(t *testing.T) {
	x := &Exchange{Node: "n1", Dir: volumedir.Dir(t.TempDir()), State: state.New(coretest.NewStore())}
	go func() { _ = x.State.Run(t.Context()) }() // ends with the test
	for _, dir := range []string{
		x.Dir.Volume("db", "data", 1), x.Dir.Volume("db", "other", 1), x.Dir.Volume("old", "data", 1),
		x.Dir.InSnapshot("shop", "r2", "data"),
	} {
		if err := os.MkdirAll(dir, 0o700); err != nil {
			t.Fatal(err)
		}
	}
	_, err := x.State.Update(t.Context(), core.Meta{Principal: "test", Verb: "test"}, func(tx *state.Tx) error {
		for service, s := range map[string]core.VolumeState{
			"db": core.VolumeWaiting, "old": core.VolumeFailed, "lost": core.VolumeWaiting,
		} {
			state.VolumeMoves.Put(tx, service, core.VolumeMove{
				Format: core.Format, Service: service, Name: "1-a", From: "n1", To: "n2", State: s,
				Volumes: []core.VolumeName{{Service: service, Name: "data", Number: 1}},
			})
		}
		state.VolumeRestores.Put(tx, "shop", core.VolumeRestore{
			Format: core.Format, Service: "shop", Name: "b", From: "n1", Node: "n3", Snapshot: "r2",
			State: core.VolumeWaiting, Volumes: []string{"data"},
		})
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	const refused = "no move or restore"
	for name, c := range map[string]struct{ peer, service, volume, job, want string }{
		"the target of a move":    {"n2", "db", "data", "1-a", "/db/data/1"},
		"another node":            {"n3", "db", "data", "1-a", refused},
		"another volume":          {"n2", "db", "other", "1-a", refused},
		"another job":             {"n2", "db", "data", "1-b", refused},
		"a move that has ended":   {"n2", "old", "data", "1-a", refused},
		"data that is missing":    {"n2", "lost", "data", "1-a", "its data is missing"},
		"the node of a restore":   {"n3", "shop", "data", "b", "/shop/r2/data"},
		"not its node":            {"n2", "shop", "data", "b", refused},
		"a path instead of names": {"n3", "shop", "../../../db/data/1", "b", refused},
		"an empty request":        {"", "", "", "", refused},
	} {
		got, err := x.find(x.State.View(), c.peer, &Source{Service: c.service, Volume: c.volume, Job: c.job})
		if err != nil {
			got = err.Error()
		}
		if !strings.Contains(got, c.want) {
			t.Errorf("%s: %q, want %q", name, got, c.want)
		}
	}
}
