package deploy

import (
	"context"
	"fmt"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/decide/place"
	"github.com/instarhq/instar/core/decide/rollout"
	"github.com/instarhq/instar/core/deploy/planning"
	"github.com/instarhq/instar/core/state"
)

// countNodes returns the count of a service with core.Spec.EveryNode.
func countNodes(r state.Reader, s *core.Spec) int {
	return len(place.EveryNode(s, planning.ComputeTargets(r)))
}

// checkEveryNode refuses such a service if it has no node, or if any of its nodes refuses it.
func (e *Engine) checkEveryNode(ctx context.Context, r state.Reader, d *core.Declared) error {
	targets := planning.ComputeTargets(r)
	if countNodes(r, &d.Spec) == 0 { // its rollout would succeed without an instance
		return fmt.Errorf("instances: no node can run it: %s",
			place.NewLedger().Scarce(planning.Request(r, d.Name, 0, 1, &d.Spec), targets))
	}

	for _, t := range candidateTargets(r, d, targets) {
		if state.SharedTargets(r)[rollout.Compute{Driver: t.Driver, Target: t.Name}] {
			return fmt.Errorf("instances: the driver %s does not run instances on nodes; set count", t.Driver)
		}
		if err := askTargets(ctx, e.drivers, d, []place.Key{t}); err != nil {
			return fmt.Errorf("%w (node %s)", err, t.Node)
		}
	}
	return nil
}
