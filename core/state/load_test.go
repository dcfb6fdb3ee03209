package state_test

import (
	"context"
	"iter"
	"testing"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/coretest"
	"github.com/instarhq/instar/core/state"
	"github.com/instarhq/instar/sdk/kit/waittest"
)

// returned is the store of a node that was off. It is empty at the first load. Then it has the leader's objects, and
// the records in between have a hole.
type returned struct {
	*coretest.Store
	hasCaughtUp bool
}

func (r *returned) Load(
	ctx context.Context, _ []core.Kind, visit func(core.Object) error,
) (uint64, iter.Seq2[core.Record, error], error) {
	if !r.hasCaughtUp {
		r.hasCaughtUp = true
		hole := core.Errorf(core.CodeCorrupt, "a hole")
		return 0, func(yield func(core.Record, error) bool) { yield(core.Record{}, hole) }, nil
	}

	object, err := r.Get(ctx, core.KindService, "web", 0)
	if err != nil {
		return 0, nil, err
	}
	return r.Seq(), r.Changes(ctx, r.Seq()), visit(object)
}

func TestHoleInTheFeedIsPassed(t *testing.T) {
	store := coretest.NewStore()
	update(t, following(t, store), func(tx *state.Tx) { state.Services.Put(tx, "web", web(3)) })

	s := following(t, &returned{Store: store})
	waittest.Until(t, "the view has the service", func() bool {
		got, _ := state.Services.Get(s.View(), "web")
		return got.Count == 3
	})
}
