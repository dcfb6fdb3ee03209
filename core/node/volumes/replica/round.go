package replica

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"maps"
	"net"
	"time"

	"github.com/instarhq/instar/core/platform/btrfs"
	"github.com/instarhq/instar/core/platform/transfer"
	"github.com/instarhq/instar/core/platform/volumedir"
	"github.com/instarhq/instar/core/state"
)

// The two slots in which rsync writes in turn. A snapshot of btrfs has the name of its round.
const (
	slotA = "a"
	slotB = "b"
)

// spareSlot returns the slot that rsync writes while another one is whole.
func spareSlot(whole string) string {
	if whole == slotA {
		return slotB
	}
	return slotA
}

// maxFailures is how often btrfs may refuse a stream. Then the holder asks for all data instead of the differences,
// and after as many further failures for rsync.
const maxFailures = 3

// pullByAnyMethod repeats pull at once while btrfs refuses its stream, as it does with very long paths. A move would
// fail before later rounds come to rsync.
func (h *holder) pullByAnyMethod(ctx context.Context, before *volumedir.Held) (volumedir.Held, error) {
	for {
		failures := h.failures
		held, err := h.pull(ctx, before)
		if err == nil || h.failures <= failures {
			return held, err
		}
	}
}

// pull runs one round, and returns the new whole copy. It never writes to the slot of the old one.
func (h *holder) pull(ctx context.Context, before *volumedir.Held) (volumedir.Held, error) {
	if err := h.protect(ctx, before, nil); err != nil { // the source may never answer
		return volumedir.Held{}, err
	}
	if err := h.protectMoved(ctx, before); err != nil {
		return volumedir.Held{}, err
	}

	asked, err := h.prepare(ctx, before)
	if err != nil {
		return volumedir.Held{}, err
	}
	began := time.Now()
	got, err := h.ask(ctx, h.replica.Source, &asked)
	if got.IsReverted && before.Slot != "" && !asked.Claim.canHold(h.view()) {
		if err := h.startAnew(ctx, before, newerNote(h.view(), asked.Claim)); err != nil {
			return volumedir.Held{}, err
		}
		return h.pull(ctx, before)
	}
	if err == nil && len(got.Bytes) != len(asked.Volumes) {
		err = errors.New("the source has captured other volumes")
	}
	if err != nil {
		return volumedir.Held{}, err
	}
	if err := h.protect(ctx, before, got.Identities); err != nil {
		return volumedir.Held{}, err
	}
	if asked.Parent != "" && before.Slot == "" { // the source would send the differences to what was set aside
		return h.pull(ctx, before)
	}

	check := h.newPrecheck(before, began, &got)
	if err := check.afterRestart(ctx, got.Mirrors); err != nil {
		return volumedir.Held{}, err
	}
	if err := h.forgetRound(before, spareSlot(before.Slot)); err != nil {
		return volumedir.Held{}, err
	}
	return h.pullCaptured(ctx, &asked, &got, before, check)
}

// pullCaptured is the part of pull that writes.
func (h *holder) pullCaptured(ctx context.Context, asked *request, got *answer, before *volumedir.Held,
	check *precheck,
) (volumedir.Held, error) {
	next := volumedir.Held{
		Service: asked.Service, Volumes: asked.Volumes, Slot: spareSlot(before.Slot), Taken: check.asked.Add(got.After),
		Method: got.Method, Identities: got.Identities, Generation: state.Generation(h.view()), Captures: h.capturesOf(got),
	}
	if got.Method == byBtrfs {
		next.Slot = asked.Round
	}
	for i, v := range asked.Volumes {
		asked.Ask, asked.Volume = askData, i
		err := h.pullVolume(ctx, asked, before.Slot, &next, got.Bytes[i], check)
		if err != nil {
			return volumedir.Held{}, fmt.Errorf("volume %s: %w", v.ID(), err)
		}
	}
	asked.Ask = askEnd
	_, err := h.ask(ctx, h.replica.Source, asked)
	if err != nil {
		return volumedir.Held{}, err
	}
	if got.Method == byBtrfs {
		h.failures = 0
	}

	if got.Mirrors != "" {
		ended := h.cfg.Dir.ReplicaTime(next.Volumes)
		next.Rounds = map[string]volumedir.Round{next.Slot: {Origin: got.Origin, Began: got.Began, Ended: ended}}
		maps.Copy(next.Rounds, before.Rounds)
	}
	err = h.cfg.Dir.WriteHeld(&next)
	if err != nil && h.cfg.Dir.ReadHeld(next.Service).Slot != next.Slot { // the file decides which slot is whole
		return volumedir.Held{}, err
	}
	return next, nil
}

// prepare creates the directories, and returns the request that begins a round.
func (h *holder) prepare(ctx context.Context, before *volumedir.Held) (request, error) {
	dir := h.cfg.Dir
	asked := request{
		Ask: askCapture, Service: h.replica.Service, Volumes: h.replica.Volumes, Round: rand.Text(),
		Btrfs: h.failures < 2*maxFailures, Anew: h.repairs.rounds == repairRounds,
		Claim: h.claimOf(before), Serial: time.Now().UnixMilli(),
	}
	isTrusted := h.failures < maxFailures && !asked.Anew
	if before.Method == byBtrfs && isTrusted && dir.Holds(before, asked.Volumes) {
		asked.Parent = before.Slot
	}
	for _, v := range asked.Volumes {
		slots := dir.ReplicaSlots(v)
		err := dir.Prepare(v.Service, v.Name)
		mayAllBeWhole := before.IsUnreadable && slots.Has(".") // they stay until the source answers
		if err == nil && !mayAllBeWhole {
			err = slots.KeepOnly(ctx, h.withPinned(before.Slot, slotA, slotB)...)
		}
		if err == nil {
			err = slots.CheckRoom(0) // the source need not freeze its programs for a full disk
		}
		if err != nil {
			return asked, err
		}
		asked.Btrfs = asked.Btrfs && btrfs.IsUsable(string(slots))
	}
	return asked, nil
}

// pullVolume writes one volume into the slot of next, and syncs it.
func (h *holder) pullVolume(ctx context.Context, asked *request, whole string, next *volumedir.Held, size int64,
	check *precheck,
) error {
	slots := h.cfg.Dir.ReplicaSlots(asked.Volumes[asked.Volume])
	to := slots.Path(next.Slot)
	if err := slots.KeepOnly(ctx, h.withPinned(whole, next.Slot)...); err != nil {
		return err
	}
	if h.repairs.rounds > 0 {
		removeDamaged(to, h.repairs.paths[asked.Volumes[asked.Volume]])
	}

	dial := func(ctx context.Context) (net.Conn, error) {
		conn, _, err := h.open(ctx, h.replica.Source, asked)
		if err != nil {
			return nil, err
		}
		return h.limit(ctx, conn, &h.replica), nil
	}

	// Each directory has its own mark, so the list of changed files reaches back two rounds.
	since := h.marks[to]
	delete(h.marks, to) // an interrupted transfer leaves a directory that matches no mark
	if slots.Has(next.Slot) {
		mark, err := transfer.PullJournal(ctx, dial, to, since)
		if err == nil {
			h.marks[to] = mark
		}
		if !errors.Is(err, volumedir.ErrUnknownState) {
			return err
		}
	}

	has, err := volumedir.Size(to)
	if err := errors.Join(err, slots.CheckRoom(max(0, size-has))); err != nil {
		return err
	}
	if next.Method == byBtrfs {
		clear(h.marks)
		conn, err := dial(ctx)
		if err != nil {
			return err
		}
		err = volumedir.WhileRoomLasts(ctx, string(slots), func(ctx context.Context) error {
			return transfer.LimitSilence(ctx, conn, func(ctx context.Context, conn net.Conn) error {
				return h.receive(ctx, conn, slots)
			})
		})
		return errors.Join(err, slots.Sync())
	}

	mayBeDamaged, err := check.beforeWalk(ctx, asked.Volumes[asked.Volume], to, since.Time.IsZero())
	if err != nil {
		return err
	}
	if mayBeDamaged {
		since = volumedir.Mark{}
	}

	if !slots.Has(next.Slot) && slots.Has(whole) {
		since = h.marks[slots.Path(whole)]
		err := slots.Copy(ctx, whole, next.Slot)
		if err != nil {
			return err
		}
	}

	mark, err := transfer.PullBlocks(ctx, dial, to, since)
	if err == nil {
		h.marks[to], h.walked[to] = mark, time.Now()
	}
	return err
}

// receive reads a stream of btrfs. One without its end is an error.
func (h *holder) receive(ctx context.Context, conn net.Conn, slots volumedir.Slots) error {
	defer func() { _ = conn.Close() }()
	s := readStream(conn)
	data := &budgetedReader{Reader: s.unpacked, budget: volumedir.NewBudget(string(slots))}
	err := btrfs.Receive(ctx, data, string(slots))
	switch {
	case data.lack != nil:
		return data.lack
	case s.broken() != nil:
		return fmt.Errorf("the stream from node %s has broken: %w", h.replica.Source, s.broken())
	case err != nil && ctx.Err() == nil:
		h.failures++
	}
	return err
}
