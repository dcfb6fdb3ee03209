package planning_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/coretest"
	"github.com/instarhq/instar/core/deploy/planning"
	"github.com/instarhq/instar/core/state"
)

// poolScene is a pool on one host. Sizes are percentages of a machine's memory.
type poolScene struct {
	machines   [][]int64 // the sizes of the instances on each
	unplaced   int64     // the size of an instance without room; 0: there is none
	isStarting bool      // the last machine is not verified
	isSilent   bool      // the first machine misses heartbeats
}

func putNode(tx *state.Tx, name, driver, pool string) {
	member := core.Member{Format: core.Format, Name: name, Role: core.RoleWorker, State: core.MemberActive, Pool: pool}
	if pool != "" {
		member.Host = "host"
	}
	state.Members.Put(tx, name, member)
	state.Nodes.Put(tx, name, core.Node{Format: core.Format, Name: name, Targets: []core.Target{{
		Kind: core.DriverCompute, Driver: driver, Name: "local", Healthy: true, Capacity: core.Resources{Memory: 100},
	}}})
}

func putService(tx *state.Tx, svc core.Service, spec core.Spec) {
	svc.Format, svc.Revision = core.Format, 1
	svc.Active, svc.Revisions = 1, 1
	state.Services.Put(tx, svc.Name, svc)
	state.Revisions.Put(tx, core.RevisionID(svc.Name, 1),
		core.Revision{Format: core.Format, Service: svc.Name, Number: 1, Spec: spec})
}

func putInstance(tx *state.Tx, inst core.Instance, isVerified bool) {
	inst.Format, inst.Revision = core.Format, 1
	inst.Target, inst.Desired = "local", core.DesiredRun
	state.Instances.Put(tx, inst.ID, inst)
	state.InstanceStatuses.Put(tx, inst.ID, core.InstanceStatus{
		Format: core.Format, Phase: core.InstanceRunning, Healthy: isVerified, Verified: isVerified,
	})
}

func inPool(size int64) core.Spec {
	return core.Spec{
		Compute: core.Compute{Driver: "process"}, Resources: core.Resources{Memory: size},
		Constraints: []core.Constraint{
			{Attribute: core.AttributePool, Operator: core.ConstraintEqual, Values: []string{"workers"}},
		},
	}
}

func (p poolScene) build(t *testing.T) *state.View {
	s := state.New(coretest.NewStore())
	go func() { _ = s.Run(t.Context()) }() // ends with the test
	_, err := s.Update(t.Context(), core.Meta{Principal: "test", Verb: "test"}, func(tx *state.Tx) error {
		putNode(tx, "host", "libvirt", "")
		putService(tx, core.Service{Name: "workers", Count: len(p.machines)},
			core.Spec{NodePool: true, Compute: core.Compute{Driver: "libvirt"}})
		if p.unplaced > 0 {
			putService(tx, core.Service{Name: "late", Count: 1, Unplaced: &core.Unplaced{Instances: 1}}, inPool(p.unplaced))
		}

		if p.isSilent {
			state.NodeStatuses.Put(tx, "workers-0", core.NodeStatus{Format: core.Format, State: core.NodeUnreachable})
		}

		for i, sizes := range p.machines {
			machine := fmt.Sprint("workers-", i)
			putNode(tx, machine, "process", "workers")
			isLast := i == len(p.machines)-1
			putInstance(tx, core.Instance{ID: machine, Service: "workers", Node: "host", Driver: "libvirt"},
				!isLast || !p.isStarting)

			for j, size := range sizes {
				name := fmt.Sprintf("s%d%d", i, j)
				putService(tx, core.Service{Name: name, Count: 1}, inPool(size))
				putInstance(tx, core.Instance{ID: name + "-a", Service: name, Node: machine, Driver: "process"}, true)
			}
		}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	return s.View()
}

func TestFitChangesAPoolByOneMachine(t *testing.T) {
	for name, c := range map[string]struct {
		poolScene
		wants int
		why   string
	}{
		"no room":             {poolScene{machines: [][]int64{{60}}, unplaced: 60}, 2, "late lacks room"},
		"a machine starts":    {poolScene{machines: [][]int64{{60}, {}}, unplaced: 60, isStarting: true}, 2, "starting"},
		"a machine is silent": {poolScene{machines: [][]int64{{}}, unplaced: 60, isSilent: true}, 1, "does not answer"},
		"room is there":       {poolScene{machines: [][]int64{{60}, {}}, unplaced: 60}, 2, "being placed"},
		"too large":           {poolScene{machines: [][]int64{{60}}, unplaced: 101}, 1, "fits on no machine"},
		"too large, and idle": {poolScene{machines: [][]int64{{60}, {}}, unplaced: 101}, 1, "fit on the others"},
		"the last one stays":  {poolScene{machines: [][]int64{{}}}, 1, "need all"},
		"all would fit":       {poolScene{machines: [][]int64{{60}, {40}}}, 1, "fit on the others"},
		"one too many":        {poolScene{machines: [][]int64{{60}, {41}}}, 2, "need all"},
		"only the sum fits":   {poolScene{machines: [][]int64{{70}, {70}, {50}}}, 3, "need all"},
		"each finds a gap":    {poolScene{machines: [][]int64{{70}, {70}, {25, 25}}}, 2, "fit on the others"},
	} {
		t.Run(name, func(t *testing.T) {
			view := c.build(t)
			pool, _ := state.Services.Get(view, "workers")
			if wants, why := planning.Fit(view, &pool); wants != c.wants || !strings.Contains(why, c.why) {
				t.Errorf("it wants %d: %s", wants, why)
			}
		})
	}
}

func TestLossOfAHostCountsItsMachines(t *testing.T) {
	view := poolScene{machines: [][]int64{{60}, {60}}}.build(t)
	if unplaced := planning.Unplaced(view, "workers-0"); len(unplaced) != 0 {
		t.Errorf("the host would start another machine, but: %v", unplaced)
	}
	if unplaced := planning.Unplaced(view, "host"); len(unplaced) != 3 {
		t.Errorf("neither the pool nor its two services would have a place, but: %v", unplaced)
	}
}
