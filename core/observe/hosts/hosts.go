// Package hosts collects what only each node can see, and what changes too often for the log: the usage of its machine,
// its certificate files, and the failed requests of its proxies. A node measures only when it is asked.
package hosts

import (
	"context"
	"encoding/json"
	"io"
	"net/http"
	"sync"
	"time"

	"golang.org/x/sync/singleflight"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/decide/measure"
	"github.com/instarhq/instar/core/node/startable"
	"github.com/instarhq/instar/core/platform/mesh"
	"github.com/instarhq/instar/core/state"
)

const (
	reportPath     = "/hosts/report"
	maxReportBytes = 4 << 20
	timeout        = time.Second     // a user waits
	maxAge         = 2 * time.Second // of a report that is used again
)

// Report is the answer of one node.
type Report struct {
	Usage core.MachineUsage `json:"usage"`
	// Expiries says, by route, when its certificate file on this node expires.
	Expiries map[string]time.Time `json:"expiries,omitempty"`
	// Store is the damage that the node knows of in its store.
	Store core.StoreDamage `json:"store,omitzero"`
	// TokenUses says, by the id of a token that expires, on which day this node last accepted it.
	TokenUses map[string]time.Time `json:"token_uses,omitempty"`
	// Requests are those that this node has sent during RequestWindow, by service.
	Requests map[string]Requests `json:"requests,omitempty"`
	// Uncopied says why this node has no copy of artifacts that it must keep.
	Uncopied map[core.Digest]string `json:"uncopied,omitempty"`
	// Unmeasured says, by service, why a usage by which it scales is unknown.
	Unmeasured map[string]string `json:"unmeasured,omitempty"`
	// Stranded has the revisions that run on this node, and that its settings do not let start again.
	Stranded []startable.Refusal `json:"stranded,omitempty"`
}

// Requests counts requests.
type Requests struct {
	Total  float64 `json:"total"`
	Failed float64 `json:"failed"`
}

// Config has what a Reporter reads.
type Config struct {
	Node    string
	State   *state.State
	Mesh    *mesh.Mesh // nil: the node is standalone
	History *measure.History
	Dirs    []string // whose file systems are measured
	// DriverDirs returns further such directories. It may be nil.
	DriverDirs func() []string
	// Store returns that field of the Report. It may be nil.
	Store func() core.StoreDamage
	// Uncopied returns that field of the Report. It may be nil.
	Uncopied func() map[core.Digest]string
	// TokenUses returns that field of the Report. It may be nil.
	TokenUses func() map[string]time.Time
	// Unmeasured returns that field of the Report. It may be nil.
	Unmeasured func() map[string]string
	// Stranded returns that field of the Report. It may be nil.
	Stranded func() []startable.Refusal
}

// Reporter makes the report of this node, and asks for those of the others.
type Reporter struct {
	cfg Config
	// flight guards the fields below. A file system that hangs blocks one goroutine, however many ask.
	flight singleflight.Group
	latest *Report
	at     time.Time
	cpu    cpuTimes
}

// New returns a Reporter that answers other nodes.
func New(cfg Config) *Reporter {
	r := &Reporter{cfg: cfg}
	if cfg.Mesh != nil {
		cfg.Mesh.HandleFunc("GET "+reportPath, func(w http.ResponseWriter, req *http.Request) {
			_ = json.NewEncoder(w).Encode(r.own(req.Context())) // fails only if the other node has disconnected
		})
	}
	return r
}

// All returns the reports of the nodes that answer in time, sorted by node.
func (r *Reporter) All(ctx context.Context) (out []Report) {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	view := r.cfg.State.View()
	var nodes []string
	for name := range state.Nodes.All(view) {
		if state.WhyUnavailable(view, name, core.NodeUnreachable) == "" {
			nodes = append(nodes, name)
		}
	}
	answers := make([]*Report, len(nodes))
	var group sync.WaitGroup
	for i, node := range nodes {
		group.Go(func() { answers[i] = r.ask(ctx, node) })
	}
	group.Wait()
	for _, answer := range answers {
		if answer != nil {
			out = append(out, *answer)
		}
	}
	return out
}

// ask returns the report of a node; nil if it does not answer, or has an older version.
func (r *Reporter) ask(ctx context.Context, node string) (report *Report) {
	if node == r.cfg.Node {
		return r.own(ctx)
	}
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, mesh.URL(node, reportPath), http.NoBody)
	if err != nil || r.cfg.Mesh == nil {
		return nil
	}
	resp, err := r.cfg.Mesh.Client().Do(req)
	if err != nil {
		return nil
	}
	defer func() { _ = resp.Body.Close() }() // only read
	if resp.StatusCode != http.StatusOK ||
		json.NewDecoder(io.LimitReader(resp.Body, maxReportBytes)).Decode(&report) != nil {
		return nil
	}
	return report
}

// own returns the report of this node; nil if ctx ends first.
func (r *Reporter) own(ctx context.Context) *Report {
	done := r.flight.DoChan("", func() (any, error) {
		if time.Since(r.at) > maxAge {
			view := r.cfg.State.View()
			r.latest = &Report{Usage: r.usage(view), Expiries: r.expiries(view), Requests: r.requests()}
			if r.cfg.Uncopied != nil {
				r.latest.Uncopied = r.cfg.Uncopied()
			}
			if r.cfg.TokenUses != nil {
				r.latest.TokenUses = r.cfg.TokenUses()
			}
			if r.cfg.Unmeasured != nil {
				r.latest.Unmeasured = r.cfg.Unmeasured()
			}
			if r.cfg.Stranded != nil {
				r.latest.Stranded = r.cfg.Stranded()
			}
			r.at = time.Now()
		}
		report := *r.latest
		if r.cfg.Store != nil { // never an earlier one, because the status is checked right after a repair
			report.Store = r.cfg.Store()
		}
		return &report, nil
	})
	select {
	case result := <-done:
		report, _ := result.Val.(*Report)
		return report
	case <-ctx.Done():
		return nil
	}
}
