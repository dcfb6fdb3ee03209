package export

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/decide/measure"
	"github.com/instarhq/instar/core/platform/mesh"
	"github.com/instarhq/instar/core/state"
	"github.com/instarhq/instar/sdk"
)

const (
	// every is the interval at which instances are scraped and samples are stored.
	every = 15 * time.Second
	// keepers is the number of nodes that store everything.
	keepers = 2
)

// Drivers provides the drivers of a node; driverhost.Host implements it.
type Drivers interface {
	Targets() []core.Target
	Metrics(driver, target string) (sdk.Metrics, error)
}

// Config configures an Exporter.
type Config struct {
	Node    string
	State   *state.State
	Drivers Drivers
	Mesh    *mesh.Mesh // nil: no other nodes
	// Load returns the measurements of the whole cluster.
	Load   func(ctx context.Context, services []string, from, to time.Time) (measure.Load, error)
	Logger hclog.Logger
}

// Exporter exports the metrics of one node.
type Exporter struct {
	cfg    Config
	stored *stored
	pages  map[string][]sdk.Series // the last series of each instance's page; used only by scrape

	mu     sync.Mutex
	broken map[string]*page // by instance
}

// New returns an Exporter. From then on it also answers other nodes. Call its Run once.
func New(cfg Config) *Exporter {
	e := &Exporter{cfg: cfg, stored: &stored{}, pages: map[string][]sdk.Series{}, broken: map[string]*page{}}
	if cfg.Mesh != nil {
		cfg.Mesh.HandleFunc("POST "+samplesPath, e.receive)
		cfg.Mesh.HandleFunc("GET "+brokenPath, e.answerBroken)
	}
	return e
}

// Run exports until ctx ends. It does nothing while no node stores samples.
func (e *Exporter) Run(ctx context.Context) error {
	if err := e.cfg.State.Ready(ctx); err != nil {
		return err
	}
	tick := time.NewTicker(every)
	defer tick.Stop()
	for {
		view := e.cfg.State.View()
		to := Keepers(view)
		var group sync.WaitGroup
		group.Go(func() { e.scrape(ctx, view, to) })
		if slices.Contains(to, e.cfg.Node) {
			group.Go(func() { e.store(ctx, view, time.Now()) })
		}
		group.Wait()
		select {
		case <-tick.C:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

// Keepers returns the nodes that store all samples: the first ones, by name, of the reachable nodes with a healthy
// metrics target that stores samples. All nodes compute the same result.
func Keepers(view *state.View) []string {
	var out, witnesses []string
	for name, node := range state.Nodes.All(view) {
		if status, ok := state.NodeStatuses.Get(view, name); ok && status.State != core.NodeReady {
			continue
		}
		if m, ok := state.Members.Get(view, name); ok && m.State == core.MemberRemoved {
			continue
		}
		switch {
		case !slices.ContainsFunc(node.Targets, func(t core.Target) bool { return t.Healthy && stores(view, name, &t) }):
		case state.IsMachine(view, name): // its samples would end with it
		case state.IsWitness(view, name):
			witnesses = append(witnesses, name)
		default:
			out = append(out, name)
		}
		if len(out) == keepers {
			break
		}
	}
	if len(out) == 0 { // a witness is small, so it stores only what would be lost otherwise
		return witnesses[:min(len(witnesses), keepers)]
	}
	return out
}

// stores reports whether a target of the node stores samples.
func stores(view *state.View, node string, t *core.Target) bool {
	if t.Kind != core.DriverMetrics {
		return false
	}
	// The samples of a trial restore would mix with those of the original cluster, which may scale by them.
	lease, _ := state.Leases.Get(view, t.ID())
	if lease.Paused || t.Scope == core.ScopeCluster && state.IsFrozen(view) {
		return false
	}

	driver, ok := state.Drivers.Get(view, core.DriverID(node, t.Kind, t.Driver))
	return ok && slices.Contains(driver.Capabilities, string(sdk.CapWrite))
}

// writers returns this node's targets that store samples.
func (e *Exporter) writers() []sdk.MetricsWriter {
	view := e.cfg.State.View()
	var out []sdk.MetricsWriter
	for _, t := range e.cfg.Drivers.Targets() {
		if !t.Healthy || !stores(view, e.cfg.Node, &t) {
			continue
		}
		driver, err := e.cfg.Drivers.Metrics(t.Driver, t.Name)
		if writer, ok := driver.(sdk.MetricsWriter); err == nil && ok {
			out = append(out, writer)
		}
	}
	return out
}

// batch is the maximum number of series in a call of a driver.
const batch = 2000

// write passes series to this node's drivers. If one fails, the others still get them.
func (e *Exporter) write(ctx context.Context, series []sdk.Series) error {
	var failure error
	for _, writer := range e.writers() {
		for some := range slices.Chunk(series, batch) {
			if err := writer.Write(ctx, some); err != nil {
				failure = err
				if sdk.CodeOf(err) != sdk.CodeInvalidConfig { // the error concerns only this batch
					break
				}
			}
		}
	}
	if failure != nil && ctx.Err() == nil {
		e.cfg.Logger.Warn("a metrics driver has not stored samples", "error", failure)
	}
	return failure
}
