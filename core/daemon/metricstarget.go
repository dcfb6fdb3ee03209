package daemon

import (
	"context"
	"os"
	"path/filepath"
	"slices"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/observe/measurements/query"
)

// metricsDriver stores samples itself, so it needs no configuration.
const metricsDriver = "instar"

// targets returns the configured targets. If the driver for metrics is installed and has no target, it adds one. This
// depends on the driver's file and not on its description, so that a slow driver keeps its target.
func (d *Daemon) targets() []Target {
	isOwn := func(t Target) bool { return t.Kind == core.DriverMetrics && t.Driver == metricsDriver }
	isInstalled := func(dir string) bool {
		_, err := os.Stat(filepath.Join(dir, "instar-metrics-"+metricsDriver))
		return err == nil
	}
	if slices.ContainsFunc(d.cfg.Targets, isOwn) || !slices.ContainsFunc(d.cfg.PluginDirs, isInstalled) {
		return d.cfg.Targets
	}
	return append(slices.Clip(d.cfg.Targets), Target{Kind: core.DriverMetrics, Driver: metricsDriver, Name: "local"})
}

// startQueries starts to answer queries for metrics targets of this node and of others.
func (d *Daemon) startQueries(context.Context) error {
	d.queries = query.New(query.Config{
		Node: d.cfg.Node, State: d.state, Drivers: d.host, Mesh: d.mesh, Logger: d.log.Named("metrics"),
	})
	return nil
}
