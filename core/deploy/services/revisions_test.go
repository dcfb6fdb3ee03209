package services

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/coretest"
	"github.com/instarhq/instar/core/deploy/planning"
	"github.com/instarhq/instar/core/state"
)

const newestRevision = 700

func numberedConfig(n int) core.Config {
	data := fmt.Append(nil, n)
	return core.Config{Format: 1, Name: "settings", Digest: core.DigestBytes(data), Data: data}
}

// putNumbered stores a revision that mounts a numberedConfig, as an apply does.
func putNumbered(tx *state.Tx, service string, revision, config int, calls ...core.Call) {
	c := numberedConfig(config)
	if id := core.ConfigID(c.Name, c.Digest); state.Configs.Seq(tx, id) == 0 {
		state.Configs.Put(tx, id, c)
	}
	spec := core.Spec{Mounts: []core.Mount{{Config: c.Name, Digest: c.Digest}}, Calls: calls}
	planning.PutRevision(tx, &core.Declared{Name: service, Spec: spec}, &core.ServicePlan{To: revision}, time.Time{})
	state.Services.Put(tx, service, core.Service{Format: 1, Name: service, Revision: revision, Revisions: revision})
}

func hasNumberedConfig(s *state.State, n int) bool {
	return state.Configs.Seq(s.View(), core.ConfigID("settings", numberedConfig(n).Digest)) != 0
}

func commit(t *testing.T, s *state.State, write func(*state.Tx)) {
	t.Helper()
	_, err := s.Update(t.Context(), core.VerbServiceApply.By("test", ""), func(tx *state.Tx) error {
		write(tx)
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
}

func oldService(t *testing.T) *state.State {
	t.Helper()
	s := state.New(coretest.NewStore())
	go func() { _ = s.Run(t.Context()) }()
	for hundreds := range newestRevision / 100 {
		commit(t, s, func(tx *state.Tx) {
			for n := hundreds*100 + 1; n <= hundreds*100+100; n++ {
				putNumbered(tx, "web", n, n)
			}
		})
	}
	return s
}

func TestOnlyUnneededRevisionsAreDeleted(t *testing.T) {
	s := oldService(t)
	commit(t, s, func(tx *state.Tx) {
		state.Services.Put(tx, "web", core.Service{
			Format: 1, Name: "web", Revision: 10, Active: 11, Previous: 12, Revisions: newestRevision,
		})
		state.Instances.Put(tx, "web-a", core.Instance{Format: 1, Service: "web", Revision: 13})
		state.Rollouts.Put(tx, "web/9", core.Rollout{Format: 1, Service: "web", From: 14, To: 15, Phase: core.RolloutFailed})
		state.TaskRuns.Put(tx, "web/t/1", core.TaskRun{Format: 1, Service: "web", Revision: 16})
		state.VolumeSnapshots.Put(tx, "web/s", core.VolumeSnapshot{Format: 1, Service: "web", Revision: 17})
		state.Patches.Put(tx, "1", core.Patch{Format: 1, Steps: []core.PatchStep{{Service: "web", Revision: 18}}})
		putNumbered(tx, "caller", 1, 50, core.Call{Service: "web", Revision: 19})
	})
	for more := true; more; {
		commit(t, s, func(tx *state.Tx) { more = collectRevisions(tx, "web") })
	}

	for n := 1; n <= newestRevision; n++ {
		want := n > newestRevision-100 || slices.Contains([]int{1, 10, 11, 12, 13, 14, 15, 16, 17, 18, 19}, n)
		if _, has := state.Revisions.Get(s.View(), core.RevisionID("web", n)); has != want {
			t.Errorf("revision %d exists: %t", n, has)
		}
		if has := hasNumberedConfig(s, n); has != (want || n == 50) {
			t.Errorf("config %d exists: %t", n, has)
		}
	}
}

// Another service begins to mount an old config at the moment of the collection.
func TestCollectionKeepsConfigOfSimultaneousApply(t *testing.T) {
	writes := []func(*state.Tx){
		func(tx *state.Tx) { collectRevisions(tx, "web") },
		func(tx *state.Tx) { putNumbered(tx, "other", 1, 100) },
	}
	for slower := range writes {
		s, isOvertaken := oldService(t), false
		commit(t, s, func(tx *state.Tx) {
			writes[slower](tx)
			if !isOvertaken {
				isOvertaken = true
				commit(t, s, writes[1-slower])
			}
		})
		if !hasNumberedConfig(s, 100) || hasNumberedConfig(s, 101) {
			t.Errorf("write %d is slower: only the mounted config must stay", slower)
		}
	}
}
