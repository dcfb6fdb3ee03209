package patch

import (
	"hash/fnv"
	"slices"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/scale"
)

const (
	// spread is the part of the maximum age by which instances are replaced earlier. It differs for each instance, so
	// that instances with the same age are not replaced at the same time.
	spread = 10
	// atOnce is the share of a service's instances that are replaced at the same time because of their age, at least one.
	atOnce = 10
)

// Aging is a service with a maximum age for its instances.
type Aging struct {
	Service string
	Spec    *core.PatchSpec
	Count   int
	// Busy is the reason why no instance is replaced now, such as a rollout; empty: none.
	Busy      string
	Renewing  bool   // a rollout of a newer artifact replaces its instances because of their age
	Instances []Aged // of the serving revision, with the desired state run
}

// Aged is an instance.
type Aged struct {
	ID       string
	Created  time.Time
	Healthy  bool
	Replaced bool // its replacement has already been planned
}

// TooOld returns the instances of a service that must be replaced now, the oldest first, and the time of the next
// check; zero: after the next change.
func TooOld(a *Aging, now time.Time) (ids []string, next time.Time) {
	if a.Spec.MaxAge <= 0 || a.Busy != "" {
		return nil, time.Time{}
	}
	healthy, replaced := 0, 0
	var due []Aged
	for i := range a.Instances {
		inst := &a.Instances[i]
		if inst.Healthy {
			healthy++
		}
		if inst.Replaced {
			replaced++
			continue
		}
		if end := endOf(inst, a.Spec.MaxAge.Std()); end.After(now) && !core.IsFuture(inst.Created, now) {
			next = earlier(next, end)
		} else {
			due = append(due, *inst)
		}
	}
	most := max(1, a.Count/atOnce) - replaced
	if len(due) == 0 || most <= 0 || healthy < a.Count {
		return nil, next
	}
	if is, begins := InWindow(a.Spec.Windows, now); !is {
		return nil, earlier(next, begins)
	}
	slices.SortStableFunc(due, func(a, b Aged) int { return a.Created.Compare(b.Created) })
	for _, inst := range due[:min(most, len(due))] {
		ids = append(ids, inst.ID)
	}
	return ids, next
}

// endOf returns the time at which an instance is too old.
func endOf(inst *Aged, most time.Duration) time.Time {
	h := fnv.New64a()
	_, _ = h.Write([]byte(inst.ID)) // cannot fail
	early := time.Duration(h.Sum64() % uint64(max(most/spread, 1)))
	return inst.Created.Add(most - early)
}

func earlier(a, b time.Time) time.Time {
	if a.IsZero() || !b.IsZero() && b.Before(a) {
		return b
	}
	return a
}

// InWindow reports whether instances may be replaced at a time, and otherwise the next such time; zero: never.
func InWindow(windows []core.PolicyWindow, at time.Time) (is bool, begins time.Time) {
	for _, w := range windows {
		window, err := scale.ParseWindow(w.From, w.To, w.Zone)
		if err != nil {
			continue // it was validated in the declaration
		}
		active, changes := window.Active(at)
		if active {
			return true, time.Time{}
		}
		begins = earlier(begins, changes)
	}
	return len(windows) == 0, begins
}

// AgeReason is the reason for replacements because of age.
func AgeReason(spec *core.PatchSpec) string {
	return "instances become no older than " + spec.AgeText()
}

// IsReplacing reports whether instances are being replaced: one by one for any reason, or by a rollout because of their
// age.
func (a *Aging) IsReplacing() bool {
	return a.Renewing || slices.ContainsFunc(a.Instances, func(inst Aged) bool { return inst.Replaced })
}
