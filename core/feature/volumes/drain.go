package volumes

import (
	"context"
	"slices"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/deploy/planning"
	"github.com/instarhq/instar/core/state"
	"github.com/instarhq/instar/core/state/loop"
	"github.com/instarhq/instar/sdk/kit/retry"
)

// The back-off between the attempts of a drain to move the volumes of one service.
const (
	firstMoveRetry = 5 * time.Second
	lastMoveRetry  = 10 * time.Minute
	keptFailures   = 8 // enough to reach lastMoveRetry
)

// moveFromDrained begins the next move of each drained node. It returns when a failed one may be repeated; 0: none
// waits.
func (c *controller) moveFromDrained(ctx context.Context) (next time.Duration, err error) {
	for node := range state.Members.All(c.State.View()) {
		if !state.MovesVolumesAway(c.State.View(), node) {
			continue
		}
		_, err := c.State.Update(ctx, core.VerbVolumeMove.By(loop.Principal, "node "+node+" is drained"),
			func(tx *state.Tx) error {
				next = sooner(next, beginNextMove(tx, node, c.Now()))
				return nil
			})
		if err != nil {
			return 0, err
		}
	}
	return next, nil
}

// beginNextMove begins one move, unless the node sends already: two at a time would share its disk, and take longer
// each. It returns the time until the next attempt of a move that has failed.
func beginNextMove(tx *state.Tx, node string, now time.Time) (next time.Duration) {
	for _, move := range state.VolumeMoves.All(tx) {
		if move.From == node && move.IsActive() {
			return 0
		}
	}
	member, _ := state.Members.Get(tx, node)
	for _, service := range planning.LeavingVolumes(tx, node) {
		var failed []string
		if last, _ := state.VolumeMoveOf(tx, service); last.State == core.VolumeFailed &&
			(!last.Ended.Before(member.Drain.Since) || core.IsFuture(member.Drain.Since, now)) {
			failed = append(slices.Clip(last.Failed), last.To)
			wait := last.Ended.Add(retry.Delay(firstMoveRetry, lastMoveRetry, len(failed))).Sub(now)
			if core.IsFuture(last.Ended, now) { // a clock was ahead
				wait = 0
			}
			if !last.Cancelled && wait > 0 && (next == 0 || wait < next) {
				next = wait
			}
			if last.Cancelled || wait > 0 {
				continue
			}
		}
		move, err := newMoveToCopy(tx, service, node, now)
		if err != nil || len(failed) > 0 {
			move, err = newMove(tx, planning.Move{Service: service, From: node, Avoid: nodesToAvoid(failed)}, now)
		}
		if err != nil {
			continue // the end of its rollout or snapshot is a change, which begins another round
		}
		move.By, move.Reason = loop.Principal, "node "+node+" is drained"
		move.Failed = failed[max(0, len(failed)-keptFailures):]
		state.VolumeMoves.Put(tx, service, move)
		return 0
	}
	return next
}

// nodesToAvoid returns the nodes to avoid: those that have failed since one failed for the second time. Then every node
// has had its turn, and the turns begin again.
func nodesToAvoid(failed []string) (avoid []string) {
	for _, node := range failed {
		if slices.Contains(avoid, node) {
			avoid = nil
		}
		avoid = append(avoid, node)
	}
	return avoid
}
