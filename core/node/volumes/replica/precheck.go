package replica

import (
	"context"
	"maps"
	"path"
	"strings"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/platform/compare"
	"github.com/instarhq/instar/core/platform/volumedir"
)

// precheck finds the damage that a round is about to overwrite. rsync would not report it, and if the volume is the
// damaged side, it would destroy the only good version (I15). Unlike a verification it cannot wait for further rounds,
// so times alone tell damage from change. Its user holds h.rounds.
type precheck struct {
	*holder
	asked time.Time            // for the capture
	slots map[string]slotTimes // those whose last round has copied the same directories
}

// slotTimes has the last round of a slot, on this node's clock.
type slotTimes struct{ began, ended time.Time }

// newPrecheck prepares the check for the round that began with a request at asked, and got that answer.
func (h *holder) newPrecheck(before *volumedir.Held, asked time.Time, got *answer) *precheck {
	p := &precheck{holder: h, asked: asked, slots: map[string]slotTimes{}}
	if got.Mirrors == "" || h.repairs.rounds > 0 || !h.mayPull() { // a repair or a move has compared already
		return p
	}

	for slot, round := range before.Rounds {
		if round.Origin == got.Origin && round.Began.Before(got.Began) {
			p.slots[slot] = slotTimes{asked.Add(round.Began.Sub(got.Began)), round.Ended}
		}
	}
	return p
}

// afterRestart compares all contents if instard has started on either node, because the rounds then do so, too.
func (p *precheck) afterRestart(ctx context.Context, mirrors string) error {
	if mirrors == p.mirrors {
		return nil
	}

	for _, v := range p.replica.Volumes {
		if err := p.setDamageAside(ctx, v); err != nil {
			return err
		}
	}
	p.mirrors = mirrors
	return nil
}

// beforeWalk looks for the damage that rsync sees without reading, such as a deleted file. It asks the source only if
// something has changed in the directory since rsync last walked it. readsAll: the times of the source are unreliable,
// so rsync compares all contents.
func (p *precheck) beforeWalk(ctx context.Context, v core.VolumeName, dir string, readsAll bool,
) (mayBeDamaged bool, err error) {
	if len(p.slots) == 0 {
		return false, nil
	}

	isTouched, names := false, compare.Scope{SkipContents: true}
	err = compare.Tree{Dir: dir, Scope: names}.List(ctx, func(e compare.Entry) error {
		isTouched = isTouched || hasChangedAfter(&e, p.walked[dir])
		return nil
	})
	if err != nil || !isTouched {
		return false, err
	}

	if !readsAll {
		found, err := p.find(ctx, v, names)
		if err != nil || len(found) == 0 {
			return false, err
		}
	}
	return true, p.setDamageAside(ctx, v)
}

// setDamageAside compares all contents of a volume. The next round of each slot repairs what it has found.
func (p *precheck) setDamageAside(ctx context.Context, v core.VolumeName) error {
	began := time.Now()
	found, err := p.find(ctx, v, compare.Scope{})
	if err != nil {
		return err
	}
	if err := p.found.add(ctx, found); err != nil {
		return err
	}

	for _, d := range found {
		delete(p.marks, d.dir)
	}
	for slot := range p.slots {
		p.walked[p.cfg.Dir.ReplicaSlots(v).Path(slot)] = began
	}
	return nil
}

// find returns the damaged entries of all slots.
func (p *precheck) find(ctx context.Context, v core.VolumeName, scope compare.Scope) ([]difference, error) {
	var dirs []string
	var checks []*slotCheck
	slots := p.cfg.Dir.ReplicaSlots(v)
	for slot, times := range p.slots {
		if slots.Has(slot) {
			dirs = append(dirs, slots.Path(slot))
			checks = append(checks, &slotCheck{slotTimes: times, unmoved: map[string]bool{}, touched: map[string]bool{}})
		}
	}
	if len(dirs) == 0 {
		return nil, nil
	}

	r := reading{source: p.replica.Source, service: p.replica.Service, volume: v, scope: scope}
	err := p.compareWith(ctx, r, dirs, func(row compare.Row) {
		for i, copied := range row.Copies {
			how := compare.Difference(&row.Original, &copied)
			if scope.SkipContents && copied.IsFile() && copied.Modified != row.Original.Modified {
				how = "may have other content"
			}
			checks[i].add(&row.Original, difference{Entry: copied, volume: v, dir: dirs[i], how: how})
		}
	})

	var found []difference
	for _, check := range checks {
		found = append(found, check.result()...)
	}
	return found, err
}

// slotCheck judges the entries of one slot. An old file in a directory that has changed may have come there by a rename
// of that directory. So it counts only if something shows that the directory is the same as in the last round.
type slotCheck struct {
	slotTimes
	damaged  []difference
	doubtful []difference    // damaged if their directory is unmoved
	unmoved  map[string]bool // by path
	touched  map[string]bool // the entries that something else than a round has changed
}

// add judges one entry. copied.how is empty if it is equal.
func (c *slotCheck) add(original *compare.Entry, copied difference) {
	isOld := original.Exists() && original.InodeSince.Before(c.began)
	isTouched := hasChangedAfter(&copied.Entry, c.ended)

	looksSame := copied.IsFile() && original.Size == copied.Size && original.Modified == copied.Modified
	if isOld && looksSame {
		for dir := parentOf(copied.Path); !c.unmoved[dir]; dir = parentOf(dir) {
			c.unmoved[dir] = true
		}
	}
	if isTouched {
		c.touched[copied.Path] = true
	}
	isDeleted := !copied.Exists() && c.touched[parentOf(copied.Path)] && time.Unix(0, original.Modified).Before(c.began)

	switch {
	case copied.how == "" || original.Failure != "":
	case original.Since.Before(c.began), isTouched, isDeleted:
		c.damaged = append(c.damaged, copied)
	case isOld:
		c.doubtful = append(c.doubtful, copied)
	}
}

func (c *slotCheck) result() []difference {
	found := c.damaged
	for _, d := range c.doubtful {
		if c.unmoved[parentOf(d.Path)] {
			found = append(found, d)
		}
	}
	return found
}

// parentOf returns the path of an entry's directory. The root is its own.
func parentOf(entry string) string {
	dir, _ := path.Split(entry)
	return strings.TrimSuffix(dir, "/")
}

func hasChangedAfter(e *compare.Entry, t time.Time) bool {
	return e.Mode != 0 && time.Unix(0, e.Stamp.Changed).After(t)
}

// forgetRound notes that a slot is being written, so that nobody takes the remains of an interrupted round for damage.
func (h *holder) forgetRound(held *volumedir.Held, slot string) error {
	if _, isKnown := held.Rounds[slot]; !isKnown {
		return nil
	}

	held.Rounds = maps.Clone(held.Rounds)
	delete(held.Rounds, slot)
	if err := h.cfg.Dir.WriteHeld(held); err != nil {
		return err
	}
	h.locked(func() { h.held = *held })
	return nil
}
