package server

import (
	"context"
	"net/http"
	"sync"
	"time"

	"github.com/danielgtaylor/huma/v2"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/state"
)

// Rebalancer moves instances to nodes with more free capacity. No services: all.
type Rebalancer interface {
	PlanRebalance(services []string) (core.Rebalance, error)
	CanRebalance() bool
	Rebalance(ctx context.Context, meta core.Meta, services []string) (core.Applied, error)
}

type rebalanceInput struct {
	WriteInput
	Body struct {
		Services []string `json:"services,omitempty" maxItems:"10000" doc:"Only these services; empty: all"`
	}
}

func (s *server) registerRebalance(api huma.API) {
	huma.Register(api, op(http.MethodGet, "/v1/rebalance", "plan-rebalance", "Moves that a rebalance would make"),
		func(ctx context.Context, in *struct {
			Service []string `query:"service,explode" maxItems:"10000" doc:"Only these services; empty: all"`
		},
		) (*output[core.Rebalance], error) {
			if caller := readerOf(ctx); caller.LimitReads && !caller.readsAll(in.Service) {
				err := core.Errorf(core.CodeDenied, "%s may plan a rebalance only of %s", caller.Principal, servicesOf(caller.Caller))
				return nil, s.problem(ctx, err.WithHint("name services of your token: instar service rebalance NAME…"))
			}
			plan, err := s.Operations.PlanRebalance(in.Service)
			if err != nil {
				return nil, s.problem(ctx, err)
			}
			return &output[core.Rebalance]{Body: plan}, nil
		})
	huma.Register(api, op(http.MethodPost, "/v1/rebalance", "rebalance", "Move instances to nodes with more free capacity, a few at a time"),
		func(ctx context.Context, in *rebalanceInput) (*applied, error) {
			a, err := s.Operations.Rebalance(ctx, s.meta(ctx, in.WriteInput, "service.rebalance"), in.Body.Services)
			return s.applied(ctx, a, err)
		})
}

// imbalanceRisk reports that one node has far more instances than another, if a rebalance would move some.
func (s *server) imbalanceRisk(v *state.View) []core.Risk {
	on := map[string]int{}
	for name, node := range state.Nodes.All(v) {
		status, _ := state.NodeStatuses.Get(v, name)
		member, joined := state.Members.Get(v, name)
		open := (status.State == "" || status.State == core.NodeReady) && (!joined || member.State == core.MemberActive && member.Drain == nil)
		for i := range node.Targets {
			if t := &node.Targets[i]; open && t.Kind == core.DriverCompute && t.Scope != core.ScopeCluster && t.Healthy {
				on[name] = 0
			}
		}
	}
	for _, inst := range state.Instances.All(v) {
		if _, open := on[inst.Node]; open && inst.Run == "" {
			on[inst.Node]++
		}
	}
	fullest, emptiest := "", ""
	for name, n := range on {
		if fullest == "" || n > on[fullest] || n == on[fullest] && name < fullest {
			fullest = name
		}
		if emptiest == "" || n < on[emptiest] || n == on[emptiest] && name < emptiest {
			emptiest = name
		}
	}
	if on[fullest] < 2*on[emptiest]+2 {
		return nil
	}
	if !s.movable.helps(s.Operations) {
		return nil
	}
	return []core.Risk{risk(core.SeverityNotice, "instar service rebalance lists the moves, and makes them",
		"instances are spread unevenly: %s has %d, %s has %d", fullest, on[fullest], emptiest, on[emptiest])}
}

// movable caches whether a rebalance would move instances. If it would not, finding that out takes long, and every status needs it. So it is
// asked again only after a hundred times as long as it took.
type movable struct {
	mu    sync.Mutex
	until time.Time
	yes   bool
}

func (m *movable) helps(by Rebalancer) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	if began := time.Now(); began.After(m.until) {
		m.yes = by.CanRebalance()
		m.until = time.Now().Add(100 * time.Since(began))
	}
	return m.yes
}
