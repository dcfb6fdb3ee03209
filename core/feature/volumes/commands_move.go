package volumes

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/deploy"
	"github.com/instarhq/instar/core/deploy/planning"
	"github.com/instarhq/instar/core/state"
	"github.com/instarhq/instar/core/state/findings"
)

// Disks asks nodes about the space that volumes have.
type Disks interface {
	// Usage returns the bytes that a volume uses on its node.
	Usage(ctx context.Context, node string, volume core.VolumeName) (int64, error)
	// CheckRoom returns an error if a node cannot take more bytes.
	CheckRoom(ctx context.Context, node string, bytes int64) error
}

// measureLimit is how long a plan waits for the size of volumes. The move itself measures without a limit.
const measureLimit = 10 * time.Second

// PlanMove returns the move that MoveVolumes would begin, or its refusal. It writes nothing.
func (f *Feature) PlanMove(ctx context.Context, service, to string) (core.VolumeMove, error) {
	view := f.State.View()
	if err := state.CheckNotFrozen(view); err != nil {
		return core.VolumeMove{}, err
	}
	move, err := requestedMove(view, service, to, f.Now())
	_, hasCopy := state.ReplicaForMove(view, &move)
	if err == nil && f.Disks != nil && !hasCopy {
		move.Progress.Total, err = f.checkRoom(ctx, &move)
	}
	return move, err
}

// checkRoom returns the size of the data, or an error if the target has no room for it. The size is 0 if the volumes
// have too many files to be measured in time.
func (f *Feature) checkRoom(ctx context.Context, m *core.VolumeMove) (total int64, err error) {
	ctx, cancel := context.WithTimeout(ctx, measureLimit)
	defer cancel()
	for _, v := range m.Volumes {
		size, err := f.Disks.Usage(ctx, m.From, v)
		if errors.Is(ctx.Err(), context.DeadlineExceeded) {
			return 0, nil
		}
		if err != nil {
			return 0, core.Errorf(core.CodeConflict, "volume %s cannot be read: %w", v.ID(), err).
				WithObject(core.KindVolume, v.ID()).WithHint("a volume moves only while its node runs and has the data")
		}
		total += size
	}
	if err := f.Disks.CheckRoom(ctx, m.To, total); err != nil {
		return 0, core.Errorf(core.CodeConflict, "the volumes of %s cannot move: %w", m.Service, err).
			WithObject(core.KindNode, m.To).WithHint("free some space there, or choose another node")
	}
	return total, nil
}

// MoveVolumes begins to move the volumes of a service to a node. The service runs while most of the data is copied.
func (f *Feature) MoveVolumes(ctx context.Context, meta core.Meta, service, to string) (core.VolumeMove, error) {
	var move core.VolumeMove
	receipt, err := f.Engine.Update(ctx, meta, func(tx *state.Tx) (err error) {
		move, err = requestedMove(tx, service, to, f.Now())
		if err != nil {
			return err
		}
		move.By, move.Reason = meta.Principal, meta.Reason
		state.VolumeMoves.Put(tx, service, move)
		return nil
	})
	if err == nil && receipt.Replayed {
		move, err = deploy.FirstResult(ctx, f.Engine, receipt, state.VolumeMoves)
	}
	return move, err
}

// CancelMove ends a move before its switch. The volumes stay where they are.
func (f *Feature) CancelMove(ctx context.Context, meta core.Meta, service string) (core.Applied, error) {
	receipt, err := f.Engine.Update(ctx, meta, func(tx *state.Tx) error {
		move, _ := state.VolumeMoveOf(tx, service)
		switch {
		case move.Cancelled:
			return nil
		case move.State == core.VolumeMoved:
			return core.Errorf(core.CodeConflict, "the volumes of %s have already moved to %s", service, move.To).
				WithObject(core.KindVolumeMove, service).
				WithHint("to move them back: instar volume move %s -to %s", service, move.From)
		case move.State == "":
			return errNoMove(service)
		}
		move.Cancelled = true // also one that has failed, because its drain would try again
		(&step{tx: tx, service: move.Service, now: f.Now().UTC().Round(0)}).failMove(&move, "cancelled by "+meta.Principal)
		return nil
	})
	return core.Applied{Receipt: receipt}, err
}

func errNoMove(service string) error {
	return core.Errorf(core.CodeNotFound, "the volumes of %q have never moved", service).
		WithObject(core.KindVolumeMove, service)
}

// requestedMove returns the move to a node that an operator has named.
func requestedMove(r state.Reader, service, to string, now time.Time) (core.VolumeMove, error) {
	if state.Nodes.Seq(r, to) == 0 || state.IsRemoved(r, to) {
		return core.VolumeMove{}, core.Errorf(core.CodeNotFound, "no node named %q", to).
			WithObject(core.KindNode, to).WithHint("`instar node list` lists the nodes")
	}
	from, found := "", false
	for _, member := range state.VolumeGroup(r, service) {
		for _, vol := range state.Volumes.By(r, state.ByService, member) {
			found = found || vol.Exists()
			if vol.Exists() && vol.Node != to && (from == "" || state.VolumeView(r, vol).Declared) {
				from = vol.Node
			}
		}
	}
	switch {
	case !found:
		return core.VolumeMove{}, core.Errorf(core.CodeNotFound, "service %q has no volume", service).
			WithObject(core.KindService, service).WithHint("`instar volume list` lists the volumes")
	case from == "":
		return core.VolumeMove{}, core.Errorf(core.CodeConflict, "the volumes of %s are on node %s already", service, to).
			WithObject(core.KindService, service)
	}
	return newMove(r, planning.Move{Service: service, From: from, To: to}, now)
}

// newMove returns a move that can begin now, without its author.
func newMove(r state.Reader, want planning.Move, now time.Time) (core.VolumeMove, error) {
	group := state.VolumeGroup(r, want.Service)
	for _, service := range group {
		if err := checkVolumesIdle(r, service); err != nil {
			return core.VolumeMove{}, err
		}
	}
	if why := state.WhyUnavailable(r, want.From, core.NodeUnreachable); why != "" {
		return core.VolumeMove{}, core.Errorf(core.CodeConflict, "the data of %s cannot be read: %s", want.Service, why).
			WithObject(core.KindNode, want.From).WithHint("a volume moves only while its node runs")
	}
	if why := state.WhyUnavailable(r, want.To, core.NodeUnreachable); want.To != "" && why != "" {
		return core.VolumeMove{}, core.Errorf(core.CodeConflict, "the data of %s cannot move: %s", want.Service, why).
			WithObject(core.KindNode, want.To).WithHint("choose a node that is ready; `instar node list` shows them")
	}
	for _, f := range findings.Unknown(r) {
		if slices.Contains(group, f.Service) {
			return core.VolumeMove{}, core.Errorf(core.CodeConflict,
				"%s on node %s is from before the restore of the cluster, and may write to the data", f.Instance, f.Node).
				WithHint("`instar recovery show` says how to end it")
		}
	}
	to, refusal := want.Target(r)
	if refusal != nil {
		return core.VolumeMove{}, refusal
	}
	move := core.VolumeMove{
		Format: core.Format, Service: want.Service, From: want.From, To: to, State: core.VolumeWaiting,
		Name:    newMoveName(r),
		With:    slices.DeleteFunc(group, func(service string) bool { return service == want.Service }),
		Created: now.UTC().Round(0),
	}
	move.Volumes = volumesOn(r, move.Services(), want.From)
	if len(move.Volumes) == 0 {
		return core.VolumeMove{}, core.Errorf(core.CodeUnsupported,
			"the volumes of %s on node %s have a source, which instar does not copy", want.Service, want.From)
	}
	return move, nil
}

func newMoveName(r state.Reader) string {
	return fmt.Sprintf("%d-%s", state.Generation(r), planning.RandomText())
}

// newMoveToCopy is newMove to a node with a current copy, which needs only the last changes.
func newMoveToCopy(r state.Reader, service, from string, now time.Time) (core.VolumeMove, error) {
	g, _ := state.ReplicatedOf(r, service)
	for _, replica := range g.Replicas(r) {
		move, err := newMove(r, planning.Move{Service: service, From: from, To: replica.Node}, now)
		if err == nil && replica.State == core.ReplicaCurrent {
			return move, nil
		}
	}
	return core.VolumeMove{}, errNoCopy(service, "", "none is current on a node that can run it now")
}

// volumesOn returns the volumes that instar manages for some services on a node.
func volumesOn(r state.Reader, services []string, node string) (names []core.VolumeName) {
	for _, vol := range state.Volumes.By(r, state.ByNode, node) {
		if vol.Exists() && vol.Source == "" && slices.Contains(services, vol.Service) {
			names = append(names, core.VolumeName{Service: vol.Service, Name: vol.Name, Number: vol.Number})
		}
	}
	return names
}
