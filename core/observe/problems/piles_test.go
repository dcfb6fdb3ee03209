package problems

import (
	"fmt"
	"testing"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/state"
)

func TestPilesEndWithARemoval(t *testing.T) {
	checkpoints := func(tx *state.Tx) {
		for i := range pileCount + 1 {
			state.Checkpoints.Put(tx, fmt.Sprint("c", i), core.Checkpoint{Format: 1, Name: fmt.Sprint("c", i)})
		}
	}
	values := func(tx *state.Tx) {
		state.Secrets.Put(tx, "db", core.Secret{Format: 1, Name: "db", Value: pileCount + 1})
		for n := 1; n <= pileCount+1; n++ {
			state.SecretValues.Put(tx, core.SecretValueID("db", n), core.SecretValue{Format: 1, Secret: "db", Number: n})
		}
	}

	for name, c := range map[string]struct{ cause, end func(*state.Tx) }{
		"checkpoints": {checkpoints, func(tx *state.Tx) { state.Checkpoints.Delete(tx, "c0") }},
		"values": {values, func(tx *state.Tx) {
			state.SecretValues.Put(tx, "db/1", core.SecretValue{Format: 1, Secret: "db", Number: 1, Destroyed: noon})
		}},
	} {
		w, code := newWorld(), core.ProblemPilesUp
		if before, after := w.hasAfter(t, code, c.cause), w.hasAfter(t, code, c.cause, c.end); !before || after {
			t.Errorf("%s: a problem before the removal: %t, and after it: %t", name, before, after)
		}
	}
}
