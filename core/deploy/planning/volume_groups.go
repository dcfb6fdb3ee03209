package planning

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/decide/place"
	"github.com/instarhq/instar/core/state"
)

// groupRequests returns what each service of a group needs on a node, whichever has the volumes now.
func groupRequests(r state.Reader, group []string, revisionOf func(*core.Service) int) (requests []place.Request) {
	for _, name := range group {
		svc, _ := state.Services.Get(r, name)
		if rev, exists := state.Revisions.Get(r, core.RevisionID(name, revisionOf(&svc))); exists && !svc.Deleting {
			requests = append(requests, requestAnywhere(name, rev.Number, max(1, svc.Count), &rev.Spec))
		}
	}
	return requests
}

func servingRevision(svc *core.Service) int { return cmp.Or(svc.Active, svc.Revision) }
func desiredRevision(svc *core.Service) int { return svc.Revision }

// misfit is a service that a node cannot run.
type misfit struct{ service, why string }

// nodeForAll returns the best node that can take all requests together; there must be one request at least.
func nodeForAll(r state.Reader, requests []place.Request, targets []place.Target) (node string, failed *misfit) {
	first := requests[0]
	first.Count = 1
	for {
		places, why := derivedLedger.Of(r).Place(first, targets)
		if len(places) == 0 {
			return "", cmp.Or(failed, &misfit{first.Service, why})
		}
		node = places[0].Node
		failed = tryNode(r, node, requests, targets)
		if failed == nil {
			return node, nil
		}
		targets = slices.DeleteFunc(slices.Clone(targets), func(t place.Target) bool { return t.Node == node })
	}
}

// tryNode returns the first request for which a node has no place beside the earlier ones; nil: all fit.
func tryNode(r state.Reader, node string, requests []place.Request, targets []place.Target) *misfit {
	targets = slices.DeleteFunc(slices.Clone(targets), func(t place.Target) bool { return t.Node != node })
	ledger := place.NewLedger()
	for id, inst := range state.Instances.By(r, state.ByNode, node) {
		ledger.Set(id, Claim(r, &inst))
	}
	for _, request := range requests {
		places, why := ledger.Place(request, targets)
		if len(places) < request.Count {
			return &misfit{request.Service, why}
		}
		for i, key := range places {
			ledger.Set(fmt.Sprint(request.Service, "/", i), place.Claim{Key: key, Resources: request.Resources})
		}
	}
	return nil
}

// requireGroupNode places a service whose volumes do not exist yet: beside the data of its group, or else on a node
// that suits all services of the group. If none has room for all, their drivers and constraints still count.
func requireGroupNode(r state.Reader, req *place.Request) {
	group := state.VolumeGroup(r, req.Service)
	if len(group) == 1 {
		return
	}
	for _, service := range group {
		req.Volumes = append(req.Volumes, volumeNodes(r, service, state.DeclaredVolumes(r, service))...)
	}
	requests := groupRequests(r, group, desiredRevision)
	if len(req.Volumes) > 0 || len(requests) == 0 {
		return
	}
	node, failed := nodeForAll(r, requests, ComputeTargets(r))
	if failed != nil {
		for i := range requests {
			requests[i].Resources = core.Resources{}
		}
		node, failed = nodeForAll(r, requests, ComputeTargets(r))
	}
	if failed == nil {
		req.Volumes = []place.Volume{{Name: "of " + strings.Join(group, ", "), Node: node}}
		return
	}
	for i := range requests {
		req.Constraints = slices.Concat(req.Constraints, requests[i].Constraints)
	}
}

// putBorrowedVolumes writes the volumes that connect a group, whichever service starts first. Two services that choose
// a node at the same time then conflict.
func putBorrowedVolumes(tx *state.Tx, service, node string, now time.Time) {
	for _, member := range state.VolumeGroup(tx, service) {
		svc, _ := state.Services.Get(tx, member)
		for _, v := range state.DeclaredVolumes(tx, member) {
			if v.From != "" && !svc.Deleting {
				putVolume(tx, member, node, "", &v, now)
			}
		}
	}
}
