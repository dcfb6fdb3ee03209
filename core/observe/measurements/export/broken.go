package export

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"sync"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/state"
	"github.com/instarhq/instar/sdk/kit/english"
)

// tolerated is the number of consecutive failures of a metrics page before operators are told.
const tolerated = 2

// Broken describes the instances of a service whose metrics cannot be read.
type Broken struct {
	Service   string `json:"service"`
	Instances int    `json:"instances"`
	Reason    string `json:"reason"` // of one of the instances
}

// note records which metrics pages have failed.
func (e *Exporter) note(all []*page) {
	e.mu.Lock()
	defer e.mu.Unlock()
	before := e.broken
	e.broken = map[string]*page{}
	for _, p := range all {
		if p.reason == "" {
			continue
		}
		p.failures = 1
		if old := before[p.instance.ID]; old != nil {
			p.failures += old.failures
		}
		e.broken[p.instance.ID] = p
		if p.failures == tolerated {
			e.cfg.Logger.Warn("cannot read the metrics of an instance, trying on", "instance", p.instance.ID, "error", p.reason)
		}
	}
}

// ownBroken returns the instances of this node, by service.
func (e *Exporter) ownBroken() []Broken {
	e.mu.Lock()
	defer e.mu.Unlock()
	byService := map[string]*Broken{}
	for _, id := range slices.Sorted(maps.Keys(e.broken)) {
		p := e.broken[id]
		if p.failures < tolerated {
			continue
		}
		b := byService[p.instance.Service]
		if b == nil {
			b = &Broken{Service: p.instance.Service, Reason: p.reason}
			byService[b.Service] = b
		}
		b.Instances++
	}
	out := []Broken{}
	for _, service := range slices.Sorted(maps.Keys(byService)) {
		out = append(out, *byService[service])
	}
	return out
}

// Risks returns a sentence for each service whose metrics are incomplete, for instances on any node.
func (e *Exporter) Risks(ctx context.Context) []core.Risk {
	ctx, cancel := context.WithTimeout(ctx, brokenTime)
	defer cancel()
	all := e.ownBroken()
	var mu sync.Mutex
	var group sync.WaitGroup
	for _, node := range e.scrapers() {
		group.Go(func() {
			answer, err := e.ask(ctx, "GET", node, brokenPath, nil)
			var theirs []Broken
			if err != nil || json.Unmarshal(answer, &theirs) != nil {
				return // another risk reports unreachable nodes
			}
			mu.Lock()
			defer mu.Unlock()
			all = append(all, theirs...)
		})
	}
	group.Wait()
	sums := map[string]Broken{}
	for _, b := range all {
		sum := sums[b.Service]
		b.Instances += sum.Instances
		if sum.Reason != "" {
			b.Reason = min(b.Reason, sum.Reason) // the same reason, in whatever order the nodes answer
		}
		sums[b.Service] = b
	}
	var out []core.Risk
	for _, service := range slices.Sorted(maps.Keys(sums)) {
		b := sums[service]
		instances := english.Count(b.Instances, "instance")
		out = append(out, core.Risk{
			Code:     core.ProblemMetricsUnread,
			Severity: core.SeverityWarning,
			Service:  service,
			Message:  fmt.Sprintf("service %s: the metrics of %s cannot be read: %s", service, instances, b.Reason),
			Hint:     "the service's metrics block names a port and a path that answer in Prometheus' text format",
		})
	}
	return out
}

// scrapers returns the other reachable nodes that run instances with metrics of their own.
func (e *Exporter) scrapers() []string {
	if e.cfg.Mesh == nil {
		return nil
	}
	view := e.cfg.State.View()
	nodes := map[string]bool{}
	for name, service := range state.Services.All(view) {
		for _, number := range []int{service.Revision, service.Active} {
			revision, _ := state.Revisions.Get(view, core.RevisionID(name, number))
			if revision.Spec.Metrics == nil {
				continue
			}
			for _, inst := range state.Instances.By(view, state.ByService, name) {
				nodes[inst.Node] = true
			}
		}
	}
	delete(nodes, e.cfg.Node)
	return slices.DeleteFunc(slices.Collect(maps.Keys(nodes)), func(node string) bool {
		status, ok := state.NodeStatuses.Get(view, node)
		return ok && status.State != core.NodeReady
	})
}
