package cluster

import (
	"context"
	"fmt"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/platform/mesh"
	"github.com/instarhq/instar/core/state"
)

const machineTokenPath = "/cluster/machine-token"

type machineTokenRequest struct {
	Instance string `json:"instance"`
}

// MachineToken returns a join token for a machine of a pool that this node is about to create. It returns nothing if
// the machine has joined already.
func (c *Cluster) MachineToken(ctx context.Context, instance string) (text string, _ error) {
	err := c.callLeader(ctx, machineTokenPath, machineTokenRequest{Instance: instance}, &text)
	return text, err
}

// createMachineToken answers only the host of a machine. The token lasts as long as the instance, because a machine
// may boot slowly. An earlier token stays valid: the host may have created the machine with it, and then restarted.
func (c *Cluster) createMachineToken(ctx context.Context, host mesh.Peer, r machineTokenRequest) (string, error) {
	view := c.cfg.State.View()
	inst, err := wantedMachine(view, r.Instance)
	if err != nil {
		return "", err
	}
	if inst.Node != host.Node {
		return "", core.Errorf(core.CodeDenied, "instance %s does not run on node %s", r.Instance, host.Node)
	}
	if state.Members.Seq(view, r.Instance) != 0 {
		return "", nil
	}

	meta := core.VerbJoinTokenCreate.By("agent:"+host.Node, fmt.Sprintf("for a machine of the pool %s", inst.Service))
	request := core.JoinTokenRequest{Role: core.RoleWorker, Node: r.Instance, Expires: core.Duration(maxLifetime)}
	created, err := c.createToken(ctx, meta, request, inst.Service)
	return created.Text, err
}

// wantedMachine returns an instance of a pool that is to run.
func wantedMachine(r state.Reader, id string) (core.Instance, error) {
	inst, exists := state.Instances.Get(r, id)
	isMachine := exists && inst.Run == "" && state.IsPool(r, inst.Service)
	if !isMachine || inst.Desired != core.DesiredRun {
		return inst, core.Errorf(core.CodeDenied, "no pool wants a machine %q", id)
	}
	return inst, nil
}

// hostOf returns what fails together with a machine. An instance at a shared target does not depend on the node that
// manages it.
func hostOf(r state.Reader, inst *core.Instance) string {
	if state.Leases.Seq(r, core.LeaseID(core.DriverCompute, inst.Driver, inst.Target)) == 0 {
		return inst.Node
	}
	if status, _ := state.InstanceStatuses.Get(r, inst.ID); status.Zone != "" {
		return status.Zone
	}
	return inst.ID
}
