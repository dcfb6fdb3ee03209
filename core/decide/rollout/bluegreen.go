package rollout

import (
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/instarhq/instar/core"
)

// After a blue-green rollout the previous revision stays warm: its instances run without requests until keep_previous
// has passed, so that a rollback only has to switch the routes. core.Service.Previous names the warm revision.

// canStayWarm reports whether a revision does nothing without requests. One without routes would go on working beside
// the revision that has replaced it.
func canStayWarm(s *core.Spec) bool { return len(s.Routes) > 0 }

// keepWarm keeps the old revision of rollout r warm when another rollout supersedes r after its switch. The next
// revision may be bad, too.
func keepWarm(v *View, s *core.Service, r *core.Rollout, now time.Time) {
	switched := r.Phase == core.RolloutSwitching || r.Phase == core.RolloutBaking
	if !switched || !r.Current().Keep || !canStayWarm(v.spec(r.From)) {
		return
	}

	if isLastGoodWarm := r.LastGood != 0 && s.Previous == r.LastGood; !isLastGoodWarm {
		s.Previous = r.From
	}
	s.KeepUntil = now.Add(v.spec(r.To).Rollout.KeepPrevious.Std())
}

// expireWarm ends the warm revision at its time, or earlier if it blocks a port that the next one needs or the service
// is stopped. The step retiring does that itself.
func (p *planner) expireWarm() {
	r := p.currentRollout()
	if p.service.Previous == 0 || r != nil && r.Phase == core.RolloutRetiring {
		return
	}
	isLastGood := r != nil && r.LastGood == p.service.Previous // no other revision has proved good yet
	isStopped := r == nil && p.service.Count == 0
	isKept := isLastGood || p.now.Before(p.service.KeepUntil) && !isStopped
	if until := p.service.KeepUntil; isKept && !p.isPortBlocked(r) {
		p.wakeAt(until)
		return
	}
	p.service.Previous, p.service.KeepUntil = 0, time.Time{}
}

// isPortBlocked reports whether an instance of To ended on a node where a warm instance has a port that both need.
func (p *planner) isPortBlocked(r *core.Rollout) bool {
	if r == nil || r.To == p.service.Previous {
		return false
	}
	for _, i := range p.group(r.To).of(classEnded) {
		for j := range p.v.Instances {
			warm := &p.v.Instances[j]
			if warm.Revision == p.service.Previous && warm.Node == p.v.Instances[i].Node && hasPortOf(warm, p.v.spec(r.To)) {
				return true
			}
		}
	}
	return false
}

// hasPortOf reports whether an instance listens on a port number that a spec declares.
func hasPortOf(inst *Instance, s *core.Spec) bool {
	return slices.ContainsFunc(s.Ports, func(port core.Port) bool {
		for _, address := range inst.Status.Addresses {
			if port.Number != 0 && strings.HasSuffix(address, ":"+strconv.Itoa(port.Number)) {
				return true
			}
		}
		return false
	})
}

// EndWarm ends the warm revision of a service because a new one has no room beside it. It returns false if there is
// none that may end.
func EndWarm(s *core.Service, r *core.Rollout) bool {
	if s.Previous == 0 || r == nil || r.Phase >= core.RolloutSwitching || r.To == s.Previous {
		return false
	}
	s.Previous, s.KeepUntil = 0, time.Time{}
	return true
}

// addWarmRole keeps the warm revision as it is, unless the rollout has given it a role. None of its instances is
// replaced.
func (p *planner) addWarmRole(roles map[int]role) {
	if _, has := roles[p.service.Previous]; p.service.Previous != 0 && !has {
		roles[p.service.Previous] = role{frozen: true, pooled: true}
	}
}

// drainWarm drains the warm instances that cannot stay: they must be replaced, or do not serve.
func (p *planner) drainWarm(roles map[int]role) {
	previous := p.service.Previous
	if r := p.currentRollout(); previous == 0 || !roles[previous].frozen ||
		r != nil && (r.To == previous || r.From == previous) {
		return
	}
	g := p.group(previous)
	p.drain(g.of(classLate), "not healthy in time")
	for _, c := range []class{classReplacing, classDown, classMisplaced} {
		p.drainForNodes(g.of(c))
	}
}
