package replica

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/platform/compare"
)

// A copy is compared while programs write and rounds go on, so an entry that is not equal is only a suspect. It is
// damaged if the volume has had its entry since before the last round of that slot began. The other suspects are
// compared again after further rounds.

// laterAttempts is how often a comparison returns to the entries that programs have changed.
const laterAttempts = 2

var errNoRound = errors.New("the copy cannot be updated")

// verification compares one volume with all slots of its copy. Each slot becomes the whole one in turn.
type verification struct {
	*holder
	reading
	result   *core.VolumeComparison    // its Failure names an entry of the volume that cannot be read
	suspects map[string]suspect        // by path
	unequal  map[string][]unequalChunk // of the suspects that are large files, by path
	damaged  []string
}

// suspect is the last sight of an entry that was not equal.
type suspect struct {
	state compare.State
	stamp compare.Stamp
	seen  time.Time // first with this state and stamp
	since time.Time // as the source says
	// isUnreadable: a slot has the entry, and cannot read it. No change of the volume explains that.
	isUnreadable bool
}

func (s suspect) isOlderThan(round time.Time) bool {
	return s.seen.Before(round) || s.since.Before(round)
}

// verify compares the copy with its volumes, and repairs it. The differences are in h.found, also after an error.
func (h *holder) verify(ctx context.Context, r reading, attempts int) (result core.VolumeComparison, err error) {
	h.verifying.Lock()
	defer h.verifying.Unlock()

	// A comparison keeps the slots that it reads, which a full disk must get back.
	err = h.whileRoomLasts(ctx, h.replica.Volumes, func(ctx context.Context) (err error) {
		result, err = h.verifyVolumes(ctx, r, attempts)
		return err
	})
	return result, err
}

func (h *holder) verifyVolumes(ctx context.Context, r reading, attempts int) (result core.VolumeComparison, err error) {
	var all []*verification
	for _, name := range h.replica.Volumes {
		v := h.newVerification(r, name, &result)
		all = append(all, v)
		if err := v.read(ctx, r.scope, nil); err != nil {
			return result, err
		}
		if err := v.judge(ctx); err != nil {
			return result, err
		}
	}

	// Damage can fail all rounds but those of a repair.
	isFatal := func(err error) bool {
		isDamaged := slices.ContainsFunc(all, func(v *verification) bool { return len(v.damaged) > 0 })
		awaitsRepair := isDamaged && errors.Is(err, errNoRound)
		return err != nil && !awaitsRepair
	}
	for range attempts {
		if err := h.compareLater(ctx, all); isFatal(err) {
			return result, err
		}
	}
	if r.move == "" { // a move compares them in its pause
		if err := h.compareBusy(ctx, all); isFatal(err) {
			return result, err
		}
	}
	for _, v := range all {
		result.Changing += len(v.suspects)
	}

	// A repair reads the whole volume again. It would fail, and the copy has the only good version of a file.
	if result.Failure != "" {
		return result, nil
	}
	return result, h.repair(ctx, all)
}

func (h *holder) newVerification(r reading, name core.VolumeName, result *core.VolumeComparison) *verification {
	r.source, r.service, r.volume = h.replica.Source, h.replica.Service, name
	r.cache = cmp.Or(r.cache, compare.BypassCache)
	return &verification{
		holder: h, reading: r, result: result, suspects: map[string]suspect{}, unequal: map[string][]unequalChunk{},
	}
}

// compareLater brings all slots up to date, and compares the suspects that have come to rest.
func (h *holder) compareLater(ctx context.Context, all []*verification) error {
	if !slices.ContainsFunc(all, func(v *verification) bool { return len(v.suspects) > 0 }) {
		return nil
	}
	if err := h.updateSlots(ctx); err != nil {
		return fmt.Errorf("%w: %w", errNoRound, err)
	}

	for _, v := range all {
		if err := v.noteChanges(ctx); err != nil {
			return err
		}
		if err := v.judge(ctx); err != nil {
			return err
		}
	}
	return nil
}

// updateSlots runs a round for each of the two slots.
func (h *holder) updateSlots(ctx context.Context) error {
	if err := h.runRound(ctx, h.mayPull); err != nil {
		return err
	}
	return h.runRound(ctx, h.mayPull)
}

// noteChanges finds the suspects that programs still change, so that the tables of a database are not read in vain.
func (v *verification) noteChanges(ctx context.Context) error {
	if len(v.suspects) == 0 {
		return nil
	}

	r := v.reading
	r.scope = compare.Scope{Only: slices.Collect(maps.Keys(v.suspects)), SkipContents: true}
	return v.compareWith(ctx, r, nil, func(row compare.Row) {
		e := &row.Original
		if s, isSuspect := v.suspects[e.Path]; isSuspect && e.IsFile() && s.stamp != e.Stamp {
			v.suspects[e.Path] = suspect{stamp: e.Stamp, seen: time.Now(), since: e.Since}
		}
	})
}

// settled returns the suspects that the last round should have made equal.
func (v *verification) settled() (paths []string) {
	var round time.Time
	v.locked(func() { round = v.written[v.held.Slot] })
	for path, s := range v.suspects {
		if s.isUnreadable || s.isOlderThan(round) {
			paths = append(paths, path)
		}
	}
	return paths
}

// judge reads the settled suspects again. Most are equal by now, and only the others make the rounds wait.
func (v *verification) judge(ctx context.Context) error {
	paths := v.settled()
	if len(paths) == 0 {
		return nil
	}
	if err := v.read(ctx, compare.Scope{Only: paths}, nil); err != nil {
		return err
	}

	v.rounds.Lock()
	defer v.rounds.Unlock()
	return v.confirm(ctx)
}

// confirm sets aside the suspects that are damaged. The caller holds h.rounds.
func (v *verification) confirm(ctx context.Context) error {
	paths := v.settled()
	if len(paths) == 0 {
		return nil
	}

	var found []difference
	if err := v.read(ctx, compare.Scope{Only: paths}, &found); err != nil {
		return err
	}
	return v.noteDamage(ctx, found)
}

// noteDamage sets damaged entries aside, and marks them for the repair. The caller holds h.rounds.
func (v *verification) noteDamage(ctx context.Context, found []difference) error {
	for _, d := range found {
		delete(v.suspects, d.Path)
		v.damaged = append(v.damaged, d.Path)
	}
	return v.found.add(ctx, found)
}

// read compares some entries, and updates the suspects. found gets the damaged ones; it is nil while rounds may write.
func (v *verification) read(ctx context.Context, scope compare.Scope, found *[]difference) error {
	dirs, rounds, release := v.pinSlots()
	defer release()
	if len(dirs) == 0 {
		return errors.New("the copy is not complete yet")
	}

	before := map[string]suspect{}
	for _, path := range scope.Only {
		before[path] = v.suspects[path]
		delete(v.suspects, path) // it may be gone from all trees
	}

	r := v.reading
	r.scope, r.isLimited = scope, r.isLimited && found == nil
	r.scope.WithChunks = r.move == ""
	return v.compareWith(ctx, r, dirs, func(row compare.Row) {
		last, isAsked := before[row.Original.Path]
		if len(scope.Only) > 0 && !isAsked || !isUnequal(v.result, v.volume, &row) {
			return
		}

		s := nextSight(last, &row)
		v.suspects[row.Original.Path], v.unequal[row.Original.Path] = s, findUnequalChunks(&row)
		for i, copied := range row.Copies {
			how := compare.Difference(&row.Original, &copied)
			isDamage := copied.Failure != "" || s.isOlderThan(rounds[i])
			if found != nil && how != "" && isDamage {
				*found = append(*found, difference{Entry: copied, volume: v.volume, dir: dirs[i], how: how})
			}
		}
	})
}

// nextSight returns a suspect after it was read again.
func nextSight(last suspect, row *compare.Row) suspect {
	s := suspect{state: row.Original.State, stamp: row.Original.Stamp, seen: time.Now(), since: row.Original.Since}

	// A journal that comes and goes may be missing at each sight. But then the rounds write it again.
	for _, copied := range row.Copies {
		if !row.Original.Exists() && copied.Stamp.Changed > s.stamp.Changed {
			s.stamp = copied.Stamp
		}
	}

	s.isUnreadable = slices.ContainsFunc(row.Copies, func(c compare.Entry) bool { return c.Failure != "" })
	if s.state == last.state && s.stamp == last.stamp && !last.seen.IsZero() {
		s.seen = last.seen
	}
	return s
}

// isUnequal reports whether a copy differs from an original that could be read. It adds the other rows to a result.
func isUnequal(result *core.VolumeComparison, volume core.VolumeName, row *compare.Row) bool {
	e := &row.Original
	if e.Failure != "" {
		if result.Failure == "" {
			result.Failure = fmt.Sprintf("%s cannot be read in the volume: %s", nameOf(volume, e.Path), e.Failure)
		}
		return false
	}
	if slices.ContainsFunc(row.Copies, func(c compare.Entry) bool { return compare.Difference(e, &c) != "" }) {
		return true
	}

	if e.IsFile() && e.Link == "" {
		result.Files, result.Bytes = result.Files+1, result.Bytes+e.Size
	}
	return false
}

// pinSlots returns the directories of the copy, and when their last rounds began. Until release, no round deletes the
// whole one, as it would a snapshot of btrfs.
func (v *verification) pinSlots() (dirs []string, rounds []time.Time, release func()) {
	v.facts.Lock()
	defer v.facts.Unlock()
	slots, whole := v.cfg.Dir.ReplicaSlots(v.volume), v.held.Slot
	for _, slot := range []string{whole, spareSlot(whole)} {
		if !slots.Has(slot) {
			break
		}
		dirs, rounds = append(dirs, slots.Path(slot)), append(rounds, v.written[slot])
	}

	v.pinned[v] = whole
	return dirs, rounds, func() { v.locked(func() { delete(v.pinned, v) }) }
}

// withPinned adds to some slots those that comparisons read.
func (h *holder) withPinned(slots ...string) []string {
	h.facts.Lock()
	defer h.facts.Unlock()
	return slices.AppendSeq(slots, maps.Values(h.pinned))
}
