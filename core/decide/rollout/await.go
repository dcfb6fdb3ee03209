package rollout

import (
	"strings"
	"time"

	"github.com/instarhq/instar/core"
)

// awaitEvery is how often a service that waits for others looks at them again.
const awaitEvery = time.Second

// Turn says what keeps a rollout with core.Spec.InOrder from starting. The zero Turn lets it start.
type Turn struct {
	Awaits  []string
	Failure string // why it must never start
}

// awaitsServices reports whether the first instances must wait for the services on which they depend.
func (p *planner) awaitsServices(r *core.Rollout) bool {
	return r.Phase == core.RolloutProvisioning && r.AbortAsked == "" && len(p.awaitedBy(r)) > 0
}

func (p *planner) awaitedBy(r *core.Rollout) []string {
	if r.From == 0 && len(p.v.Awaits) > 0 {
		return p.v.Awaits
	}
	return p.v.Turn.Awaits
}

// awaitServices waits for the services on which the first instances depend. That takes no time of the progress
// deadline, which is zero meanwhile.
func (p *planner) awaitServices(r *core.Rollout) (waits bool) {
	if !p.awaitsServices(r) {
		if (r.From == 0 || p.v.spec(r.To).InOrder) && r.Deadline.IsZero() {
			r.Deadline = p.now.Add(progressTimeout(p.v.spec(r.To)))
		}
		return false
	}
	r.Deadline = time.Time{}
	p.wait("%s", strings.Join(p.awaitedBy(r), "; "))
	p.wakeAt(p.now.Add(awaitEvery))
	return true
}

// awaitAfterRestore reports whether the missing instances of a restored service wait for the services on which they
// depend. A rollout that an operator has begun does not wait.
func (p *planner) awaitAfterRestore(revision int) (waits bool) {
	if revision != p.service.Active || len(p.v.Awaits) == 0 || !p.now.Before(p.v.KeepRoutesUntil) {
		return false
	}
	p.wait("%s", strings.Join(p.v.Awaits, "; "))
	p.wakeAt(p.now.Add(awaitEvery))
	return true
}
