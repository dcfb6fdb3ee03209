package export

import (
	"context"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/instarhq/instar/core/decide/measure"
	"github.com/instarhq/instar/core/state"
	"github.com/instarhq/instar/sdk"
)

func TestOnlyWholeTrafficIsStored(t *testing.T) {
	db := &database{stored: map[string][]sdk.Sample{}, labels: map[string]map[string]string{}}
	st := newState(t, func(tx *state.Tx) { putNode(tx, "n1", true, "write") })
	now := time.Now()
	with := func(requests float64) []measure.Instance {
		return []measure.Instance{{ID: "a", Service: "shop", Points: []measure.Point{{At: now, Requests: requests}}}}
	}
	var load measure.Load
	e := New(Config{
		Node: "n1", State: st, Drivers: drivers{db}, Logger: hclog.NewNullLogger(),
		Load: func(context.Context, []string, time.Time, time.Time) (measure.Load, error) { return load, nil },
	})

	for _, load = range []measure.Load{
		{Instances: with(5), Missing: map[string]string{"n2": "it did not answer"}},
		{Instances: with(10), Unserved: map[string][]measure.Rate{"shop": {{At: now, PerSecond: 3}}}},
	} {
		e.store(t.Context(), st.View(), now)
	}

	for key, want := range map[string]string{
		"instar_instance_requests_per_second a": "10", "instar_service_unserved_per_second ": "3",
	} {
		if got := db.values(key); got != want {
			t.Errorf("%s: %q, want %s", key, got, want)
		}
	}
}
