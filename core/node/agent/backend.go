package agent

import (
	"context"
	"slices"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/node/agent/health"
	"github.com/instarhq/instar/core/platform/cause"
	"github.com/instarhq/instar/core/platform/driverhost"
	"github.com/instarhq/instar/core/state"
	"github.com/instarhq/instar/sdk"
	"github.com/instarhq/instar/sdk/kit/retry"
)

// This file reports what only the backend of a target knows: readiness, and obstacles to a start.

// The driver is asked for obstacles at these intervals: for revisions that run, and for an instance that waits.
const (
	obstaclesEvery = 30 * time.Second
	preparedEvery  = 5 * time.Second
)

// can reports whether the driver of the target has a capability on this node.
func (c *computeTarget) can(capability sdk.Capability) bool {
	d, _ := state.Drivers.Get(c.agent.view(), core.DriverID(c.agent.cfg.Node, core.DriverCompute, c.key.driver))
	return slices.Contains(d.Capabilities, string(capability))
}

// noteReadiness takes only events of Watch, because a list may be older than the last of them.
func (c *computeTarget) noteReadiness(seen *sdk.Instance) {
	if seen.State == sdk.StateRunning {
		c.readiness.Store(seen.ID, seen.Readiness)
	} else {
		c.readiness.Delete(seen.ID)
	}
}

// backend returns the source of the backend's verdicts; nil if only this node can have one.
func (w *worker) backend() health.Backend {
	if !w.target.shared && !w.target.can(sdk.CapReadiness) {
		return nil
	}
	return func() (*sdk.Readiness, bool) {
		value, isKnown := w.target.readiness.Load(w.id)
		r, _ := value.(*sdk.Readiness)
		return r, isKnown || !w.target.can(sdk.CapReadiness)
	}
}

// findObstacle asks the driver why an instance of a revision could not start.
func (c *computeTarget) findObstacle(ctx context.Context, revisionID string) (string, error) {
	driver, err := c.driver()
	finder, ok := driver.(sdk.ObstacleFinder)
	if err != nil || !ok {
		return "", err
	}
	revision, err := state.Revisions.Find(c.agent.view(), revisionID)
	if err != nil {
		return "", err
	}

	revision.Spec.Mounts, revision.Spec.Env = nil, nil
	spec, err := driverhost.InstanceSpec("", 0, core.Instance{Service: revision.Service}, revision, nil)
	if err != nil {
		return "", err
	}
	obstacle, err := finder.FindObstacle(ctx, spec)
	if sdk.CodeOf(err) == sdk.CodeUnsupported { // the process is still that of an older version
		return "", nil
	}
	return shortened(obstacle), err
}

// watchObstacles reports which running instances could not be replaced, until ctx ends.
func (c *computeTarget) watchObstacles(ctx context.Context) {
	for retry.Pause(ctx, obstaclesEvery) == nil {
		if !c.can(sdk.CapObstacles) {
			continue
		}

		byRevision := map[string][]*worker{}
		for _, w := range c.agent.workersOf(c) {
			if w.isServing() && !w.isTask() {
				byRevision[w.revisionID()] = append(byRevision[w.revisionID()], w)
			}
		}
		for id, workers := range byRevision {
			c.reportObstacle(ctx, id, workers)
		}
	}
}

func (c *computeTarget) reportObstacle(ctx context.Context, revisionID string, workers []*worker) {
	obstacle, err := c.findObstacle(ctx, revisionID)
	if err != nil { // the last report stays
		c.log.Debug("it is unknown whether an instance could start", "revision", revisionID, "error", err)
		return
	}
	for _, w := range workers {
		if !cause.IsSame(w.currentStatus().Obstacle, obstacle) {
			w.advance(0, func(s *core.InstanceStatus) { s.Obstacle = obstacle })
		}
	}
}

func (w *worker) revisionID() string {
	inst := w.instance()
	return core.RevisionID(inst.Service, inst.Revision)
}

// reportPrepared reports whether a waiting instance could start. If not, the leader keeps its predecessor. Without a
// predecessor it may try, because some backends add capacity only for instances that exist.
func (w *worker) reportPrepared(ctx context.Context) {
	why := ""
	if w.target.can(sdk.CapObstacles) && w.hasPredecessor() {
		obstacle, err := w.target.findObstacle(ctx, w.revisionID())
		if err != nil {
			why = "may be unable to start: " + shortened(err.Error())
		} else if obstacle != "" {
			why = "cannot start: " + obstacle
		}
	}

	before := w.currentStatus()
	isReported := before.Prepared == (why == "") && cause.IsSame(before.Unhealthy, why)
	if !isReported && ctx.Err() == nil {
		w.advance(0, func(s *core.InstanceStatus) { s.Prepared, s.Unhealthy = why == "", why })
	}
}

// hasPredecessor reports whether an instance of the service runs, and has served.
func (w *worker) hasPredecessor() bool {
	view := w.agent.view()
	for id := range state.Instances.By(view, state.ByService, w.instance().Service) {
		status, _ := state.InstanceStatuses.Get(view, id)
		if status.Verified && !status.Phase.Over() {
			return true
		}
	}
	return false
}
