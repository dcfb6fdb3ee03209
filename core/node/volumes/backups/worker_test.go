package backups

import (
	"context"
	"errors"
	"sync"
	"testing"

	"github.com/hashicorp/go-hclog"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/coretest"
	"github.com/instarhq/instar/core/platform/volumedir"
	"github.com/instarhq/instar/core/state"
	"github.com/instarhq/instar/sdk/kit/waittest"
)

// The transfer is still waiting in the view that lists it, and must be sent in the next one.
func TestTransferThatAdvancesBetweenTwoViews(t *testing.T) {
	st := state.New(coretest.NewStore())
	var group sync.WaitGroup
	group.Go(func() { _ = st.Run(t.Context()) })
	t.Cleanup(group.Wait)

	transfer := core.BackupTransfer{Format: core.Format, Job: "job", Number: 1}
	transfer.BackupPart = core.BackupPart{Node: "n1", Service: "db", Volumes: []string{"data"}, Source: "/srv/db"}
	advance := func(to core.TransferState) error {
		_, err := st.Update(t.Context(), core.Meta{Principal: "test", Verb: "test"}, func(tx *state.Tx) error {
			next := transfer
			next.State = to
			state.BackupRepositories.Put(tx, core.BackupRepositoryObject, core.BackupRepository{Format: core.Format})
			state.BackupTransfers.Put(tx, next.ID(), next)
			return nil
		})
		return err
	}
	if err := errors.Join(st.Ready(t.Context()), advance(core.TransferWaiting)); err != nil {
		t.Fatal(err)
	}

	w := &Worker{
		Node: "n1", State: st, Volumes: volumedir.Dir(t.TempDir()), Logger: hclog.NewNullLogger(),
		ClusterID: func() string { return "id" },
		CatchUp:   func(context.Context) error { return nil },
		Access:    func(context.Context, int) ([]byte, error) { return []byte("{}"), nil },
	}
	send := sync.OnceValue(func() error { return advance(core.TransferSending) })
	view := func() *state.View {
		v := st.View()
		if err := send(); err != nil {
			t.Error(err)
		}
		return v
	}
	group.Go(func() { _ = w.run(t.Context(), view) })

	var status core.BackupStatus
	waittest.Until(t, "the report of the node", func() bool {
		status, _ = state.BackupStatuses.Get(st.View(), transfer.ID())
		return status.IsFinal()
	})
	if want := "node n1: no instance has used /srv/db here"; status.Failure != want {
		t.Errorf("the node reports %+v; an attempt to send says %q", status, want)
	}
}
