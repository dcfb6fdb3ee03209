package planning

import (
	"slices"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/decide/rollout"
	"github.com/instarhq/instar/core/state"
)

// EnvironmentRollouts returns the services of each rollout of an environment that is in progress, by its id ("shop/3").
// Services whose newest rollout belongs to it count, also if that has ended.
func EnvironmentRollouts(r state.Reader) map[string][]string {
	all, open := map[string][]string{}, map[string]bool{}
	for name, svc := range state.Services.All(r) {
		newest, ok := state.Rollouts.Get(r, core.RolloutID(name, svc.Rollouts))
		if !ok || newest.Environment == nil {
			continue
		}
		id := newest.Environment.ID()
		all[id], open[id] = append(all[id], name), open[id] || !newest.Phase.Done()
	}
	for id := range all {
		if !open[id] {
			delete(all, id)
		}
	}
	return all
}

// previewHostOf returns the host name at which the environment of a service shows new revisions; empty: none.
func previewHostOf(r state.Reader, service string) string {
	for _, is := range state.Environments.All(r) {
		if slices.Contains(is.Services, service) {
			return is.PreviewHost
		}
	}
	return ""
}

// maxCommonSteps is how many common steps fit into one transaction: the common points, and a rollback.
const maxCommonSteps = 6

// AdvanceTogether writes the common steps that the rollouts of an environment can take now. The services are those of
// one rollout of the environment. It returns the phase that they have entered, 0 if nothing has changed.
func (w *Writer) AdvanceTogether(tx *state.Tx, services []string) (entered core.RolloutPhase) {
	for range maxCommonSteps {
		var views []rollout.View
		for _, name := range services {
			if view, exists := View(tx, name, tx.Seq()); exists {
				views = append(views, view)
			}
		}
		joints := rollout.Together(views, w.Now)
		if len(joints) == 0 {
			break
		}
		for i := range joints {
			joint := &joints[i]
			w.writeChange(tx, &joint.View, &joint.Change)
			w.Write(tx, &joint.View, &joint.Decision)
			if r := joint.Decision.Rollout; r != nil {
				entered = max(entered, r.Phase)
			}
		}
	}
	return entered
}
