package volumes

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/node/volumes/volumecopy"
	"github.com/instarhq/instar/core/platform/volumedir"
	"github.com/instarhq/instar/core/state"
	"github.com/instarhq/instar/sdk/kit/durable"
	"github.com/instarhq/instar/sdk/kit/retry"
)

const (
	// progressEvery is the interval of the reports of a move. Each is a record of the log.
	progressEvery = 5 * time.Second
	// shortTransfer is the duration of a pass that leaves little enough for the pause.
	shortTransfer = 2 * time.Second
)

// Copier fetches the data of volumes from other nodes.
type Copier interface {
	Size(ctx context.Context, from volumecopy.Source) (int64, error)
	Pull(
		ctx context.Context, from volumecopy.Source, to string, since volumedir.Mark, progress func(bytes int64),
	) (volumedir.Mark, error)
}

// marks has the moment of the last complete copy into each directory of a move. After a restart there is none, and the
// next copy compares everything.
type marks struct {
	mu sync.Mutex
	of map[volumedir.Incoming]volumedir.Mark
}

// take removes a mark: a copy that is interrupted leaves a directory that matches none.
func (m *marks) take(in volumedir.Incoming) volumedir.Mark {
	m.mu.Lock()
	defer m.mu.Unlock()
	defer delete(m.of, in)
	return m.of[in]
}

func (m *marks) put(in volumedir.Incoming, mark volumedir.Mark) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.of == nil {
		m.of = map[volumedir.Incoming]volumedir.Mark{}
	}
	m.of[in] = mark
}

// moveStep returns the work of the target for the current state of a move; nil: none.
func (n *Node) moveStep(dir volumedir.Dir, m *core.VolumeMove) volumeStep {
	pull := func(ctx context.Context) error { return n.pullVolumes(ctx, dir, m, func(int64) {}) }
	switch m.State {
	case core.VolumeWaiting:
		return func(ctx context.Context) (core.VolumeStatus, error) {
			total, err := n.prepareMove(ctx, dir, m)
			if err != nil {
				return core.VolumeStatus{}, err
			}
			err = n.withProgress(ctx, m, total, func(ctx context.Context, p *moveProgress) error {
				began := time.Now()
				if err := n.pullVolumes(ctx, dir, m, p.copied.Store); err != nil {
					return err
				}
				if err := n.Replicas.CompareAhead(ctx, m, nil, &p.compared); err != nil {
					return err
				}
				return converge(time.Since(began), func() error { return pull(ctx) })
			})
			return core.VolumeStatus{State: core.VolumeReady, Progress: &core.VolumeProgress{Copied: total, Total: total}}, err
		}
	case core.VolumeSending:
		return func(ctx context.Context) (core.VolumeStatus, error) {
			if err := pull(ctx); err != nil {
				return core.VolumeStatus{}, err
			}

			result, err := n.Replicas.CompareAtRest(ctx, m, nil, pull) // no mark is left, so a repair reads all files
			return core.VolumeStatus{State: core.VolumeMoved, Comparison: result}, err
		}
	}
	return nil
}

// converge repeats a pass while that makes the next one shorter. last is the duration of the one before.
func converge(last time.Duration, pass func() error) error {
	for before := 2 * last; last > shortTransfer && last < before*9/10; {
		began := time.Now()
		if err := pass(); err != nil {
			return err
		}
		before, last = last, time.Since(began)
	}
	return nil
}

func sourceOf(m *core.VolumeMove, v core.VolumeName) volumecopy.Source {
	return volumecopy.Source{
		Node: m.From, Service: v.Service, Volume: v.Name, Job: m.Name, IsAhead: m.State == core.VolumeWaiting,
	}
}

// prepareMove returns the size of the data, or an error if this node has no room for it.
func (n *Node) prepareMove(ctx context.Context, dir volumedir.Dir, m *core.VolumeMove) (total int64, err error) {
	n.removeVolumes() // an earlier move away from this node may have left its directory
	needs := volumedir.Needs{}
	for _, v := range m.Volumes {
		size, err := n.Copier.Size(ctx, sourceOf(m, v))
		if err != nil {
			return 0, err
		}
		here, err := volumedir.Size(dir.Incoming(volumedir.Incoming{Service: v.Service, Volume: v.Name, Move: m.Name}))
		err = errors.Join(err, dir.Prepare(v.Service, v.Name), dir.CheckVacant(v.Service, v.Name, v.Number+1))
		if err != nil {
			return 0, fmt.Errorf("node %s: %w", m.To, err)
		}
		total, needs[v.ID()] = total+size, max(0, size-here)
	}
	if err := dir.CheckVolumeRoom(needs); err != nil {
		return 0, fmt.Errorf("node %s has %w; free some space, or choose another node", m.To, err)
	}
	return total, nil
}

// moveProgress counts the bytes of the work before the pause.
type moveProgress struct{ copied, compared atomic.Int64 }

func (p *moveProgress) of(total int64) core.VolumeProgress {
	return core.VolumeProgress{Copied: min(p.copied.Load(), total), Total: total, Compared: p.compared.Load()}
}

// withProgress calls do, and reports its progress. It ends if another move has replaced this one.
func (n *Node) withProgress(
	ctx context.Context, m *core.VolumeMove, total int64, do func(context.Context, *moveProgress) error,
) error {
	var progress moveProgress
	var reporting sync.WaitGroup
	defer reporting.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	reporting.Go(func() {
		tick := time.NewTicker(progressEvery)
		defer tick.Stop()
		for n.reportProgress(ctx, m, progress.of(total)) {
			select {
			case <-ctx.Done():
				return
			case <-tick.C:
			}
		}
		cancel()
	})
	return do(ctx, &progress)
}

// reportProgress stores the progress of a move, and reports whether the move still needs its first copy.
func (n *Node) reportProgress(ctx context.Context, m *core.VolumeMove, progress core.VolumeProgress) (wanted bool) {
	wanted = true
	_, err := n.State.Update(ctx, n.reportMeta(), func(tx *state.Tx) error {
		current, _ := state.VolumeMoves.Get(tx, m.Service)
		wanted = current.Name == m.Name && current.IsActive()
		if before, _ := state.VolumeStatuses.Get(tx, m.ProgressID()); wanted &&
			(before.Progress == nil || *before.Progress != progress) {
			state.VolumeStatuses.Put(tx, m.ProgressID(), core.VolumeStatus{
				Format: core.Format, Node: m.To, Service: m.Service, Job: m.Name, State: m.State, Progress: &progress,
				At: time.Now().UTC().Round(0),
			})
		}
		return nil
	})
	if err != nil {
		n.Logger.Debug("cannot report the progress of a move", "service", m.Service, "error", err)
	}
	return wanted
}

// pullVolumes brings the directories of a move up to date. progress gets the bytes of all volumes so far.
func (n *Node) pullVolumes(ctx context.Context, dir volumedir.Dir, m *core.VolumeMove, progress func(int64)) error {
	var all atomic.Int64
	for _, v := range m.Volumes {
		in, before := volumedir.Incoming{Service: v.Service, Volume: v.Name, Move: m.Name}, all.Load()
		mark, err := n.Copier.Pull(ctx, sourceOf(m, v), dir.Incoming(in), n.marks.take(in), func(bytes int64) {
			all.Store(before + bytes)
			progress(before + bytes)
		})
		if err != nil {
			return err
		}
		if m.State == core.VolumeWaiting {
			n.marks.put(in, mark)
		}
	}
	return nil
}

// deleteTransfers deletes what failed moves and ended restores have copied to this node.
func (n *Node) deleteTransfers(ctx context.Context, dir volumedir.Dir) {
	for _, r := range state.VolumeRestores.By(n.View(), state.ByNode, n.Name) {
		if r.From != "" && r.State.Over() && !n.runsVolumeJob(r.Service, r.Name) {
			if err := dir.Remove(r.Service, r.Name); err != nil {
				n.Logger.Warn("cannot delete a fetched snapshot", "service", r.Service, "error", err)
			}
		}
	}
	for _, in := range dir.AllIncoming() {
		// After the switch, the directory is the only copy. So an old view must not decide.
		if !n.isAbandoned(n.View(), in) || n.Current(ctx) != nil || !n.isAbandoned(n.View(), in) {
			continue
		}
		if n.mayBeLastData(ctx, in) {
			n.deleteTransfersLater(ctx, dir)
			continue
		}

		n.marks.take(in)
		if err := durable.RemoveTree(dir.Incoming(in)); err != nil {
			n.Logger.Warn("cannot delete the copy of a move that has failed", "service", in.Service, "error", err)
		}
	}
}

// mayBeLastData reports whether a failed move has copied all files of a volume that cannot be seen now (I15). They are
// set aside if its node goes down.
func (n *Node) mayBeLastData(ctx context.Context, in volumedir.Incoming) bool {
	view := n.View()
	move, _ := state.VolumeMoveOf(view, in.Service)
	vol, _ := state.Volumes.Get(view, core.VolumeID(in.Service, in.Volume))
	if move.Name != in.Move || move.Ready.IsZero() {
		return false
	}
	return state.HasLostSource(view, &move, core.NodeUnreachable) || vol.Exists() && !n.Replicas.SeesVolume(ctx, &vol)
}

// deleteTransfersLater repeats deleteTransfers, because no record tells when a volume can be seen again.
func (n *Node) deleteTransfersLater(ctx context.Context, dir volumedir.Dir) {
	if n.awaitsSource.Swap(true) {
		return
	}
	n.Go(func() {
		if retry.Pause(ctx, removeRetry) == nil {
			n.awaitsSource.Store(false)
			n.deleteTransfers(ctx, dir)
		}
	})
}

// isAbandoned reports whether the move of a directory has failed. One from before a restore of the cluster may have
// succeeded, whatever the store says.
func (n *Node) isAbandoned(view *state.View, in volumedir.Incoming) bool {
	move, _ := state.VolumeMoveOf(view, in.Service)
	vol, _ := state.Volumes.Get(view, core.VolumeID(in.Service, in.Volume))
	return strings.HasPrefix(in.Move, fmt.Sprint(state.Generation(view), "-")) && vol.Arrives != in.Move &&
		(move.Name != in.Move || move.State == core.VolumeFailed) && !n.runsVolumeJob(move.Service, in.Move)
}

// Replicas has this node's copies of other nodes' volumes; core/node/volumes/replica implements it.
type Replicas interface {
	CheckNewest(ctx context.Context, service string) error
	SeesVolume(ctx context.Context, vol *core.Volume) bool
	CatchUp(ctx context.Context, replica *core.VolumeReplica) error
	Reserve(ctx context.Context, replica *core.VolumeReplica, m *core.VolumeMove) (taken time.Time, err error)
	// CompareAhead and CompareAtRest also serve a move without a copy, whose replica is nil.
	CompareAhead(ctx context.Context, m *core.VolumeMove, replica *core.VolumeReplica, progress *atomic.Int64) error
	CompareAtRest(
		ctx context.Context, m *core.VolumeMove, replica *core.VolumeReplica, transfer func(context.Context) error,
	) (*core.VolumeComparison, error)
}

// replicaStep returns the work for a move or a failover that takes its data from a copy on this node; nil: none.
func (n *Node) replicaStep(replica *core.VolumeReplica, m *core.VolumeMove) volumeStep {
	replicas := n.Replicas
	catchUp := func(ctx context.Context) error { return replicas.CatchUp(ctx, replica) }
	switch m.State {
	case core.VolumeWaiting:
		return func(ctx context.Context) (core.VolumeStatus, error) {
			err := n.withProgress(ctx, m, 0, func(ctx context.Context, p *moveProgress) error {
				if err := replicas.CompareAhead(ctx, m, replica, &p.compared); err != nil {
					return err
				}

				began := time.Now()
				if err := catchUp(ctx); err != nil {
					return err
				}
				return converge(time.Since(began), func() error { return catchUp(ctx) })
			})
			return core.VolumeStatus{State: core.VolumeReady}, err
		}
	case core.VolumeSending:
		return func(ctx context.Context) (core.VolumeStatus, error) {
			if err := catchUp(ctx); err != nil {
				return core.VolumeStatus{}, err
			}

			result, err := replicas.CompareAtRest(ctx, m, replica, catchUp)
			if err == nil {
				_, err = replicas.Reserve(ctx, replica, m)
			}
			return core.VolumeStatus{State: core.VolumeMoved, Comparison: result}, err
		}
	case core.VolumeFencing:
		return func(ctx context.Context) (core.VolumeStatus, error) {
			taken, err := replicas.Reserve(ctx, replica, m)
			return core.VolumeStatus{State: core.VolumeSaved, Taken: taken}, err
		}
	}
	return nil
}

// syncMoves starts the steps of the moves to this node, and of the failovers for which it has a copy.
func (n *Node) syncMoves(ctx context.Context, view *state.View, dir volumedir.Dir) {
	for _, m := range state.VolumeMoves.All(view) {
		n.startStep(ctx, m.Service, m.Name, m.State, func(view *state.View) volumeStep {
			return n.findMoveStep(view, dir, m.Service)
		})
	}
}

// findMoveStep returns the work of this node for the move or failover of a service; nil: none.
func (n *Node) findMoveStep(view *state.View, dir volumedir.Dir, service string) volumeStep {
	m, _ := state.VolumeMoves.Get(view, service)
	if m.Failover == nil && m.To != n.Name {
		return nil
	}

	replica, hasCopy := state.ReplicaForMove(view, &m)
	if m.Failover != nil {
		replica, hasCopy = state.VolumeReplicas.Get(view, core.VolumeReplicaID(m.Service, n.Name))
	}
	switch {
	case !hasCopy || dir.HasIncoming(&m):
		return n.moveStep(dir, &m)
	case m.State == core.VolumeWaiting:
		return unlessSourceIsFull(n.replicaStep(&replica, &m), n.moveStep(dir, &m))
	}
	return n.replicaStep(&replica, &m)
}
