package state_test

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"testing"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/coretest"
	"github.com/instarhq/instar/core/state"
)

func describeService(r state.Reader, svc *core.Service) string {
	node, _ := state.Nodes.Get(r, "n1")
	text := fmt.Sprint(svc.Count, node.Version)
	for id, inst := range state.Instances.By(r, state.ByService, svc.Name) {
		text += fmt.Sprint(" ", id, inst.Revision)
	}
	return text
}

func changeAtRandom(tx *state.Tx, random *rand.Rand) {
	service, id, n := fmt.Sprint("s", random.IntN(3)), fmt.Sprint("i", random.IntN(6)), random.IntN(100)
	switch random.IntN(10) {
	case 0:
		state.Services.Delete(tx, service)
	case 1, 2:
		state.Services.Put(tx, service, core.Service{Format: core.Format, Name: service, Count: n})
	case 3:
		state.Nodes.Put(tx, "n1", core.Node{Format: core.Format, Name: "n1", Version: fmt.Sprint(n)})
	case 4, 5:
		state.Instances.Delete(tx, id)
	default:
		state.Instances.Put(tx, id, core.Instance{Format: core.Format, ID: id, Service: service, Revision: n})
	}
}

// The values are right for old and new views, and in transactions, of which some are given up.
func TestPerServiceIsNeverStale(t *testing.T) {
	s, random := following(t, coretest.NewStore()), rand.New(rand.NewPCG(1, 1))
	derived := state.DerivePerService(describeService, core.KindNode)
	check := func(r state.Reader) {
		t.Helper()
		for _, name := range []string{"s0", "s1", "s2"} {
			want := ""
			if svc, exists := state.Services.Get(r, name); exists {
				want = describeService(r, &svc)
			}
			if got := derived.Of(r, name); got != want {
				t.Errorf("%s is %q, want %q", name, got, want)
			}
		}
	}
	for range 500 {
		before, result := s.View(), []error{nil, nil, errors.New("given up")}[random.IntN(3)]
		_, err := s.Update(t.Context(), core.Meta{Principal: "controller", Verb: "test.write"}, func(tx *state.Tx) error {
			for range 3 {
				changeAtRandom(tx, random)
				check(tx)
			}
			return result
		})
		if !errors.Is(err, result) {
			t.Fatal(err)
		}
		check(before)
		check(s.View())
	}
}

func TestPerServiceComputesOnlyWhatHasChanged(t *testing.T) {
	s, built := following(t, coretest.NewStore()), ""
	derived := state.DerivePerService(func(_ state.Reader, svc *core.Service) int {
		built += svc.Name
		return svc.Count
	})
	for count, name := range []string{"a", "b", "a"} {
		update(t, s, func(tx *state.Tx) {
			state.Services.Put(tx, name, core.Service{Format: core.Format, Name: name, Count: count})
		})
		derived.Of(s.View(), "a")
		derived.Of(s.View(), "b")
	}
	if built != "aba" {
		t.Errorf("it has computed %q", built)
	}
}
