package planning

import (
	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/state"
)

// RemoveRoute deletes a route and its statuses. No data plane may have the route any more.
func RemoveRoute(tx *state.Tx, name string) {
	for id := range state.RouteStatuses.By(tx, state.ByParent, name) {
		state.RouteStatuses.Delete(tx, id)
	}
	state.Routes.Delete(tx, name)
}

// removeService deletes the remaining objects of a service. It deletes the service itself last: while the service
// exists, the planner requests the removal again.
func (w *Writer) removeService(tx *state.Tx, name string) {
	if !w.detachData(tx, name) {
		return
	}
	for id := range state.InstanceStatuses.By(tx, state.ByService, name) {
		state.InstanceStatuses.Delete(tx, id)
	}
	for id := range state.Checks.By(tx, state.ByService, name) {
		state.Checks.Delete(tx, id)
	}
	for id := range state.Rollouts.By(tx, state.ByService, name) {
		state.Rollouts.Delete(tx, id)
	}
	revisions, mounted, artifacts := []string(nil), map[string]struct{}{}, map[string]struct{}{}
	for id, rev := range state.Revisions.By(tx, state.ByService, name) {
		revisions = append(revisions, id)
		signed := core.BillID(rev.Spec.Compute.Driver, rev.Spec.Artifact.Origin().Digest)
		if state.Signatures.Seq(tx, signed) != 0 {
			artifacts[signed] = struct{}{}
		}
		for _, m := range rev.Spec.Mounts {
			mounted[core.ConfigID(m.Config, m.Digest)] = struct{}{}
		}
	}
	removeConfigs(tx, name, mounted)
	removeSignatures(tx, name, artifacts)
	for _, id := range revisions {
		if w.Full(tx) {
			return
		}
		state.Revisions.Delete(tx, id)
	}
	for id := range state.Tasks.By(tx, state.ByService, name) {
		state.Tasks.Delete(tx, id)
	}
	state.Scalings.Delete(tx, name)
	state.Decisions.Delete(tx, name)
	state.Patchings.Delete(tx, name)
	state.Services.Delete(tx, name)
}

// removeConfigs deletes configs of a service, except those that revisions of other services use.
func removeConfigs(tx *state.Tx, service string, ids map[string]struct{}) {
	if len(ids) == 0 {
		return
	}
	for _, rev := range state.Revisions.All(tx) {
		if rev.Service == service {
			continue
		}
		for _, m := range rev.Spec.Mounts {
			delete(ids, core.ConfigID(m.Config, m.Digest))
		}
	}
	for id := range ids {
		state.Configs.Delete(tx, id)
	}
}

// removeSignatures deletes signatures of a service's artifacts, except those of artifacts that other services use.
func removeSignatures(tx *state.Tx, service string, ids map[string]struct{}) {
	if len(ids) == 0 {
		return
	}
	for _, rev := range state.Revisions.All(tx) {
		if rev.Service != service {
			delete(ids, core.BillID(rev.Spec.Compute.Driver, rev.Spec.Artifact.Origin().Digest))
		}
	}
	for id := range ids {
		state.Signatures.Delete(tx, id)
	}
}
