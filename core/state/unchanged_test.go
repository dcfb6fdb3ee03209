package state_test

import (
	"testing"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/coretest"
	"github.com/instarhq/instar/core/state"
)

// I14: a loop that writes what is stored adds no record. An unchanged object beside a changed one is still written, as
// its precondition.
func TestLoopsDoNotRepeatWhatIsStored(t *testing.T) {
	store := coretest.NewStore()
	s := following(t, store)
	for _, c := range []struct {
		principal, node string
		operations      int
	}{
		{"controller", "n1", 2},
		{"controller", "n1", 0},
		{"agent:n1", "n1", 0},
		{"local:ann", "n1", 2},
		{"controller", "n2", 2},
	} {
		receipt, err := s.Update(t.Context(), core.Meta{Principal: c.principal, Verb: "test"}, func(tx *state.Tx) error {
			state.Services.Put(tx, "web", web(1))
			state.Instances.Put(tx, "web-1", instance("web-1", "web", c.node))
			return nil
		})
		var record core.Record
		if err == nil && receipt.Seq != 0 {
			record, err = store.Record(t.Context(), receipt.Seq)
		}
		if err != nil || len(record.Txn.Ops) != c.operations {
			t.Errorf("%+v: %d operations, %v", c, len(record.Txn.Ops), err)
		}
	}
}
