package rollout

import (
	"cmp"
	"slices"
	"sort"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/decide/place"
)

// View is the planner's input: the objects of one service in one snapshot of the store.
type View struct {
	Seq       uint64 // sequence number of the snapshot
	Service   core.Service
	Rollout   *core.Rollout      // the service's newest rollout; nil if it has none
	Specs     map[int]*core.Spec // by revision; at least those that Service, Rollout and Instances name
	Instances []Instance         // sorted by id
	Routes    []Route            // sorted by name
	Targets   []Target           // the traffic targets of all nodes
	Computes  []place.Target     // the compute targets of all nodes
	Checks    []core.Check       // results of the smoke checks of Rollout
	Verdict   *core.Verdict      // of the analysis of Rollout; nil: none yet
	Nodes     map[string]Node    // by name; a node that is missing here is ready
	Shared    map[Compute]bool   // the compute targets of cluster scope
	Scaling   *core.Scaling      // nil if the service does not scale automatically
	Schedules Schedules          // of Scaling; nil: none
	Runs      []core.TaskRun     // runs of the service's tasks, sorted by id
	Data      Data
	Counting  Counting
	// Link is the link to the service, with its callers; nil: no other service calls it.
	Link *core.Link
	// PreviewHost is the host name at which the environment shows new revisions; empty: none.
	PreviewHost string
	// Handover is nil while the cluster cannot pass an address from one route to another.
	Handover *Handover
	// Pins are the revisions that other services of the environment call, with these.
	Pins map[int]*core.Link
	// Awaits says which services must serve before the first instances of this one start, also after a restore.
	Awaits []string
	// Turn is that of Rollout in the release of several services.
	Turn Turn
	// Pool is the zero value unless the service is a pool of machines.
	Pool Pool
	// Ensemble is nil unless the service is a member of one.
	Ensemble *Ensemble
	// Shutdown is the zero value unless a machine shuts down, or Rollout is suspended.
	Shutdown Shutdown
	// OthersStarting: another service is still starting. This one may depend on it.
	OthersStarting bool
	// Forbids says why policies forbid the revision that Rollout leads to; empty: they do not. nil: they do not apply.
	Forbids func(now time.Time) string
	// FromBlocked: a patch has blocked the artifact of the revision that Rollout leaves.
	FromBlocked bool
	// LacksRoom reports whether a revision has room only instead of the active one. Only a rollback needs it.
	LacksRoom func(revision, count int) bool
	// RestoresData: the rollback also restores the volumes. Only a rollback needs it.
	RestoresData bool
	// DeferDrift: enough other services replace drifted instances now. This one must wait for its turn.
	DeferDrift bool
	// Paused says which target of the service's instances is paused since a restore; empty: none.
	Paused string
	// Floor is set after a restore. A route with a generation up to Floor was written before the restore, and a data
	// plane may have a newer one. New generations are greater than Floor + Seq: see state.RouteClock.
	Floor uint64
	// KeepRoutesUntil is set after a restore. Until then, routes from before the restore are not written again while the
	// active revision has too few healthy instances: the data planes may send to instances that the restored state lacks.
	// New instances wait for Awaits until then, too.
	KeepRoutesUntil time.Time
}

// Instance is an instance with the status that its agent reported; the zero Status if it reported none.
type Instance struct {
	core.Instance
	Status core.InstanceStatus
}

// Route is a route with the statuses that the traffic targets reported.
type Route struct {
	core.Route
	Statuses []core.RouteStatus
}

// Target is a traffic target of a node.
type Target struct {
	Node, Driver, Name string
	Healthy            bool
	Reason             string // why it is not healthy
	// GiveUp is set if the target is not healthy, but may still forward by its last routes. It is the command with
	// which an operator denies that.
	GiveUp  string
	GivenUp bool // nothing waits for it
	Shared  bool // of cluster scope
	// CountsNothing: its data plane does not count requests.
	CountsNothing bool
}

// Node is the state of a node. The zero Node is ready.
type Node struct {
	State     NodeState
	StateText string // the state with its time: "unreachable since 14:03:07 UTC"
	// DrainReason says why the node's instances must move to other nodes: "node n2 is drained"; empty: they stay.
	DrainReason string
	Stops       bool // its machine shuts down, or has shut down
	Vanished    bool // it is unreachable, and its machine does not answer either
	Off         bool // its machine has shut down in order, so its data planes send no requests
}

// NodeState says whether a node answers. Greater values are worse.
type NodeState int

// The states of a node.
const (
	// NodeReady: the node's agent answers.
	NodeReady NodeState = iota
	// NodeUnreachable: the agent has not answered for some seconds. The node's instances may still serve.
	NodeUnreachable
	// NodeDown: the agent has not answered for so long that the node's instances are replaced on other nodes.
	NodeDown
	// NodeRemoved: the node was removed from the cluster. Its agent will never report again.
	NodeRemoved
)

// Compute identifies a compute target on any node.
type Compute struct{ Driver, Target string }

// With returns the view after an operator's change.
func (v *View) With(c Change) View {
	w := *v
	w.Service = c.Service
	if c.Begun != nil {
		w.Rollout, w.Checks, w.Verdict, w.Forbids = c.Begun, nil, nil, nil
		if s := w.Data.Snapshot; s != nil && s.Rollout != c.Begun.ID() {
			w.Data.Snapshot = nil
		}
		if s := w.Data.Restore; s != nil && s.Rollout != c.Begun.ID() {
			w.Data.Restore = nil
		}
	} else if c.Ended != nil {
		w.Rollout = c.Ended
	}
	return w
}

// currentRollout returns the rollout in progress, or nil.
func (v *View) currentRollout() *core.Rollout {
	if v.Rollout == nil || v.Rollout.Phase.Over() {
		return nil
	}
	return v.Rollout
}

// spec returns the spec of a revision, or an empty one if the view does not have it.
func (v *View) spec(revision int) *core.Spec {
	if s := v.Specs[revision]; s != nil {
		return s
	}
	return &core.Spec{}
}

// routeSpec returns a route as a revision declares it, or nil.
func (v *View) routeSpec(revision int, route string) *core.RouteSpec {
	routes := v.spec(revision).Routes
	i := slices.IndexFunc(routes, func(r core.RouteSpec) bool { return r.Name == route })
	if i < 0 {
		return nil
	}
	return &routes[i]
}

// targetsOf returns the traffic targets that carry a route.
func (v *View) targetsOf(spec *core.RouteSpec) []*Target {
	var out []*Target
	for i := range v.Targets {
		if t := &v.Targets[i]; spec.IsCarriedBy(t.Driver, t.Name) {
			out = append(out, t)
		}
	}
	return out
}

// status returns what a target reported of the route, or nil. It needs sortStatuses.
func (r *Route) status(t *Target) *core.RouteStatus {
	i := sort.Search(len(r.Statuses), func(i int) bool {
		s := &r.Statuses[i]
		return s.Node > t.Node || s.Node == t.Node && s.Target >= t.Name
	})
	if i == len(r.Statuses) || r.Statuses[i].Node != t.Node || r.Statuses[i].Target != t.Name {
		return nil
	}
	return &r.Statuses[i]
}

// isStuckAt reports whether a target that cannot be controlled may still serve the route. What a shared target has
// applied is unknown after its lease has moved.
func (r *Route) isStuckAt(t *Target) bool {
	if t.GiveUp == "" {
		return false
	}
	s := r.status(t)
	if s == nil || s.Generation == 0 {
		return t.Shared
	}
	return !s.Removed
}

// describeStuck says why a route waits for a target that cannot be controlled.
func (r *Route) describeStuck(t *Target) string {
	at := t.Node + "/" + t.Name
	if t.Shared {
		at = t.Driver + "/" + t.Name
	}
	return "route " + r.Name + " cannot be changed at " + at + ", which may still forward requests (" + t.Reason +
		"); if it does not: " + t.GiveUp
}

// sortStatuses sorts the statuses of each route by node and target. The caller's routes stay as they are.
func (v *View) sortStatuses() {
	compare := func(a, b core.RouteStatus) int {
		return cmp.Or(cmp.Compare(a.Node, b.Node), cmp.Compare(a.Target, b.Target))
	}
	v.Routes = slices.Clone(v.Routes)
	for i := range v.Routes {
		if r := &v.Routes[i]; !slices.IsSortedFunc(r.Statuses, compare) {
			r.Statuses = slices.SortedFunc(slices.Values(r.Statuses), compare)
		}
	}
}

// node returns the state of the node on which an instance depends. An instance at a target of cluster scope depends on
// none: its Node is only the one whose agent manages it.
func (v *View) node(inst *core.Instance) Node {
	if len(v.Nodes) == 0 || v.Shared[Compute{inst.Driver, inst.Target}] {
		return Node{}
	}
	return v.Nodes[inst.Node]
}

// isNodeRemoved reports whether an instance's node was removed from the cluster, so that no agent will report it again.
func (v *View) isNodeRemoved(inst *Instance) bool { return v.node(&inst.Instance).State == NodeRemoved }

// canScaleToZero reports whether automatic scaling may leave the service without an instance.
func (v *View) canScaleToZero() bool { return v.Scaling != nil && v.Scaling.Spec.CanBeEmpty() }
