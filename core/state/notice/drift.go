package notice

import (
	"slices"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/state"
)

// serviceDrift has the instances of a service whose drift one record reports.
type serviceDrift struct {
	service string
	op      *core.Op // about the first of them
	causes  core.DriftCauses
}

// collectDrift keeps an instance for describeDrifts if its drift is new, or has a new cause.
func (w *writer) collectDrift(now, before *core.InstanceStatus) {
	if now.Drift == nil || now.Phase.Over() ||
		before != nil && before.Drift != nil && before.Drift.Message == now.Drift.Message {
		return
	}
	i := slices.IndexFunc(w.drifts, func(d serviceDrift) bool { return d.service == now.Service })
	if i < 0 {
		i = len(w.drifts)
		w.drifts = append(w.drifts, serviceDrift{service: now.Service, op: w.op})
	}
	w.drifts[i].causes.Add(now)
}

// describeDrifts adds one notice for each cause, however many instances it concerns.
func (w *writer) describeDrifts() {
	for _, d := range w.drifts {
		w.op = d.op
		for i := range d.causes {
			cause := &d.causes[i]
			w.add(core.TopicInstance, warning, core.Notice{Service: d.service, Node: cause.Nodes[0]}, "%s on %s: %s",
				d.service, cause.Nodes[0], cause.Sentence(w.meta.When()))
		}
	}
}

// describeRoute describes that a route in a data plane was changed from outside instar.
func (w *writer) describeRoute() {
	now, ok := newObject(w, state.RouteStatuses)
	if before := oldObject[core.RouteStatus](w); !ok || now.Drift == nil ||
		before != nil && before.Drift != nil && before.Drift.Since.Equal(now.Drift.Since) {
		return
	}
	w.add(core.TopicNode, warning, core.Notice{Node: now.Node},
		"route %s of %s on %s was changed from outside and is restored: %s",
		now.Route, now.Driver, now.Node, now.Drift.Message)
}
