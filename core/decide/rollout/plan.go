package rollout

import (
	"fmt"
	"reflect"
	"slices"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/sdk/kit/english"
)

// Plan decides the next step of a service. A rollout may enter several phases in one call.
func Plan(v View, now time.Time) Decision {
	if v.Paused != "" { // its stored instances may have ended long ago
		return Decision{Waiting: v.Paused, Waits: core.Waits{{Kind: core.WaitForOther, Text: v.Paused}}}
	}

	p := newPlanner(&v, now.UTC().Round(0))
	p.correctFutureDates()
	for p.runStep() {
	}
	p.storeReached()
	p.cancelTasks()
	p.expireWarm()
	roles := p.assignRoles()
	p.drainWarm(roles)
	p.cleanUpEnded(roles)
	p.reconcileInstances(roles)
	p.startPrepared(roles)
	p.destroyDrained()
	p.planRoutes(roles)
	p.watchHeldAddresses()
	p.reportHeldRequests()
	p.finishDelete()
	p.keepEvidence()
	p.watchReturn()
	return p.decide()
}

// planner is the state of one call of Plan.
type planner struct {
	v   *View
	now time.Time

	service core.Service  // with the changes of this Plan
	rollout *core.Rollout // with the changes of this Plan: the one that was in progress when it began, or nil

	groups  map[int]*group        // instances by revision
	listed  map[string]struct{}   // ids of instances that a stored route lists
	changed map[int]core.Instance // new values, by index in v.Instances

	backedOff      map[int]bool     // revisions for which this Plan has counted a failure
	countedRepeats bool             // this Plan has counted how instances of To ended
	exclusive      bool             // some instances of the service must not run at the same time
	reached        core.CommonPoint // the common point of the environment at which the rollout waits; 0: none
	budget         *budget          // how many instances a rolling step may still create; nil: no limit

	predecessors map[string]*core.Route // by the name of a desired route: the stored route that it replaces

	out     Decision
	entered []core.PhaseEntry // the phases that this Plan entered
}

func newPlanner(v *View, now time.Time) *planner {
	v.addLink()
	v.sortStatuses()
	p := &planner{
		v: v, now: now, service: v.Service,
		groups: map[int]*group{}, listed: map[string]struct{}{},
		changed: map[int]core.Instance{}, backedOff: map[int]bool{},
	}
	if r := v.currentRollout(); r != nil {
		c := *r
		c.Steps = compileSteps(v, r)
		p.rollout = &c
	}
	for i := range v.Routes {
		for _, pool := range v.Routes[i].Pools {
			for _, e := range pool.Endpoints {
				if !e.Early { // it has not served, and needs no drain
					p.listed[e.Instance] = struct{}{}
				}
			}
		}
	}
	p.exclusive = v.hasExclusive()
	p.classifyInstances()
	return p
}

// currentRollout returns the rollout that is still in progress after the steps of this Plan, or nil.
func (p *planner) currentRollout() *core.Rollout {
	if p.rollout == nil || p.rollout.Phase.Over() {
		return nil
	}
	return p.rollout
}

// wait adds to what the service waits for.
func (p *planner) wait(format string, args ...any) {
	p.addWait(core.Wait{Kind: core.WaitForOther, Text: fmt.Sprintf(format, args...)})
}

// addWait is wait for the kinds that clients tell apart.
func (p *planner) addWait(w core.Wait) {
	if !slices.Contains(p.out.Waits, w) {
		p.out.Waits = append(p.out.Waits, w)
	}
}

// wakeAt asks for another call of Plan at t.
func (p *planner) wakeAt(t time.Time) {
	if t.After(p.now) && (p.out.Wake.IsZero() || t.Before(p.out.Wake)) {
		p.out.Wake = t
	}
}

// finishDelete removes a deleted service when all its instances, routes and task runs are gone.
func (p *planner) finishDelete() {
	if !p.service.Deleting {
		return
	}
	for i := range p.v.Routes {
		if lag := p.routeLag(&p.v.Routes[i]); lag != "" {
			p.wait("%s", lag)
		}
	}
	if n := len(p.v.Instances); n > 0 {
		p.wait("%s still there%s", english.CountOf(n, "instance is", "instances are"), p.firstUnreachable())
	}
	if n := len(p.v.Runs); n > 0 {
		p.wait("%s still there", english.CountOf(n, "run of a task is", "runs of tasks are"))
	}
	p.out.RemoveService = len(p.v.Instances) == 0 && len(p.v.Routes) == 0 && len(p.v.Runs) == 0
}

// firstUnreachable names the first instance whose node does not answer, in brackets; empty if there is none.
func (p *planner) firstUnreachable() string {
	for i := range p.v.Instances {
		inst := &p.v.Instances[i]
		if n := p.v.node(&inst.Instance); n.State != NodeReady {
			return " (" + inst.ID + ": node " + inst.Node + " is " + n.StateText + ")"
		}
	}
	return ""
}

// decide returns what this Plan has changed.
func (p *planner) decide() Decision {
	if !reflect.DeepEqual(p.service, p.v.Service) {
		p.out.Service = &p.service
	}
	if p.rollout != nil && !reflect.DeepEqual(p.rollout, p.v.Rollout) {
		p.out.Rollout = p.rollout
	}
	for i := range p.v.Instances {
		if inst, ok := p.changed[i]; ok {
			p.out.Instances = append(p.out.Instances, inst)
		}
	}
	p.setVerb()
	p.out.Waiting = p.out.Waits.Text()
	return p.out
}
