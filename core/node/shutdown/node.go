package shutdown

import (
	"context"
	"errors"
	"maps"
	"reflect"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/platform/datadir"
	"github.com/instarhq/instar/core/platform/driverhost"
	"github.com/instarhq/instar/core/platform/pulse"
	"github.com/instarhq/instar/core/platform/systemd"
	"github.com/instarhq/instar/core/state"
)

const (
	// lookEvery is how often the daemon looks for a request.
	lookEvery = 500 * time.Millisecond
	// returnAfter is the time after a shutdown at which a machine that still runs takes instances again.
	returnAfter = 5 * time.Minute
)

// ErrStillRunning ends Node.Run. The daemon must then start again.
var ErrStillRunning = errors.New("the machine still runs " + returnAfter.String() + " after `instard shutdown`")

// Agent is the agent of this node; core/node/agent implements it.
type Agent interface {
	Announce(core.Shutdown)
	Halt()
	Withdraw(id string)
	Stop(ctx context.Context, id string) (stopped bool)
}

// Config configures a Node. All fields are required.
type Config struct {
	Node     string
	Dir      *datadir.Dir
	Host     *driverhost.Host
	State    *state.State
	Agent    func() Agent      // nil until the agent runs
	Heard    func() time.Time  // when the leader last accepted a heartbeat
	HandOver func(node string) // transfers the leadership, if this node has it
	Logger   hclog.Logger
}

// Node is the daemon's part of a shutdown, and of the return from it.
type Node struct {
	cfg      Config
	files    files
	stopped  map[string]bool
	booted   bool
	served   time.Time // Began of the newest request that needs no more work
	order    order     // as it is in the file
	stopping atomic.Bool

	reporting sync.Mutex
}

// NewNode reads what the last shutdown has left. The state must be ready, and the agent must not run yet.
func NewNode(cfg Config) *Node {
	n := &Node{cfg: cfg, files: filesOf(cfg.Dir.Path()), stopped: map[string]bool{}}
	n.warn(n.files.createLock())
	n.order, _ = read[order](n.files, orderFile)
	boot := systemd.BootID("/")
	if before, known := read[string](n.files, bootFile); before != boot {
		n.booted = known
		n.warn(write(n.files, bootFile, boot))
	}
	ids, _ := read[[]string](n.files, stoppedFile)
	for _, id := range ids {
		n.stopped[id] = true
	}
	req, asked := read[request](n.files, requestFile)
	if !asked || req.Boot == boot && n.files.hasCommand() { // Run continues that shutdown
		return n
	}
	last, _ := read[progress](n.files, progressFile)
	if req.Boot != boot || last.Began.Equal(req.Began) && last.Halted {
		n.booted, n.stopped = true, stoppedBy(cfg.State.View(), cfg.Node, req.Deadline, n.stopped)
		n.warn(write(n.files, stoppedFile, slices.Sorted(maps.Keys(n.stopped))))
	}
	n.served = req.Began
	n.warn(n.files.remove(requestFile))
	n.warn(n.files.moveAllToDisk())
	return n
}

// stoppedBy returns the instances that a shutdown with a deadline has stopped, and those of an earlier one that are
// still stored. Tasks are not among them: the driver may know their result.
func stoppedBy(r state.Reader, node string, deadline time.Time, earlier map[string]bool) map[string]bool {
	ids := map[string]bool{}
	for _, inst := range ownInstances(r, node) {
		if earlier[inst.ID] || inst.Run == "" && inst.Created.Before(deadline) {
			ids[inst.ID] = true
		}
	}
	return ids
}

// Stopped returns the ids of the instances that the last shutdown has stopped.
func (n *Node) Stopped() map[string]bool { return n.stopped }

// HasBooted reports whether this is the first start of the daemon after a shutdown or a power cut.
func (n *Node) HasBooted() bool { return n.booted }

// IsStopping reports whether the machine shuts down.
func (n *Node) IsStopping() bool { return n.stopping.Load() }

// ReportStopped writes which instances the last shutdown has stopped, if the store does not have that yet. The agent
// does the same, but a leader on this node must know it before its first decision.
func (n *Node) ReportStopped(ctx context.Context) {
	if len(n.stopped) == 0 {
		return
	}
	n.reporting.Lock()
	defer n.reporting.Unlock()
	meta := core.Meta{Principal: "agent:" + n.cfg.Node, Verb: string(core.VerbAgentReport), Origin: n.cfg.Node}
	_, err := n.cfg.State.Update(ctx, meta, func(tx *state.Tx) error {
		for _, inst := range ownInstances(tx, n.cfg.Node) {
			status, _ := state.InstanceStatuses.Get(tx, inst.ID)
			if !n.stopped[inst.ID] || status.Shutdown {
				continue
			}
			status.Format, status.ID, status.Service, status.Node = core.Format, inst.ID, inst.Service, inst.Node
			status.Phase, status.Shutdown = max(status.Phase, core.InstancePlaced), true
			status.Healthy, status.HealthySince = false, time.Time{}
			state.InstanceStatuses.Put(tx, inst.ID, status)
		}
		return nil
	})
	if err != nil && ctx.Err() == nil {
		n.cfg.Logger.Warn("cannot report the instances that the last shutdown has stopped", "error", err)
	}
}

// Run performs each requested shutdown until ctx ends, and keeps the file with the order of services current.
func (n *Node) Run(ctx context.Context) error {
	watch := n.cfg.State.Watch(core.KindService, core.KindInstance)
	defer watch.Stop()
	revisions := n.cfg.State.Watch(core.KindRevision)
	defer revisions.Stop()
	tick := pulse.NewTicker(lookEvery)
	defer tick.Stop()
	var overdue <-chan time.Time
	n.saveOrder()
	defer n.saveOrder() // with the changes since the last tick
	for {
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-overdue:
			return ErrStillRunning
		case <-revisions.Changed(): // new calls are written at once: the daemon may hang before the next tick
			revisions.Take()
			n.saveOrder()
		case <-tick.C:
		}
		if len(watch.Take()) > 0 {
			n.saveOrder()
		}
		req, asked := read[request](n.files, requestFile)
		if agent := n.cfg.Agent(); asked && !req.Began.Equal(n.served) && agent != nil {
			n.served = req.Began
			n.perform(ctx, agent, &req)
			overdue = time.After(returnAfter)
		}
	}
}

// saveOrder writes the order of services if it has changed.
func (n *Node) saveOrder() {
	view := n.cfg.State.View()
	next := order{Calls: state.CallsOf(view), Graces: map[string]core.Duration{}}
	service, number := "", 0
	for _, inst := range state.Instances.By(view, state.ByNode, n.cfg.Node) {
		if inst.Service == service && inst.Revision == number {
			continue
		}
		service, number = inst.Service, inst.Revision
		id := core.RevisionID(service, number)
		if revision, ok := state.Revisions.Get(view, id); ok {
			next.Graces[id] = revision.Spec.Grace
			next.Calls.Add(inst.Service, &revision.Spec)
		}
	}
	if !reflect.DeepEqual(next, n.order) {
		n.order = next
		n.warn(write(n.files, orderFile, next))
	}
}

func (n *Node) warn(err error) {
	if err != nil {
		n.cfg.Logger.Warn("cannot write a file that the shutdown of this machine needs", "error", err)
	}
}
