package deploy

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/deploy/shoptest"
	"github.com/instarhq/instar/core/platform/identity"
	"github.com/instarhq/instar/core/platform/volumedir"
	"github.com/instarhq/instar/core/state"
	"github.com/instarhq/instar/sdk"
)

// nodesWithData has the answer of each node that answers.
type nodesWithData map[string]volumedir.Outside

func (n nodesWithData) FindData(_ context.Context, node string, _ volumedir.Query) (volumedir.Outside, error) {
	found, answers := n[node]
	if !answers {
		return found, errors.New("no answer")
	}
	return found, nil
}

func withTwoNodes(t *testing.T) *Engine {
	e := served(t)
	e.write(t, func(tx *state.Tx) {
		for _, name := range []string{"n1", "n2"} {
			target := core.Target{Kind: core.DriverCompute, Driver: "process", Name: "local", Scope: core.ScopeNode}
			state.Nodes.Put(tx, name, core.Node{Format: core.Format, Name: name, Targets: []core.Target{target}})
			state.Drivers.Put(tx, core.DriverID(name, core.DriverCompute, "process"), core.Driver{
				Format: core.Format, Node: name, Kind: core.DriverCompute, Name: "process",
				Capabilities: []string{string(sdk.CapVolumes), string(sdk.CapProjects)},
			})
		}
	})
	return e
}

func TestPlanAsksTheNodesForData(t *testing.T) {
	const original = "/srv/pg"
	var none volumedir.Outside
	has := volumedir.Outside{Source: original}
	large, written, reused := has, has, has
	large.Extent.Bytes, written.Writers = 1<<30, []sdk.VolumeWriter{{Name: "db_1", Project: "shop", Running: true}}
	reused.Extent.Changed = time.Now()
	adopted := func(service string, removed int) core.Volume {
		return core.Volume{
			Format: core.Format, Service: service, Name: "data", Node: "n2", Number: 1, Removed: removed,
			Adopts: &core.VolumeAdoption{Source: original, Node: "n2", Number: 1, Done: true, At: time.Now().Add(-time.Hour)},
		}
	}
	second := func(found volumedir.Outside) nodesWithData { return nodesWithData{"n1": none, "n2": found} }

	for name, c := range map[string]struct {
		nodes               nodesWithData
		stored              core.Volume
		isSource, isLimited bool
		plan                string
		applies             bool
	}{
		"one has it":    {nodes: second(has), plan: "on node n2; it adopts", applies: true},
		"none has it":   {nodes: second(none), plan: "starts empty", applies: true},
		"both have it":  {nodes: nodesWithData{"n1": has, "n2": has}, plan: "n1 and n2 each have"},
		"one is silent": {nodes: nodesWithData{"n1": none}, plan: "unknown whether node n2"},
		"not allowed":   {nodes: second(volumedir.Outside{Refusal: "forbidden"}), plan: "forbidden"},
		"no room":       {nodes: second(large), plan: "need 1024 MiB"},
		"a writer":      {nodes: second(written), plan: "before you apply, run `docker compose down`"},

		"adopted before":      {nodes: nodesWithData{}, stored: adopted("db", 0), plan: "on node n2]", applies: true},
		"original used again": {nodes: second(reused), stored: adopted("db", 0), plan: "was written to again"},
		"removed":             {nodes: second(has), stored: adopted("db", 1), plan: "is outdated", applies: true},
		"removed, used again": {nodes: second(reused), stored: adopted("db", 1), plan: "it adopts", applies: true},
		"renamed":             {nodes: second(has), stored: adopted("pg", 0), plan: "current data is in volume pg/data"},
		"of another team":     {nodes: second(has), stored: adopted("pg", 0), isLimited: true, plan: "may not use"},

		"source on one node":   {nodes: second(has), isSource: true, plan: "is on node n2", applies: true},
		"source is missing":    {nodes: second(none), isSource: true, plan: "does not exist on nodes n1", applies: true},
		"source has a writer":  {nodes: second(written), isSource: true, plan: "container db_1 can write to /srv/pg"},
		"source after adopted": {nodes: second(has), isSource: true, stored: adopted("db", 0), plan: "outdated data"},
	} {
		t.Run(name, func(t *testing.T) {
			e, ctx := withTwoNodes(t), t.Context()
			e.data = c.nodes
			if c.stored.Number != 0 {
				e.write(t, func(tx *state.Tx) { state.Volumes.Put(tx, c.stored.ID(), c.stored) })
			}
			if c.isLimited {
				ctx = identity.WithCaller(ctx, identity.Caller{Role: core.AccessDeployer, Services: []string{"db"}})
			}

			d := core.Declared{Name: "db", Count: 1, Adopt: map[string]string{"data": original}, Spec: core.Spec{
				Project: "shop", Compute: core.Compute{Driver: "process"}, Volumes: []core.VolumeSpec{{Name: "data", Path: "data"}},
			}}
			if c.isSource {
				d.Adopt, d.Spec.Volumes[0].Source = nil, original
			}
			set := core.Set{Services: []core.Declared{d}}
			meta := core.Meta{Principal: "test", Verb: string(core.VerbServiceApply)}

			plan, err := e.Plan(ctx, meta, set)
			if got := fmt.Sprint(plan, err); !strings.Contains(got, c.plan) {
				t.Errorf("the plan lacks %q: %s", c.plan, got)
			}
			if _, err := e.Apply(ctx, meta, set, nil); (err == nil) != c.applies {
				t.Errorf("apply: %v", err)
			}
		})
	}
}

func TestDroppingAndDeletingNeedTheRightToEachService(t *testing.T) {
	e, meta := served(t), core.Meta{Principal: "test", Verb: string(core.VerbServiceApply)}
	(&shoptest.Site{State: e.state}).ServeSpec(t, "db", "n1", core.Spec{})
	ctx := identity.WithCaller(t.Context(), identity.Caller{Role: core.AccessDeployer, Services: []string{"db"}})

	if _, err := e.Apply(ctx, meta, core.Set{Drops: []string{"shop"}}, nil); core.CodeOf(err) != core.CodeDenied {
		t.Errorf("dropping: %v", err)
	}
	_, err := e.DeleteAll(ctx, meta, []string{"db", "shop"})
	db, _ := state.Services.Get(e.state.View(), "db")
	if core.CodeOf(err) != core.CodeDenied || db.Deleting {
		t.Errorf("deleting: %v", err)
	}
}
