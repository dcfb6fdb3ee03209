package fence_test

import (
	"context"
	"errors"
	"sync"
	"testing"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/coretest"
	"github.com/instarhq/instar/core/node/volumes/fence"
	"github.com/instarhq/instar/core/platform/guard"
	"github.com/instarhq/instar/core/state"
)

// A deadline counts from before the question to the quorum, and there is none if the answer brings a failover.
func TestDeadline(t *testing.T) {
	volumeOn := func(node string) func(*state.Tx) error {
		return func(tx *state.Tx) error {
			spec := core.Spec{Volumes: []core.VolumeSpec{{Name: "data", Copies: 2, Failover: core.FailoverAuto}}}
			state.Revisions.Put(tx, core.RevisionID("db", 1), core.Revision{Format: 1, Service: "db", Number: 1, Spec: spec})
			state.Services.Put(tx, "db", core.Service{Format: 1, Name: "db", Revision: 1, Active: 1})
			state.Volumes.Put(tx, "db/data", core.Volume{Format: 1, Service: "db", Name: "data", Node: node, Number: 1})
			return nil
		}
	}
	failover := func(how core.VolumeState) func(*state.Tx) error {
		return func(tx *state.Tx) error {
			state.VolumeMoves.Put(tx, "web", core.VolumeMove{
				Format: 1, Service: "web", With: []string{"db"}, From: "n1", State: how, Failover: &core.Failover{},
			})
			return volumeOn("n1")(tx)
		}
	}
	for name, c := range map[string]struct {
		answer func(*state.Tx) error
		mayRun bool
	}{
		"the volume is here":       {volumeOn("n1"), true},
		"a failover was withdrawn": {failover(core.VolumeFailed), true},
		"its group fails over":     {failover(core.VolumeFencing), false},
		"the volume is elsewhere":  {volumeOn("n2"), false},
		"no quorum":                {func(*state.Tx) error { return errors.New("no leader") }, false},
	} {
		t.Run(name, func(t *testing.T) {
			st := state.New(coretest.NewStore())
			var group sync.WaitGroup
			group.Go(func() { _ = st.Run(t.Context()) })
			t.Cleanup(group.Wait)
			err := st.Ready(t.Context())
			if err != nil {
				t.Fatal(err)
			}
			var asked time.Duration
			n := &fence.Renewer{Node: "n1", State: st, Current: func(context.Context) error {
				asked = guard.SinceBoot()
				_, err := st.Update(t.Context(), core.Meta{Principal: "test", Verb: "test"}, c.answer)
				return err
			}}
			began := guard.SinceBoot()
			err = n.Confirm(t.Context())
			deadline, mayRun := n.Deadline("db")
			if mayRun != c.mayRun || mayRun && (deadline < began+core.FenceAfter || deadline > asked+core.FenceAfter) {
				t.Errorf("may run: %t, until %s after the question (%v)", mayRun, deadline-asked, err)
			}
		})
	}
}
