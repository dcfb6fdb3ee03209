package daemon

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/api/client"
	"github.com/instarhq/instar/core/node/artifacts"
	"github.com/instarhq/instar/core/node/startable"
	"github.com/instarhq/instar/core/node/volumes"
	"github.com/instarhq/instar/core/platform/driverhost"
	"github.com/instarhq/instar/core/platform/nodesettings"
)

// strandedLimit is the time in which the running node and the drivers must answer.
const strandedLimit = time.Minute

// Stranded is a service that a node could not start any more after a change of its settings.
type Stranded struct {
	Service string
	Setting string // the path of the block or attribute that refuses it, such as compute.process.local
	Reason  string
}

// FindStranded asks the node that runs with one configuration for its services, and returns those that only the next
// configuration refuses. It changes nothing.
func FindStranded(ctx context.Context, running, next Config) ([]Stranded, error) {
	if err := errors.Join(running.complete(), next.complete()); err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, strandedLimit)
	defer cancel()

	api, err := client.New("unix://" + running.Socket)
	if err != nil {
		return nil, err
	}
	defer api.Close()
	node, workloads, err := startable.Read(ctx, api)
	if err != nil || len(workloads) == 0 {
		return nil, err
	}

	drivers := changedDrivers(running.Targets, next.Targets)
	after, err := findRefusals(ctx, next, node, drivers, workloads)
	if err != nil || len(after) == 0 {
		return nil, err
	}

	// A service that cannot start already must not prevent other changes.
	before, err := findRefusals(ctx, running, node, drivers, workloads)
	if err != nil {
		return nil, err
	}
	var stranded []Stranded
	for i := range workloads {
		refusal, isRefused := after[i]
		if _, wasRefused := before[i]; isRefused && !wasRefused {
			stranded = append(stranded, refusal)
		}
	}
	return slices.Compact(stranded), nil
}

// changedDrivers returns the compute drivers with a target that only one of two configurations has in that form.
func changedDrivers(before, after []Target) (drivers []string) {
	for _, t := range slices.Concat(before, after) {
		isSame := func(other Target) bool { return isSameTarget(t, other) }
		isKept := slices.ContainsFunc(before, isSame) && slices.ContainsFunc(after, isSame)
		if t.Kind == core.DriverCompute && !isKept {
			drivers = append(drivers, t.Driver)
		}
	}
	return drivers
}

func isSameTarget(a, b Target) bool {
	decoded, err := configure([]Target{a, b}, nil)
	hasSameName := a.Kind == b.Kind && a.Driver == b.Driver && a.Name == b.Name
	return err == nil && hasSameName && bytes.Equal(decoded[0].Config, decoded[1].Config)
}

// findRefusals returns why a node with a configuration would refuse workloads, by their index. Of the drivers, it asks
// only the named ones.
func findRefusals(
	ctx context.Context, cfg Config, node core.Node, drivers []string, workloads []startable.Workload,
) (_ map[int]Stranded, err error) {
	temp, err := os.MkdirTemp("", "instard-validate-")
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, os.RemoveAll(temp)) }()

	host, err := newScratchHost(cfg, temp)
	if err != nil {
		return nil, err
	}
	defer func() {
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), strandedLimit)
		defer cancel()
		err = errors.Join(err, host.Teardown(ctx))
	}()
	if err := openScratchTargets(ctx, host, cfg.Targets, drivers); err != nil {
		return nil, err
	}

	allowed := volumes.Config{Allow: cfg.Volumes, Reserved: cfg.ReservedVolumes}
	checker := &artifacts.Exchange{
		Config: artifacts.Config{Node: node.Name, Host: host, CheckVolumes: allowed.CheckDeclared},
	}
	member := core.Member{Pool: node.Labels[core.LabelPool], Host: node.Labels[core.LabelHost]}
	node.Labels = member.Labels(cfg.Labels)

	refusals := map[int]Stranded{}
	for i := range workloads {
		w := &workloads[i]
		if err := allowed.CheckDeclared(w.Service, w.Spec.Volumes); err != nil {
			refusals[i] = Stranded{w.Service, "volumes", err.Error()}
		} else if why := startable.Violation(&node, &w.Spec); w.IsBound && why != "" {
			refusals[i] = Stranded{w.Service, "node.labels", "it can run only on this node, which then " + why}
		} else if refusal, isRefused := askTargets(ctx, checker, cfg.Targets, w); isRefused {
			refusals[i] = refusal
		}
	}
	return refusals, ctx.Err()
}

// openScratchTargets opens the targets of some drivers beside those of the running node, for another cluster and
// without instances. It does so only for processes and containers of this machine: other drivers would use a backend.
func openScratchTargets(ctx context.Context, host *driverhost.Host, targets []Target, drivers []string) error {
	if len(drivers) == 0 {
		return nil
	}

	found, _ := host.Discover(ctx) // Validate reports the drivers that cannot be used
	for _, t := range targets {
		isLocal := slices.ContainsFunc(found, func(d core.Driver) bool {
			runsHere := d.Can(core.CapProcesses) || d.Can(core.CapContainers)
			isOwn := d.Kind == t.Kind && d.Name == t.Driver
			return isOwn && runsHere && d.Scope == core.ScopeNode
		})
		if !isLocal || !slices.Contains(drivers, t.Driver) {
			continue
		}

		decoded, err := configure([]Target{t}, found)
		if err != nil {
			return err
		}
		if err := host.Open(ctx, driverhost.TargetConfig(decoded[0])); err != nil {
			return fmt.Errorf("target %s %q %q: %w", t.Kind, t.Driver, t.Name, err)
		}
	}
	return nil
}

// askTargets returns a refusal if each target that could run a workload refuses it.
func askTargets(
	ctx context.Context, checker startable.Checker, targets []Target, w *startable.Workload,
) (refusal Stranded, isRefused bool) {
	for _, t := range targets {
		if !startable.CanRun(&w.Spec, t.Kind, t.Driver, t.Name) {
			continue
		}

		err := w.Check(ctx, checker, t.Name)
		if core.CodeOf(err) != core.CodeInvalid {
			return Stranded{}, false
		}
		refusal, isRefused = Stranded{w.Service, fmt.Sprintf("%s.%s.%s", t.Kind, t.Driver, t.Name), err.Error()}, true
	}
	return refusal, isRefused
}

// watchStranded checks whether this node could start its instances again, if it has ever had other settings.
func (d *Daemon) watchStranded() *startable.Watcher {
	watcher := &startable.Watcher{Node: d.cfg.Node, Checker: d.artifacts}
	if kept, err := nodesettings.In(d.cfg.DataDir).Kept(); err != nil || len(kept) > 1 {
		d.background("startable services", func(ctx context.Context) error { return d.state.RunUnfrozen(ctx, watcher.Run) })
	}
	return watcher
}
