package replica

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/platform/compare"
	"github.com/instarhq/instar/core/platform/volumedir"
	"github.com/instarhq/instar/core/state"
	"github.com/instarhq/instar/sdk/kit/retry"
)

// The target of a move compares twice (I17). While the service runs, both nodes read all files, and keep the hashes. In
// the pause they walk their trees again, and read what has changed or was open for writing.

// errGaveWay ends a comparison for something more urgent.
var errGaveWay = errors.New("the comparison was interrupted")

// while calls do, and returns errGaveWay as soon as a condition does not hold.
func while(ctx context.Context, holds func() bool, do func(context.Context) error) error {
	if !holds() {
		return errGaveWay
	}

	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	go func() {
		for retry.Pause(ctx, judgeEvery) == nil {
			if !holds() {
				cancel(errGaveWay)
			}
		}
	}()

	err := do(ctx)
	if err != nil && ctx.Err() != nil {
		return context.Cause(ctx)
	}
	return err
}

// arrival is the data on this node that a move will make volumes of.
type arrival struct {
	*Node
	move    *core.VolumeMove
	reading reading
	holder  *holder // nil: the move has directories of its own
}

// compareArrival calls do, unless the source cannot compare or has no time for it.
func (n *Node) compareArrival(ctx context.Context, m *core.VolumeMove, replica *core.VolumeReplica,
	do func(context.Context, *arrival) error,
) (err error) {
	a := &arrival{Node: n, move: m, reading: reading{source: m.From, move: m.Name}}
	if replica != nil {
		a.reading.service = replica.Service
		a.holder, err = n.awaitHolder(ctx, replica)
		if err != nil {
			return err
		}
	}

	canCompare := func() bool { return state.CanCompare(n.cfg.State.View(), m.From) }
	return while(ctx, canCompare, func(ctx context.Context) error { return do(ctx, a) })
}

// dirs returns the directory that becomes a volume, and then the one that takes its place after another round.
func (a *arrival) dirs(name core.VolumeName) (dirs []string, release func()) {
	if a.holder != nil {
		dirs, _, release = a.holder.newVerification(reading{}, name, nil).pinSlots()
		return dirs, release
	}
	in := volumedir.Incoming{Service: name.Service, Volume: name.Name, Move: a.move.Name}
	return []string{a.cfg.Dir.Incoming(in)}, func() {}
}

// CompareAhead does the bulk of a move's comparison while the service runs. replica is the copy that the move uses;
// nil: none. progress counts the bytes.
func (n *Node) CompareAhead(
	ctx context.Context, m *core.VolumeMove, replica *core.VolumeReplica, progress *atomic.Int64,
) error {
	err := n.compareArrival(ctx, m, replica, func(ctx context.Context, a *arrival) error {
		r := a.reading
		r.progress, r.cache = progress, compare.RefreshCache // so the pause need not wait for the disk
		if a.holder == nil {
			return a.readAhead(ctx, r)
		}

		// Damage is repaired before the pause. And both slots must exist, because either may become the volume.
		if _, err := a.holder.verify(ctx, r, 1); err != nil {
			return err
		}
		if err := a.holder.runRound(ctx, a.holder.mayPull); err != nil {
			return err
		}
		r.cache = compare.UseCache
		return a.readAhead(ctx, r)
	})
	if errors.Is(err, errGaveWay) {
		return nil
	}
	return err
}

// readAhead lets both nodes hash the files whose hashes they lack.
func (a *arrival) readAhead(ctx context.Context, r reading) error {
	for _, r.volume = range a.move.Volumes {
		dirs, release := a.dirs(r.volume)
		err := a.compareWith(ctx, r, dirs, func(compare.Row) {})
		release()
		if err != nil {
			return err
		}
	}
	return nil
}

// CompareAtRest compares the data of a move after its last transfer, and repairs it by one call of transfer. The move
// must fail after an error. If the result is not complete, the source sets its data aside.
func (n *Node) CompareAtRest(
	ctx context.Context, m *core.VolumeMove, replica *core.VolumeReplica, transfer func(context.Context) error,
) (*core.VolumeComparison, error) {
	var result core.VolumeComparison
	var differing []difference
	found := &findings{root: n.cfg.Dir, service: m.Service}
	err := n.compareArrival(ctx, m, replica, func(ctx context.Context, a *arrival) (err error) {
		if a.holder != nil {
			found = &a.holder.found
		}
		result, differing, err = a.compare(ctx)
		if err != nil || len(differing) == 0 {
			return err
		}

		if err := found.add(ctx, differing); err != nil {
			return err
		}
		if result.Failure != "" {
			return fmt.Errorf("on node %s, %s; and %s", m.To, &differing[0], result.Failure)
		}
		result, err = a.repair(ctx, differing, transfer)
		return err
	})

	if errors.Is(err, errGaveWay) && len(differing) == 0 {
		result, err = core.VolumeComparison{Failure: "node " + m.From + " shuts down, or has an older version"}, nil
	}
	if err != nil {
		result.Failure = err.Error()
	}
	result.Node, result.Ended = n.cfg.Node, time.Now().UTC().Round(0)
	found.moveTo(&result)
	return &result, err
}

// compare returns all differences. No program writes, so each one is damage.
func (a *arrival) compare(ctx context.Context) (result core.VolumeComparison, found []difference, err error) {
	for _, name := range a.move.Volumes {
		dirs, release := a.dirs(name)
		release() // the state of the move keeps rounds from beginning
		if len(dirs) == 0 {
			return result, found, fmt.Errorf("node %s has no whole copy", a.cfg.Node)
		}

		r := a.reading
		r.volume = name
		err := a.compareWith(ctx, r, dirs[:1], func(row compare.Row) {
			d := difference{Entry: row.Copies[0], volume: name, dir: dirs[0]}
			switch {
			case isUnequal(&result, name, &row):
				d.how = compare.Difference(&row.Original, &d.Entry)
			case result.Failure == "" && row.Original.Link != d.Link:
				d.how = "has other hard links"
			default:
				return
			}
			found = append(found, d)
		})
		if err != nil {
			return result, found, err
		}
	}
	return result, found, nil
}

// repair transfers the data again, and compares it once more.
func (a *arrival) repair(ctx context.Context, found []difference, transfer func(context.Context) error,
) (core.VolumeComparison, error) {
	paths := map[core.VolumeName][]string{}
	for _, d := range found {
		paths[d.volume] = append(paths[d.volume], d.Path)
		if a.holder == nil {
			removeDamaged(d.dir, []string{d.Path})
		}
	}
	if a.holder != nil {
		a.holder.beginRepair(paths)
	}
	if err := transfer(ctx); err != nil {
		return core.VolumeComparison{}, err
	}

	result, found, err := a.compare(ctx)
	if err == nil && len(found) > 0 {
		err = fmt.Errorf("on node %s, %s, also after it was copied again", a.cfg.Node, &found[0])
	}
	return result, err
}
