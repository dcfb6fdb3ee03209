package planning

import (
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/decide/place"
	"github.com/instarhq/instar/core/decide/rollout"
	"github.com/instarhq/instar/core/state"
)

// Waiting describes what a service waits for; empty if it waits for nothing.
func Waiting(view *state.View, service string, now time.Time) string {
	return Waits(view, service, now).Text()
}

// Waits returns what a service waits for. It plans the next step without writing it, so it works on any node.
func Waits(view *state.View, service string, now time.Time) core.Waits {
	v, ok := View(view, service, view.Seq())
	if !ok {
		return nil
	}
	d := rollout.Plan(v, now)
	for _, c := range d.Create {
		spec := v.Specs[c.Revision]
		if spec == nil {
			continue
		}
		if source := state.ReplacedSource(view, service, spec.Volumes...); source != "" {
			return core.Waits{{Kind: core.WaitForOther, Text: "the restore of " + source}}
		}
		if _, why := derivedLedger.Of(view).Place(RequestFor(view, service, c, spec), ComputeTargets(view)); why != "" {
			return core.Waits{{Kind: core.WaitForRoom, Text: why}}
		}
	}
	return d.Waits
}

// AwaitedTurn returns why a member of an ensemble that must stop or freeze may not do so yet; empty: it need not wait.
func AwaitedTurn(view *state.View, service string, now time.Time) string {
	v, ok := View(view, service, view.Seq())
	if !ok {
		return ""
	}
	return rollout.Plan(v, now).Turn
}

// derivedLedger has the claims of all instances. A status asks for every service that waits for room.
var derivedLedger = state.Derive(func(r state.Reader) *place.Ledger {
	ledger := place.NewLedger()
	for id, inst := range state.Instances.All(r) {
		ledger.Set(id, Claim(r, &inst))
	}
	return ledger
}, core.KindInstance, core.KindRevision)
