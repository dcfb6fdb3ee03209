package replica

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"syscall"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/platform/volumedir"
	"github.com/instarhq/instar/core/state"
	"github.com/instarhq/instar/sdk/kit/durable"
	"github.com/instarhq/instar/sdk/kit/retry"
)

const (
	// judgeEvery is how often the age of a copy is compared with max_loss.
	judgeEvery = 500 * time.Millisecond
	// fetchEvery is how often the holder looks whether it has the artifacts.
	fetchEvery = 2 * time.Second
	// roundsApart is the interval of costly rounds, in lengths of one.
	roundsApart = 10
)

// errFetching is the trouble of a copy until its node knows whether it has the artifacts.
var errFetching = errors.New("the artifact is being fetched")

// holder keeps one copy current. If its source or its volumes change, another holder takes over its data.
type holder struct {
	*Node
	replica core.VolumeReplica
	view    func() *state.View
	stop    func() // returns when the holder writes nothing any more

	verifying sync.Mutex // held during a comparison
	found     findings

	rounds    sync.Mutex                // held during a round; guards the fields of this paragraph
	marks     map[string]volumedir.Mark // by directory, for those that a whole transfer has written
	walked    map[string]time.Time      // by directory: when rsync last ended there
	mirrors   string                    // as the source named them at the last precheck
	repairs   repairs
	isStopped bool
	failures  int // of btrfs receive, in a row

	facts     sync.Mutex // guards the rest
	held      volumedir.Held
	began     time.Time // of the current round; zero: none runs
	interrupt func()    // ends the current round
	failure   error     // of the last round
	unfetched error
	written   map[string]time.Time     // by slot: when its last round began, if that has succeeded
	pinned    map[*verification]string // the slots that comparisons read
	comparing *progress
}

func newHolder(n *Node, replica core.VolumeReplica, view func() *state.View) *holder {
	return &holder{
		Node: n, replica: replica, view: view, marks: map[string]volumedir.Mark{},
		held: n.cfg.Dir.ReadHeld(replica.Service), interrupt: func() {}, unfetched: errFetching,
		found:  findings{root: n.cfg.Dir, service: replica.Service},
		walked: map[string]time.Time{}, pinned: map[*verification]string{},
	}
}

func (h *holder) start(ctx context.Context) {
	ctx, cancel := context.WithCancel(ctx)
	var group sync.WaitGroup
	for _, run := range []func(context.Context){h.keepPulling, h.keepFetching, h.keepReporting, h.keepVerifying} {
		group.Go(func() { run(ctx) })
	}
	h.stop = func() {
		cancel()
		h.withoutRounds(func() { h.isStopped = true })
		group.Wait()
	}
}

func (h *holder) isFor(replica *core.VolumeReplica) bool {
	return h.replica.Source == replica.Source && slices.Equal(h.replica.Volumes, replica.Volumes)
}

func (h *holder) group() state.Replicated {
	g, _ := state.ReplicatedOf(h.view(), h.replica.Service)
	return g
}

// locked calls do with the lock of the facts.
func (h *holder) locked(do func()) {
	h.facts.Lock()
	defer h.facts.Unlock()
	do()
}

// keepPulling begins a round after each interval, or at once if the last one took longer.
func (h *holder) keepPulling(ctx context.Context) {
	pause := retry.Backoff{First: time.Second, Most: core.DefaultCopyEvery}
	for h.cfg.Current(ctx) != nil { // an old view may lack the move for which the data is reserved
		if pause.Wait(ctx) != nil {
			return
		}
	}
	isFirst := true
	for ctx.Err() == nil {
		began := time.Now()
		if h.runRound(ctx, h.mayPull) != nil {
			_ = pause.Wait(ctx) // ends with ctx
			continue
		}
		pause.Reset()

		// The first round reads all data, and one of btrfs mostly waits for the disk.
		var took time.Duration
		h.locked(func() {
			if !isFirst && h.held.Method != byBtrfs {
				took = time.Since(began)
			}
		})
		isFirst = false

		for ctx.Err() == nil { // in steps, because a rollout may shorten the interval
			left := interval(h.group(), took) - time.Since(began)
			if left <= 0 {
				break
			}
			_ = retry.Pause(ctx, min(left, time.Second))
		}
	}
}

// interval returns the time from the beginning of a round to that of the next. Unless copy_every is declared, it grows
// with the cost of the last round, as far as the copy stays well within max_loss.
func interval(g state.Replicated, took time.Duration) time.Duration {
	least := cmp.Or(g.CopyEvery.Std(), core.DefaultCopyEvery)
	if g.HasCopyEvery {
		return least
	}
	return max(least, min(roundsApart*took, g.MaxLoss.Std()*3/4-took))
}

// mayPull reports whether the data may change: no move is about to make volumes out of it, or has done so.
func (h *holder) mayPull() bool {
	view := h.view()
	move, _ := state.VolumeMoveOf(view, h.replica.Service)
	isReserved := move.State == core.VolumeFencing || move.IsSwitching() && move.To == h.replica.Node
	return !isReserved && isAtSource(view, &h.replica)
}

// isAtSource reports whether the volumes are still where a copy expects them.
func isAtSource(r state.Reader, replica *core.VolumeReplica) bool {
	return !slices.ContainsFunc(replica.Volumes, func(name core.VolumeName) bool {
		vol, _ := state.Volumes.Get(r, name.ID())
		return !vol.Exists() || vol.Node != replica.Source || vol.Number != name.Number
	})
}

func isMovingTo(r state.Reader, replica *core.VolumeReplica) bool {
	move, _ := state.VolumeMoveOf(r, replica.Service)
	return move.IsActive() && move.To == replica.Node
}

// runRound runs a round if isWanted says so. It asks when the round can already be interrupted, so that reserve misses
// none.
func (h *holder) runRound(ctx context.Context, isWanted func() bool) error {
	h.rounds.Lock()
	defer h.rounds.Unlock()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	var before volumedir.Held
	h.locked(func() { before, h.began, h.interrupt = h.held, time.Now(), cancel })
	defer h.locked(func() { h.began = time.Time{} })
	if h.isStopped || !isWanted() {
		return errors.New("the copy gets no data at this moment")
	}

	held, err := h.pullByAnyMethod(ctx, &before)
	if err != nil && ctx.Err() == nil {
		err = errors.Join(err, h.addNewVolumes(before))
	}

	h.locked(func() {
		h.written = map[string]time.Time{before.Slot: h.written[before.Slot]}
		if err == nil {
			h.held, h.written[held.Slot] = held, h.began
			h.repairs.rounds = max(0, h.repairs.rounds-1)
		} else if h.failure == nil && ctx.Err() == nil {
			h.cfg.Logger.Warn("cannot update a copy of volumes, retrying", "service", h.replica.Service, "error", err)
		}
		if ctx.Err() == nil {
			h.failure = err
		}
	})
	return err
}

// withoutRounds interrupts the current round, and calls do before the next one.
func (h *holder) withoutRounds(do func()) {
	h.locked(func() { h.interrupt() })
	h.rounds.Lock()
	defer h.rounds.Unlock()
	do()
}

func (h *holder) reserve(m *core.VolumeMove) (taken time.Time, err error) {
	h.withoutRounds(func() {
		var held volumedir.Held
		h.locked(func() { held = h.held })
		if h.isStopped || !h.cfg.Dir.Holds(&held, m.Volumes) {
			err = fmt.Errorf("node %s has no whole copy", h.cfg.Node)
		}
		for _, v := range m.Volumes {
			// The move has begun its own transfer if the copy was not whole then.
			begun := h.cfg.Dir.Incoming(volumedir.Incoming{Service: v.Service, Volume: v.Name, Move: m.Name})
			err = cmp.Or(err, h.cfg.Dir.CheckVacant(v.Service, v.Name, v.Number+1), durable.RemoveTree(begun))
		}
		if err == nil {
			held.Move = m.Name
			taken, err = time.Now().Add(-ageOf(&held)).UTC().Round(0), h.cfg.Dir.WriteHeld(&held)
		}
	})
	return taken, err
}

// ageOf uses the monotonic clock, unless an earlier daemon has written the copy. A clock that was set back since must
// not make that look new.
func ageOf(held *volumedir.Held) time.Duration { return time.Since(held.Taken).Abs() }

// keepFetching keeps the artifacts on this node: the source may have the only other copy of them.
func (h *holder) keepFetching(ctx context.Context) {
	pause := retry.Backoff{First: fetchEvery, Most: time.Minute}
	for ctx.Err() == nil {
		agent, err := h.cfg.Agent()
		if err == nil {
			err = agent.FetchArtifacts(ctx, h.group().Services)
			h.locked(func() { h.unfetched = err })
		}
		if err == nil {
			pause.Reset()
		}
		_ = pause.Wait(ctx) // ends with ctx
	}
}

// describe returns the copy as it is now.
func (h *holder) describe() core.VolumeReplicaView {
	limit := cmp.Or(h.group().MaxLoss.Std(), core.DefaultMaxLoss)
	v := core.VolumeReplicaView{Service: h.replica.Service, Node: h.replica.Node, State: core.ReplicaEmpty}
	stored, _ := state.VolumeReplicas.Get(h.view(), h.replica.ID())
	h.facts.Lock()
	defer h.facts.Unlock()
	v.SetAside = h.cfg.Dir.Differing(h.replica.Service)
	if p := h.comparing; p != nil {
		v.Comparing = &core.VolumeProgress{Compared: min(p.read.Load(), p.total.Load()), Total: p.total.Load()}
	}
	if h.cfg.Dir.Holds(&h.held, h.replica.Volumes) {
		v.State, v.Age, v.Method = core.ReplicaCurrent, core.Duration(ageOf(&h.held)), h.held.Method
		switch {
		case v.Age.Std() > limit:
			v.State = core.ReplicaBehind
		case errors.Is(h.unfetched, errFetching):
			v.State = stored.State
		case h.unfetched != nil:
			v.State = core.ReplicaBehind
		}
	}
	switch trouble := cmp.Or(h.failure, h.unfetched); {
	case trouble != nil:
		v.Trouble = fmt.Sprintf("%.1000s", trouble)
	case v.State != core.ReplicaCurrent && !h.began.IsZero():
		v.Trouble = "a round runs for " + time.Since(h.began).Round(time.Second).String()
	}
	return v
}

// doesDiskFail reports whether the last round has failed on this node's disk. Errors of the source are only text.
func (h *holder) doesDiskFail() bool {
	h.facts.Lock()
	defer h.facts.Unlock()
	causes := []error{volumedir.ErrNoRoom, syscall.ENOSPC, syscall.EDQUOT, syscall.EROFS, syscall.EIO}
	return slices.ContainsFunc(causes, func(cause error) bool { return errors.Is(h.failure, cause) })
}

// keepReporting stores each change of the copy's state.
func (h *holder) keepReporting(ctx context.Context) {
	meta := core.Meta{Principal: "agent:" + h.cfg.Node, Verb: string(core.VerbAgentReport), Origin: h.cfg.Node}
	for retry.Pause(ctx, judgeEvery) == nil {
		now := h.describe()
		meta.Reason = now.Trouble
		diskFails := h.lacksRoom() || now.State != core.ReplicaCurrent && h.doesDiskFail()
		_, err := h.cfg.State.Update(ctx, meta, func(tx *state.Tx) error {
			stored, _ := state.VolumeReplicas.Get(tx, h.replica.ID())
			if h.isFor(&stored) && isAtSource(tx, &stored) {
				state.ReportReplica(tx, &stored, now.State, diskFails, time.Now().UTC().Round(0))
			}
			return nil
		})
		if err != nil {
			h.cfg.Logger.Debug("cannot report the state of a copy", "service", h.replica.Service, "error", err)
		}
	}
}
