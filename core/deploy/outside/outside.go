// Package outside asks the nodes what services take over: data that instar does not manage, and host names.
package outside

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"sync"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/decide/place"
	"github.com/instarhq/instar/core/deploy/planning"
	"github.com/instarhq/instar/core/platform/volumedir"
	"github.com/instarhq/instar/core/state"
)

// Finder asks a node about data outside of instar.
type Finder interface {
	FindData(ctx context.Context, node string, q volumedir.Query) (volumedir.Outside, error)
}

// Nodes are those of a cluster.
type Nodes struct {
	Reader state.Reader
	Finder Finder
}

// Answer is what one node has said.
type Answer struct {
	volumedir.Outside
	Node   string
	MayRun bool // the service meets its constraints
	Err    error
}

// Ask asks each node with the service's driver. only limits that to one node; empty: all.
func (n Nodes) Ask(ctx context.Context, d *core.Declared, q volumedir.Query, only string) []Answer {
	compute := d.Spec.Compute
	targets := slices.DeleteFunc(slices.Clone(planning.ComputeTargets(n.Reader)), func(target place.Target) bool {
		return target.Driver != compute.Driver || target.Name != cmp.Or(compute.Target, target.Name) ||
			target.Node != cmp.Or(only, target.Node)
	})

	answers := make([]Answer, len(targets))
	var group sync.WaitGroup
	for i, target := range targets {
		target.Healthy, target.Closed = true, ""
		request := place.Request{Count: 1, Driver: compute.Driver, Constraints: d.Spec.Constraints}
		places, _ := place.NewLedger().Place(request, []place.Target{target})

		got := &answers[i]
		got.Node, got.MayRun = target.Node, len(places) > 0
		if why := state.WhyUnavailable(n.Reader, target.Node, core.NodeUnreachable); why != "" {
			got.Err = core.Errorf(core.CodeUnavailable, "%s", why)
			continue
		}

		asked := q
		asked.Service, asked.Project, asked.Driver, asked.Target = d.Name, d.Spec.Project, compute.Driver, target.Name
		group.Go(func() {
			got.Outside, got.Err = n.Finder.FindData(ctx, target.Node, asked)
		})
	}
	group.Wait()
	return answers
}

// HintAtConstraint says how to keep a service on a node.
func HintAtConstraint(service, node string) string {
	return fmt.Sprintf(`give service %q a constraint block with attribute = "node.name" and value = %q`, service, node)
}
