package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/api/client"
	"github.com/instarhq/instar/e2e/bench/report"
	"github.com/instarhq/instar/e2e/lib/node"
)

// measureSwitches switches environments of 1, 10 and 50 services with a route each. All routes switch in one
// transaction, and the data plane then applies one after the other. The times are those at which the node has read each
// switched route back from its data plane.
func measureSwitches(ctx context.Context, dir string, rounds int) (rows []report.Row, err error) {
	repository, err := node.Repository()
	if err != nil {
		return nil, err
	}
	s := &stage{dir: dir, program: filepath.Join(dir, "switched")}
	if err := node.BuildPackage(ctx, repository, "./examples/environment",
		filepath.Join(s.program, "environment")); err != nil {
		return nil, err
	}
	s.node, err = node.Start(ctx, node.Options{
		Bin: filepath.Join(repository, "build/bin"), DataDir: filepath.Join(dir, "s"),
	})
	if s.node != nil {
		defer func() {
			end, cancel := context.WithTimeout(context.WithoutCancel(ctx), 2*time.Minute)
			defer cancel()
			err = errors.Join(err, s.node.Teardown(end))
		}()
	}
	if err != nil {
		return nil, err
	}
	sizes := []int{1, 10, 50}
	if report.IsShort() {
		sizes = []int{2}
	}
	for _, services := range sizes {
		more, err := s.measure(ctx, services, rounds)
		if err != nil {
			return nil, fmt.Errorf("%d services: %w", services, err)
		}
		rows = append(rows, more...)
	}
	return rows, nil
}

// stage is a node with one environment at a time.
type stage struct {
	dir, program string
	node         *node.Node
}

// measure switches an environment several times.
func (s *stage) measure(ctx context.Context, services, rounds int) ([]report.Row, error) {
	listen := make([]string, services)
	for i := range listen {
		var err error
		listen[i], err = node.FreeAddress()
		if err != nil {
			return nil, err
		}
	}
	name := fmt.Sprintf("of%d", services)
	var spread, total []float64
	for round := range rounds + 1 {
		if err := s.apply(ctx, name, listen, round); err != nil {
			return nil, err
		}
		first, last, committed, err := s.switched(ctx, name, services)
		if err != nil {
			return nil, err
		}
		if round > 0 { // the first one has nothing to replace
			spread = append(spread, float64(last.Sub(first).Microseconds())/1000)
			total = append(total, float64(last.Sub(committed).Microseconds())/1000)
		}
	}
	if out, err := s.node.CLI(ctx, "environment", "remove", name, "-services", "-yes"); err != nil {
		return nil, fmt.Errorf("remove: %w\n%s", err, out)
	}
	row := func(metric string, values []float64) report.Row {
		return report.Row{
			Case: fmt.Sprintf("%d services", services), Subject: "instar", Metric: metric,
			Value: report.Median(values), Unit: "ms",
		}
	}
	return []report.Row{row("first to last route", spread), row("decision to last route", total)}, nil
}

// apply declares the environment, and waits until all services have switched.
func (s *stage) apply(ctx context.Context, name string, listen []string, version int) error {
	var text, names strings.Builder
	for i, address := range listen {
		fmt.Fprintf(&names, "%q, ", fmt.Sprintf("%s-%d", name, i))
		fmt.Fprintf(&text, `service "%s-%d" {
  artifact { source = %q }
  compute "process" { command = ["./environment", "127.0.0.1:${port.http}"] }
  port "http" {}
  env = { NAME = "s", VERSION = "%d" }
  health "http" {
    path        = "/healthz"
    interval    = "500ms"
    healthy_for = "500ms"
  }
  route "%s-%d" { listen = %q }
  rollout {
    bake          = "0s"
    keep_previous = "1h"
  }
}
`, name, i, s.program, version, name, i, address)
	}
	fmt.Fprintf(&text, "environment %q { services = [%s] }\n", name, strings.TrimSuffix(names.String(), ", "))
	file := filepath.Join(s.dir, name+".hcl")
	if err := os.WriteFile(file, []byte(text.String()), 0o600); err != nil {
		return err
	}
	if out, err := s.node.CLI(ctx, "apply", "-yes", file); err != nil {
		return fmt.Errorf("apply: %w\n%s", err, out)
	}
	return nil
}

// switched returns when the first and the last route had switched, and when that was decided.
func (s *stage) switched(ctx context.Context, name string, services int) (first, last, committed time.Time, err error) {
	view, err := s.node.API.Environment(ctx, name)
	if err != nil {
		return first, last, committed, err
	}
	for i := range view.Rollouts {
		committed = view.Rollouts[i].SwitchedAt
	}
	page, err := s.node.API.Routes(ctx, client.List{Limit: 1000})
	if err != nil {
		return first, last, committed, err
	}
	seen := 0
	for i := range page.Items {
		route := &page.Items[i]
		if !strings.HasPrefix(route.Route.Name, name+"-") || route.Route.Removed {
			continue
		}
		for j := range route.Statuses {
			at := appliedAt(&route.Route, &route.Statuses[j])
			if at.IsZero() {
				return first, last, committed, fmt.Errorf("route %s is not in effect", route.Route.Name)
			}
			seen++
			if first.IsZero() || at.Before(first) {
				first = at
			}
			if at.After(last) {
				last = at
			}
		}
	}
	if seen < services {
		err = fmt.Errorf("%d of %d routes are there", seen, services)
	}
	return first, last, committed, err
}

// appliedAt is when a data plane had the present generation of a route; zero: it does not have it.
func appliedAt(route *core.Route, s *core.RouteStatus) time.Time {
	if s.Generation != route.Generation {
		return time.Time{}
	}
	return s.AppliedAt
}
