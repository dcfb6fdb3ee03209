package shutdown

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/node/departure"
	"github.com/instarhq/instar/core/platform/datadir"
	"github.com/instarhq/instar/core/platform/driverhost"
	"github.com/instarhq/instar/core/state"
	"github.com/instarhq/instar/sdk"
)

const (
	// defaultGrace is the grace of an instance whose revision is not known.
	defaultGrace = 30 * time.Second
	// callTimeout limits the start of a driver, and a list of instances.
	callTimeout = 15 * time.Second
	// pollEvery is how often a wait checks its condition.
	pollEvery = 50 * time.Millisecond
	// The handover and the closing of listeners may each take this part of the time that is left.
	softShare = 4
)

// instance is an instance that must stop.
type instance struct {
	id, service, driver, target string
	revision                    int
}

// groups sorts instances into the groups that stop together: tasks first, then callers before the services that they
// call.
func (o *order) groups(instances []instance) [][]instance {
	calls := state.Calls{}
	maps.Copy(calls, o.Calls)
	for _, inst := range instances {
		calls.Add(inst.service, &core.Spec{})
	}
	services := calls.CallersFirst()
	groups := make([][]instance, 1+len(services))
	for _, inst := range instances {
		at := 0
		if !inst.isTask() {
			at = 1 + slices.IndexFunc(services, func(group []string) bool { return slices.Contains(group, inst.service) })
		}
		groups[at] = append(groups[at], inst)
	}
	return slices.DeleteFunc(groups, func(group []instance) bool { return len(group) == 0 })
}

func (i instance) isTask() bool { return core.IsTaskInstance(i.service, i.id) }

// stopper closes the listeners of a node and stops its instances, with or without the daemon.
type stopper struct {
	dir   *datadir.Dir
	host  *driverhost.Host
	order order
	log   hclog.Logger
	say   func(step string)
}

// closeListeners lets load balancers and clients leave, and waits for the requests in flight.
func (s *stopper) closeListeners(ctx context.Context) {
	s.say("closing the listeners")
	ctx, cancel := share(ctx, softShare)
	defer cancel()
	(&departure.Node{Dir: s.dir, Host: s.host, Logger: s.log, KeepsLinks: true}).Close(ctx)
}

// list returns the instances that run at the targets of this node alone.
func (s *stopper) list(ctx context.Context) (instances []instance, err error) {
	record, err := s.dir.ReadNode()
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	targets := s.host.Targets()
	listed, errs := make([][]sdk.Instance, len(targets)), make([]error, len(targets))
	var group sync.WaitGroup
	for i, t := range targets {
		if t.Kind != core.DriverCompute || t.Scope == core.ScopeCluster {
			continue
		}
		group.Go(func() {
			driver, err := s.host.Compute(t.Driver, t.Name)
			if err == nil {
				listed[i], err = driver.List(ctx, record.Cluster)
			}
			if err != nil {
				errs[i] = fmt.Errorf("instances of %s/%s may still run: %w", t.Driver, t.Name, err)
			}
		})
	}
	group.Wait()
	for i, t := range targets {
		for _, inst := range listed[i] {
			if t.Scope == core.ScopeNode && inst.Cluster == record.Cluster && inst.State != sdk.StateExited &&
				inst.State != sdk.StateDestroyed {
				instances = append(instances, instance{inst.ID, inst.Service, t.Driver, t.Name, inst.Revision})
			}
		}
	}
	return instances, errors.Join(errs...)
}

// destroy stops an instance with its signal and its grace.
func (s *stopper) destroy(ctx context.Context, inst instance) error {
	driver, err := s.host.Compute(inst.driver, inst.target)
	if err != nil {
		return err
	}
	err = driver.Destroy(ctx, inst.id, s.order.graceOf(inst))
	if sdk.CodeOf(err) == sdk.CodeUnavailable && hasStopped(ctx, driver, inst.id) { // such as on a full disk
		s.log.Warn("an instance has stopped, but its files stay until instard starts again", "instance", inst.id,
			"error", err)
		return nil
	}
	return err
}

func hasStopped(ctx context.Context, driver sdk.Compute, id string) bool {
	seen, err := driver.Inspect(ctx, id)
	return sdk.CodeOf(err) == sdk.CodeNotFound || err == nil && seen.State == sdk.StateExited
}

func (o *order) graceOf(inst instance) time.Duration {
	grace, known := o.Graces[core.RevisionID(inst.service, inst.revision)]
	if !known {
		return defaultGrace
	}
	return grace.Std()
}

// stopAll stops the instances group by group. before runs for each group first. If a group takes more than its share of
// the time, the next one begins beside it, so that every instance gets its signal before the deadline of ctx.
func (s *stopper) stopAll(
	ctx context.Context, instances []instance, before func(context.Context, []instance),
	stop func(context.Context, instance) error,
) error {
	var mu sync.Mutex
	var errs []error
	var all sync.WaitGroup
	groups := s.order.groups(instances)
	for i, group := range groups {
		s.say("stopping " + servicesOf(group))
		turn, end := share(ctx, len(groups)-i)
		before(turn, group)
		if errors.Is(ctx.Err(), context.Canceled) { // the daemon ends, and the command continues in the same order
			end()
			break
		}
		var running sync.WaitGroup
		for _, inst := range group {
			running.Go(func() {
				if err := stop(ctx, inst); err != nil {
					mu.Lock()
					defer mu.Unlock()
					errs = append(errs, fmt.Errorf("instance %s has not stopped: %w", inst.id, err))
				}
			})
		}
		all.Go(func() { running.Wait(); end() })
		<-turn.Done()
	}
	all.Wait()
	if errors.Is(ctx.Err(), context.Canceled) {
		return fmt.Errorf("instances may still run: %w", ctx.Err())
	}
	s.say(fmt.Sprintf("stopped %d instances", len(instances)-len(errs)))
	return errors.Join(errs...)
}

func servicesOf(group []instance) string {
	var names []string
	for _, inst := range group {
		names = append(names, inst.service)
	}
	slices.Sort(names)
	text := strings.Join(slices.Compact(names), ", ")
	if group[0].isTask() {
		return "tasks of " + text
	}
	return text
}

// share returns a context with one of n parts of the time that ctx has left.
func share(ctx context.Context, n int) (context.Context, context.CancelFunc) {
	deadline, _ := ctx.Deadline()
	return context.WithTimeout(ctx, time.Until(deadline)/time.Duration(n))
}

// await polls until done returns true. It returns false if ctx ends first.
func await(ctx context.Context, done func() bool) bool {
	tick := time.NewTicker(pollEvery)
	defer tick.Stop()
	for !done() {
		select {
		case <-tick.C:
		case <-ctx.Done():
			return false
		}
	}
	return true
}
