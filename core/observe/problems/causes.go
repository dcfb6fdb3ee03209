package problems

import (
	"fmt"
	"slices"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/state"
	"github.com/instarhq/instar/sdk/kit/english"
)

// outageCodes are the problems that say why a service lacks instances.
var outageCodes = []core.ProblemCode{
	core.ProblemCrashLoop, core.ProblemOutOfMemory, core.ProblemUnhealthy, core.ProblemInstanceUnreachable,
	core.ProblemNotServing, core.ProblemWaitsForNode, core.ProblemNoRoom, core.ProblemFailover, core.ProblemVolumeLost,
	core.ProblemVolumeReverted,
}

// causes finds which problems of a list follow from others.
type causes struct {
	*List
	ofNodes   []*core.Risk
	ofService map[string][]*core.Risk
}

// addCauses sets CausedBy, and lets the problem of a node name the services that are down with it. It uses only the
// given problems, so a caller learns of no service that it may not read.
func (l List) addCauses(risks []core.Risk) {
	c := causes{List: &l, ofService: map[string][]*core.Risk{}}
	for i := range risks {
		switch r := &risks[i]; {
		case r.Service != "":
			c.ofService[r.Service] = append(c.ofService[r.Service], r)
		case r.Node != "":
			c.ofNodes = append(c.ofNodes, r)
		}
	}

	down := map[*core.Risk][]string{}
	for i := range risks {
		r := &risks[i]
		root := c.rootOf(r)
		if root == r {
			continue
		}

		r.CausedBy = root.Ref()
		if root.Code == core.ProblemVolumeReverted { // nothing starts before the operator's choice
			r.SetHint(core.Hint{})
			r.Next = ""
			r.NextAt = time.Time{}
		}
		if r.Code == core.ProblemRequestsFail && root.Service != r.Service {
			r.SetHint(core.Hint{}) // neither its logs nor a rollback would help
		}
		if root.Code == core.ProblemNodeDown && c.isDown(r) && !slices.Contains(down[root], r.Service) {
			down[root] = append(down[root], r.Service)
		}
	}

	for root, names := range down {
		list := listSome(names)
		if len(names) <= 4 {
			list = english.And(names)
		}
		root.Message += fmt.Sprintf("; %s %s no healthy instance", list, english.Plural(len(names), "has", "have"))
	}
}

// rootOf follows the causes of a problem to the first one. No code is among its own causes, so that ends.
func (c causes) rootOf(r *core.Risk) *core.Risk {
	for _, ofNode := range c.ofNodes {
		if c.follows(r, ofNode) {
			return ofNode
		}
	}
	if cause := c.serviceCauseOf(r); cause != nil {
		return c.rootOf(cause)
	}
	return r
}

// serviceCauseOf returns the problem of a service from which another one follows; nil: none.
func (c causes) serviceCauseOf(r *core.Risk) *core.Risk {
	switch {
	case r.Code == core.ProblemRequestsFail && r.Subject == "":
		for _, other := range c.ofService[r.Service] {
			isFresh := other.Code == core.ProblemWritesLost && hasJustMoved(c.view, r.Service, c.now)
			if isFresh || other.Code == core.ProblemCalleeDown || c.isDown(other) {
				return other
			}
		}
	case r.Code == core.ProblemCrashLoop, r.Code == core.ProblemNotServing:
		for _, other := range c.ofService[r.Service] {
			if other.Code == core.ProblemVolumeReverted {
				return other
			}
		}
	case r.Code == core.ProblemEnsembleNotReady:
		if i := slices.IndexFunc(c.ofService[r.Service], c.isDown); i >= 0 {
			return c.ofService[r.Service][i]
		}
	case r.Code == core.ProblemDataSetAside:
		snapshot, _ := state.VolumeSnapshots.Get(c.view, r.Subject)
		for _, other := range c.ofService[r.Service] {
			if other.Code == core.ProblemWritesLost && other.Node == snapshot.Node && snapshot.Abandoned {
				return other
			}
		}
	case r.Code == core.ProblemCalleeDown:
		svc, _ := state.Services.Get(c.view, r.Service)
		for _, call := range activeSpec(c.view, &svc).Calls {
			others := c.ofService[call.Service]
			if i := slices.IndexFunc(others, c.isDown); i >= 0 && call.Service != r.Service {
				return others[i]
			}
		}
	}
	return nil
}

// isDown reports whether a problem says why its service has no healthy instance.
func (c causes) isDown(r *core.Risk) bool {
	svc, _ := state.Services.Get(c.view, r.Service)
	return slices.Contains(outageCodes, r.Code) && healthOf(c.view, &svc).isDown()
}

// follows reports whether a problem follows from that of a node.
func (c causes) follows(r, ofNode *core.Risk) bool {
	switch ofNode.Code {
	case core.ProblemNodeDown:
		return c.followsLossOf(r, ofNode.Node)
	case core.ProblemFirewall:
		return r.Code == core.ProblemInstanceUnreachable && c.needs(r.Service, ofNode.Node)
	case core.ProblemLink:
		return c.followsLink(r, ofNode.Node) || c.followsLink(r, ofNode.Subject)
	case core.ProblemNodeCertificate:
		return ofNode.Subject == inTraffic && r.Code == core.ProblemInstanceUnreachable && c.needs(r.Service, ofNode.Node)
	case core.ProblemDiskFails:
		return r.Service != "" && c.followsBadDisk(r, ofNode.Node)
	case core.ProblemDiskFull:
		replica, _ := state.VolumeReplicas.Get(c.view, core.VolumeReplicaID(r.Service, ofNode.Node))
		return r.Subject == ofNode.Node && replica.DiskFails
	case core.ProblemNodeDrained:
		return r.Code == core.ProblemWaitsForNode && state.InterruptedAt(c.view, r.Service) == ofNode.Node
	}
	return false
}

// followsLink reports whether a problem follows from a link that does not work, and has a node at one end.
func (c causes) followsLink(r *core.Risk, end string) bool {
	switch r.Code {
	case core.ProblemInstanceUnreachable, core.ProblemRequestsFail, core.ProblemRouteFails, core.ProblemCopyMissing:
		return end != "" && c.needs(r.Service, end)
	}
	return false
}

// followsLossOf reports whether a problem follows from a node that does not answer.
func (c causes) followsLossOf(r *core.Risk, node string) bool {
	switch r.Code {
	case core.ProblemQuorum:
		member, _ := state.Members.Get(c.view, node)
		return r.Severity == core.SeverityCritical && member.Role == core.RoleVoter
	case core.ProblemAddress:
		return slices.ContainsFunc(c.Addresses, func(a core.AddressView) bool {
			isUnheld := a.Address.Paused == "" && len(a.Holders) == 0
			return a.Address.Name == r.Subject && isUnheld && slices.Contains(a.Unreachable, node)
		})
	case core.ProblemWritesLost:
		return r.Node == node
	case core.ProblemRouteFails: // its relay does not answer
		return r.Cause != nil && r.Cause.Node == node
	case core.ProblemCopyStale, core.ProblemCopyUnverified:
		return r.Subject == node || c.needs(r.Service, node)
	case core.ProblemCopyMissing:
		hasCopy := state.VolumeReplicas.Seq(c.view, core.VolumeReplicaID(r.Service, node)) != 0
		return hasCopy || c.needs(r.Service, node) || c.hasFailedOver(r.Service, node)
	case core.ProblemNotServing:
		return c.needs(r.Service, node) || c.hasFailedOver(r.Service, node) && hasJustMoved(c.view, r.Service, c.now)
	case core.ProblemFailover, core.ProblemWaitsForNode, core.ProblemInstanceUnreachable, core.ProblemNoRoom,
		core.ProblemMetricsUnread, core.ProblemEnsembleNotReady:
		return c.needs(r.Service, node)
	}
	return false
}

// needs reports whether a service has an instance or a volume on a node.
func (c causes) needs(service, node string) bool {
	for _, inst := range state.Instances.By(c.view, state.ByService, service) {
		if inst.Node == node {
			return true
		}
	}
	for _, vol := range state.Volumes.By(c.view, state.ByService, service) {
		if vol.Exists() && vol.Node == node {
			return true
		}
	}
	return false
}

func (c causes) hasFailedOver(service, from string) bool {
	move, _ := state.VolumeMoveOf(c.view, service)
	return move.Failover != nil && move.State == core.VolumeMoved && move.From == from
}

// keepWithCauses keeps some problems, and the problems of nodes from which they follow. It clears all other causes that
// the result lacks.
func keepWithCauses(risks []core.Risk, keeps func(*core.Risk) bool) []core.Risk {
	kept := map[core.ProblemRef]bool{}
	for i := range risks {
		if r := &risks[i]; keeps(r) {
			kept[r.Ref()] = true
			isCauseKept := r.CausedBy.Service == "" && r.Severity != core.SeverityNotice
			kept[r.CausedBy] = kept[r.CausedBy] || isCauseKept
		}
	}

	risks = slices.DeleteFunc(risks, func(r core.Risk) bool { return !kept[r.Ref()] })
	for i := range risks {
		if !kept[risks[i].CausedBy] {
			risks[i].CausedBy = core.ProblemRef{}
		}
	}
	return risks
}
