package place

import (
	"iter"
	"slices"

	"github.com/instarhq/instar/core"
)

// minGain is the share of the scarcer resource that a move must gain.
const minGain = 0.05

// Movable is an instance that may move. Its request is for one instance like it, and is the same for all of its
// revision.
type Movable struct {
	ID string
	Request
}

// Move is the proposal to move an instance to another target.
type Move struct {
	ID       string
	From, To Key
}

// Balance finds moves that make the distribution of instances more even, until there is none left. It uses the criteria
// of Place: spread first, then free resources, then the number of instances. An instance moves at most once. The ledger
// is changed as if all had moved.
func (l *Ledger) Balance(instances []Movable, targets []Target) []Move {
	return slices.Collect(l.Moves(instances, targets))
}

// Moves yields the moves of Balance one by one.
func (l *Ledger) Moves(instances []Movable, targets []Target) iter.Seq[Move] {
	return func(yield func(Move) bool) {
		b := balancer{ledger: l, targets: targets, used: map[Key]*usage{}, candidates: map[group][]*candidate{}}
		moved := map[string]bool{}
		for again := true; again; {
			again = false
			for i := range instances {
				inst := &instances[i]
				if moved[inst.ID] {
					continue
				}
				move, better := b.improve(inst)
				if !better {
					continue
				}
				moved[inst.ID], again = true, true
				if !yield(move) {
					return
				}
			}
		}
	}
}

// balancer keeps the candidates of each revision up to date, because finding them again for each instance would take
// most of the time.
type balancer struct {
	ledger     *Ledger
	targets    []Target
	used       map[Key]*usage         // shared by the candidates of all revisions
	candidates map[group][]*candidate // by service and revision
}

func (b *balancer) candidatesOf(req *Request) []*candidate {
	revision := group{service: req.Service, revision: req.Revision}
	candidates, known := b.candidates[revision]
	if known {
		return candidates
	}
	candidates = b.ledger.candidates(req, b.targets)
	for _, c := range candidates {
		if b.used[c.target.Key] == nil {
			b.used[c.target.Key] = c.used
		}
		c.used = b.used[c.target.Key]
	}
	b.candidates[revision] = candidates
	return candidates
}

// improve moves an instance to the target that it would get now, if that is better than its own. Any target is
// better than one that violates a constraint. An instance on another target that takes no instances stays: it is
// replaced for that reason, or the target recovers.
func (b *balancer) improve(inst *Movable) (move Move, better bool) {
	claim, ok := b.ledger.claims[inst.ID]
	candidates := b.candidatesOf(&inst.Request)
	i := slices.IndexFunc(candidates, func(c *candidate) bool { return c.target.Key == claim.Key })
	if !ok {
		return Move{}, false
	}
	if i < 0 {
		return b.leaveViolation(inst, claim, candidates)
	}
	own := candidates[i]
	own.add(claim.Resources, -1)
	best := pickBest(candidates, inst.Resources)
	if best == nil || !best.isBetter(own, inst.Resources) {
		own.add(claim.Resources, 1)
		return Move{}, false
	}
	return b.move(inst.ID, claim, best), true
}

// leaveViolation moves an instance whose target violates one of its constraints, if another one has room.
func (b *balancer) leaveViolation(inst *Movable, claim Claim, candidates []*candidate) (move Move, moved bool) {
	i := slices.IndexFunc(b.targets, func(t Target) bool { return t.Key == claim.Key })
	best := pickBest(candidates, inst.Resources)
	if i < 0 || best == nil || b.targets[i].Violation(inst.Constraints) == "" {
		return Move{}, false
	}
	move = b.move(inst.ID, claim, best)
	clear(b.candidates) // they still count the instance at its old target
	clear(b.used)
	return move, true
}

func (b *balancer) move(id string, claim Claim, to *candidate) Move {
	move := Move{ID: id, From: claim.Key, To: to.target.Key}
	to.add(claim.Resources, 1)
	claim.Key = move.To
	b.ledger.Set(id, claim)
	return move
}

// isBetter reports whether moving an instance from o to c makes the distribution more even. Neither counts that
// instance. Each such move makes the fuller of the two less full, so an instance never moves back and forth.
func (c *candidate) isBetter(o *candidate, need core.Resources) bool {
	for i := range c.groups {
		if *c.groups[i] != *o.groups[i] {
			return *c.groups[i] < *o.groups[i]
		}
	}
	if more := c.freeShareAfter(need) - o.freeShareAfter(need); more > minGain || more < -minGain {
		return more > 0
	}
	return c.used.instances < o.used.instances
}
