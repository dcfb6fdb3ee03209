package daemon

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/platform/datadir"
	"github.com/instarhq/instar/core/platform/driverhost"
	"github.com/instarhq/instar/core/platform/driverhost/lockfile"
	"github.com/instarhq/instar/core/platform/outbound"
	"github.com/instarhq/instar/core/platform/pulse"
	"github.com/instarhq/instar/core/state"
)

// firstAttempt is the time for which the start waits for the descriptions of drivers, and then for the targets. Slower
// ones are supervised and published later, so that a hanging driver does not delay the API.
const firstAttempt = 3 * time.Second

// Intervals at which the plugin directories are searched: a short one to detect installed and removed drivers, and a
// long one for changed binaries and those that did not answer.
const (
	rediscoverEvery = time.Minute
	lookEvery       = 2 * time.Second
)

// startDrivers finds the drivers and starts the targets. It reconnects to running processes.
func (d *Daemon) startDrivers(ctx context.Context) (err error) {
	record := datadir.Node{
		Node: d.cfg.Node, Cluster: d.store.ClusterID(), Generation: d.store.Generation(), PluginDirs: d.cfg.PluginDirs,
		Pins: d.cfg.Pins,
	}
	config := d.dir.Host(&record)
	config.AutoLock, config.Observer, config.Logger = d.cfg.AutoLock, d.telemetry, d.log
	config.Outbound = outbound.Fingerprint()
	config.Published = func() (all []core.Driver) {
		for _, driver := range state.Drivers.All(d.state.View()) {
			all = append(all, driver)
		}
		return all
	}
	d.host, err = driverhost.New(config)
	if err != nil {
		return err
	}
	if err := d.trustBundled(); err != nil {
		d.log.Error("cannot accept all bundled drivers", "error", err) // their targets report it
	}
	found, slow := d.discover(ctx)
	linked, err := d.openLinks()
	if err != nil {
		return errors.Join(err, d.host.Close())
	}
	record.Targets, err = d.configureEach(found)
	if err == nil {
		record.Targets = slices.Concat(record.Targets, d.formerRelay(), d.formerAddresses(), linked)
		err = d.dir.WriteNode(&record) // before the first process exists
	}
	if err != nil {
		return errors.Join(err, d.host.Close())
	}
	d.recordSettings()
	d.openTargets(ctx, record.Targets)
	d.background("drivers", func(ctx context.Context) error { return d.keepDrivers(ctx, slow) })
	return nil
}

// discover finds the drivers, and describes them within firstAttempt. slow reports whether some have not answered in
// that time.
func (d *Daemon) discover(ctx context.Context) (found []core.Driver, slow bool) {
	ctx, cancel := context.WithTimeout(ctx, firstAttempt)
	defer cancel()
	found, problems := d.host.Discover(ctx)
	slow = ctx.Err() != nil && len(problems) > 0
	if slow {
		d.log.Info("some drivers start slowly; they are described in the background")
	} else {
		d.reportUnusable(problems)
	}
	return found, slow
}

func (d *Daemon) reportUnusable(problems []driverhost.Problem) {
	for _, p := range problems {
		d.log.Warn("a driver cannot be used", "path", p.Path, "error", p.Err)
	}
}

// keepDrivers ends the processes of targets that are not configured any more. Then it publishes drivers that are
// installed, replaced or repaired while the daemon runs. It describes a binary again only if its file has changed, or
// if it did not answer. If drivers were slow at the start, it describes them first.
func (d *Daemon) keepDrivers(ctx context.Context, slow bool) error {
	if err := d.host.EndOthers(ctx); err != nil {
		d.log.Warn("cannot end a driver whose target is configured no more", "error", err)
	}
	tick := pulse.NewTicker(lookEvery)
	defer tick.Stop()
	last, seen := time.Now(), d.installed()
	if slow {
		if _, problems := d.host.Discover(ctx); ctx.Err() == nil {
			d.reportUnusable(problems)
		}
	}
	for {
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-tick.C:
		}
		now := d.installed()
		if slices.EqualFunc(now, seen, time.Time.Equal) && time.Since(last) < rediscoverEvery {
			continue
		}
		last, seen = time.Now(), now
		if _, problems := d.host.Discover(ctx); len(problems) > 0 {
			d.log.Debug("some drivers cannot be used", "problems", len(problems), "path", problems[0].Path,
				"error", problems[0].Err)
		}
	}
}

// installed returns the modification times of the lock file and the plugin directories; zero for a missing one.
func (d *Daemon) installed() []time.Time {
	paths := append([]string{d.dir.File(lockfile.Name)}, d.cfg.PluginDirs...)
	changed := make([]time.Time, len(paths))
	for n, path := range paths {
		if info, err := os.Stat(path); err == nil {
			changed[n] = info.ModTime()
		}
	}
	return changed
}

// trustBundled accepts the driver binaries in the directory of instard. They are part of the same installation, and a
// user who can replace them can also replace instard.
func (d *Daemon) trustBundled() error {
	if d.cfg.bundled == "" {
		return nil
	}
	binaries, err := filepath.Glob(filepath.Join(d.cfg.bundled, "instar-*-*"))
	if err != nil {
		return fmt.Errorf("look for bundled drivers: %w", err)
	}
	return d.host.Trust(slices.DeleteFunc(binaries, func(binary string) bool { return d.shadowed(filepath.Base(binary)) }))
}

// shadowed reports whether an earlier plugin directory has a binary with the same name.
func (d *Daemon) shadowed(name string) bool {
	for _, dir := range d.cfg.PluginDirs {
		if dir == d.cfg.bundled {
			return false
		}
		if _, err := os.Stat(filepath.Join(dir, name)); err == nil {
			return true
		}
	}
	return false
}

// openTargets opens all targets concurrently. It returns after their first attempts, or after firstAttempt.
func (d *Daemon) openTargets(ctx context.Context, targets []datadir.Target) {
	ctx, cancel := context.WithTimeout(ctx, firstAttempt)
	defer cancel()
	var group sync.WaitGroup
	for _, t := range targets {
		group.Go(func() {
			err := d.host.Open(ctx, driverhost.TargetConfig(t))
			if err != nil && ctx.Err() != nil { // it is only slow; its supervisor logs a failure
				d.log.Warn("a target is still starting", "kind", t.Kind, "driver", t.Driver, "target", t.Name)
			} else if err != nil {
				d.log.Error("a target is not up, trying on", "kind", t.Kind, "driver", t.Driver, "target", t.Name, "error", err)
			}
		})
	}
	group.Wait()
}

// configureEach is configure for a start. A block that does not fit the installed driver stays unchecked, so that only
// its target fails. The previous version of the driver may still accept it.
func (d *Daemon) configureEach(drivers []core.Driver) (all []datadir.Target, err error) {
	for _, t := range d.targets() {
		one, err := configure([]Target{t}, drivers)
		if err != nil {
			d.log.Error("a target does not fit its driver", "kind", t.Kind, "driver", t.Driver, "target", t.Name, "error", err)
			one, err = configure([]Target{t}, nil)
		}
		if err != nil {
			return nil, err // no driver could read it
		}
		all = append(all, one...)
	}
	return all, nil
}

// configure decodes the configurations of the targets with the schemas of their drivers.
func configure(targets []Target, drivers []core.Driver) ([]datadir.Target, error) {
	schemas := map[string][]core.Attribute{}
	for i := range drivers {
		schemas[string(drivers[i].Kind)+"/"+drivers[i].Name] = drivers[i].Target
	}
	out := make([]datadir.Target, 0, len(targets))
	for _, t := range targets {
		record := datadir.Target{Kind: t.Kind, Driver: t.Driver, Name: t.Name}
		if t.Decode != nil {
			schema, known := schemas[string(t.Kind)+"/"+t.Driver]
			var err error
			record.Config, err = t.Decode(schema, known)
			if err != nil {
				return nil, err
			}
		}
		out = append(out, record)
	}
	return out, nil
}
