package volumes

import (
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/coretest"
	"github.com/instarhq/instar/core/platform/volumedir"
	"github.com/instarhq/instar/core/state"
)

// Instances that share a new volume start together: one creates it while the others check it.
func TestVolumeIsNotLostWhileItIsCreated(t *testing.T) {
	const rounds, others = 30, 8
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(others + 1)) // so that the kernel interrupts checks half-way
	root := volumedir.Dir(filepath.Join(t.TempDir(), "volumes"))
	x := &Node{Name: "n1", Config: Config{Dir: string(root)}}
	view := state.New(coretest.NewStore()).View()
	check := func(err error) {
		t.Helper()
		if err != nil {
			t.Error(err)
		}
	}
	check(root.Prepare("web", "uploads"))

	for number := 1; number <= rounds && !t.Failed(); number++ {
		vol := &core.Volume{Service: "web", Name: "uploads", Node: "n1", Number: number}
		dir := root.Volume(vol.Service, vol.Name, number)
		var started, checks sync.WaitGroup
		var created atomic.Bool
		started.Add(others)
		for range others {
			checks.Go(func() {
				started.Done()
				var err error
				for err == nil && !created.Load() {
					err = x.checkVolumeData(t.Context(), view, vol)
				}
				check(err)
			})
		}
		started.Wait()
		check(x.createVolume(t.Context(), dir, true, false))
		check(root.MarkCreated(vol))
		created.Store(true)
		checks.Wait()

		check(os.Remove(dir))
		if x.checkVolumeData(t.Context(), view, vol) == nil {
			t.Error("the loss of the directory is not reported")
		}
	}
}

func TestRemedyNamesOnlyACopyThatAnswers(t *testing.T) {
	s := state.New(coretest.NewStore())
	go func() { _ = s.Run(t.Context()) }() // ends with the test
	vol := core.Volume{Format: 1, Service: "db", Name: "data", Node: "n1", Number: 1}
	replica := core.VolumeReplica{
		Format: 1, Service: "db", Node: "n2", State: core.ReplicaBehind,
		Volumes: []core.VolumeName{{Service: "db", Name: "data", Number: 1}},
	}

	for holder, isUsable := range map[core.NodeState]bool{core.NodeReady: true, core.NodeDown: false} {
		_, err := s.Update(t.Context(), core.Meta{Principal: "test", Verb: "test"}, func(tx *state.Tx) error {
			state.Nodes.Put(tx, "n2", core.Node{Format: 1, Name: "n2"})
			state.NodeStatuses.Put(tx, "n2", core.NodeStatus{Format: 1, Node: "n2", State: holder})
			state.Services.Put(tx, "db", core.Service{Format: 1, Name: "db", Active: 1, Revision: 1})
			state.Revisions.Put(tx, core.RevisionID("db", 1), core.Revision{
				Format: 1, Service: "db", Number: 1, Spec: core.Spec{Volumes: []core.VolumeSpec{{Name: "data", Copies: 2}}},
			})
			state.Volumes.Put(tx, vol.ID(), vol)
			state.VolumeReplicas.Put(tx, replica.ID(), replica)
			return nil
		})
		if err != nil {
			t.Fatal(err)
		}

		remedy := remedyForLoss(s.View(), &vol)
		if strings.Contains(remedy, "volume failover") != isUsable || strings.Contains(remedy, "create the directory") {
			t.Errorf("the node of the copy is %s: %s", holder, remedy)
		}
	}
}
