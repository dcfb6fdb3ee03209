package admission

import (
	"fmt"
	"slices"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/state"
)

// A revision that was replaced goes on using what it has declared: during the rollout, while it is warm, and until its
// instances have stopped.

// ExplainOldUse completes a refusal whose cause is that a service uses something. If only a replaced revision uses it,
// another apply would not help. Then the refusal names that revision, and its hint says how to end it.
func ExplainOldUse(r state.Reader, refusal *core.Error, service string, uses func(*core.Spec) bool) *core.Error {
	isUsedBy := func(revision int) bool {
		rev, exists := state.Revisions.Get(r, core.RevisionID(service, revision))
		return exists && uses(&rev.Spec)
	}
	svc, _ := state.Services.Get(r, service)
	if svc.Deleting || isUsedBy(svc.Revision) {
		return refusal
	}
	explained, retire := *refusal, fmt.Sprintf("`instar service retire %s -wait`", service)
	newest, _ := state.Rollouts.Get(r, core.RolloutID(service, svc.Rollouts))
	switch id := state.CurrentRollout(r, service); {
	case id != "" && slices.ContainsFunc([]int{newest.From, newest.To, svc.Previous}, isUsedBy):
		explained.Message += fmt.Sprintf(", because rollout %s has not ended yet", id)
		return explained.WithHint("wait for it with `%s`, then end the old revision: %s", core.Command("rollout watch", id),
			retire)
	case isUsedBy(svc.Previous):
		explained.Message += fmt.Sprintf(", because revision %d of service %q is warm until %s",
			svc.Previous, service, svc.KeepUntil.Format("2006-01-02 15:04 MST"))
		return explained.WithHint("it runs for a fast rollback, and gets no requests; to end it now: %s", retire)
	}
	for _, inst := range state.Instances.By(r, state.ByService, service) {
		if inst.Run == "" && isUsedBy(inst.Revision) {
			explained.Message += fmt.Sprintf(", because instance %s of the old revision %d has not stopped yet",
				inst.ID, inst.Revision)
			return explained.WithHint("wait for that: %s", retire)
		}
	}
	return refusal
}
