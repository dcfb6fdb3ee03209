package daemon

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"

	"github.com/hashicorp/go-hclog"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/platform/driverhost"
	"github.com/instarhq/instar/core/platform/driverhost/lockfile"
	"github.com/instarhq/instar/core/platform/nodesettings"
)

// Validate checks a configuration, and writes nothing to its data directory: the values, and the targets' blocks with
// the schemas of the installed drivers. It launches only those that the daemon would launch.
func Validate(ctx context.Context, cfg Config) error {
	if err := cfg.complete(); err != nil {
		return err
	}
	_, err := validateTargets(ctx, cfg)
	return err
}

// validateTargets checks the targets of a complete configuration. It returns the installed drivers, also with an error.
func validateTargets(ctx context.Context, cfg Config) (_ []core.Driver, err error) {
	temp, err := os.MkdirTemp("", "instard-validate-")
	if err != nil {
		return nil, fmt.Errorf("validate: %w", err)
	}
	defer func() { err = errors.Join(err, os.RemoveAll(temp)) }()

	host, err := newScratchHost(cfg, temp)
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, host.Close()) }()
	found, problems := host.Discover(ctx)
	if err := unusablePins(cfg.Pins, problems); err != nil {
		return found, err
	}
	targets, err := configure(cfg.Targets, found)
	if err != nil {
		return found, err
	}
	if err := missingDrivers(cfg, found, problems); err != nil {
		return found, err
	}

	var refused []error
	for _, t := range targets {
		if err := host.CheckTarget(ctx, driverhost.TargetConfig(t)); err != nil {
			refused = append(refused, core.Errorf(core.CodeInvalid, "target %s %q %q: %v", t.Kind, t.Driver, t.Name, err))
		}
	}
	return found, errors.Join(refused...)
}

// newScratchHost returns a host for the drivers of a configuration that writes only to a temporary directory.
func newScratchHost(cfg Config, temp string) (*driverhost.Host, error) {
	lockDir := cfg.DataDir
	if cfg.AutoLock {
		lockDir = temp
	}
	return driverhost.New(driverhost.Config{
		PluginDirs: cfg.PluginDirs, StateDir: filepath.Join(temp, "drivers"),
		LockFile: filepath.Join(lockDir, lockfile.Name), AutoLock: cfg.AutoLock, TrustedDir: cfg.bundled,
		Cluster: "validate", Node: cfg.Node, Generation: 1, Logger: cfg.Logger,
		Pins: cfg.Pins, Settings: nodesettings.In(cfg.DataDir),
	})
}

// unusablePins returns the problems of pinned drivers, also of those without a target.
func unusablePins(pins []nodesettings.Pin, problems []driverhost.Problem) (all error) {
	for _, p := range problems {
		if slices.ContainsFunc(pins, func(pin nodesettings.Pin) bool { return pin.Place == p.Path }) {
			all = errors.Join(all, fmt.Errorf("%s: %w", p.Path, p.Err))
		}
	}
	return all
}

// missingDrivers returns the targets without an installed driver.
func missingDrivers(cfg Config, found []core.Driver, problems []driverhost.Problem) error {
	have := map[string]bool{}
	for i := range found {
		have[string(found[i].Kind)+"/"+found[i].Name] = true
	}
	var errs []error
	for _, t := range cfg.Targets {
		if !have[string(t.Kind)+"/"+t.Driver] {
			errs = append(errs, core.Errorf(core.CodeInvalid, "target %s %q %q: no driver instar-%s-%s in %v can be used",
				t.Kind, t.Driver, t.Name, t.Kind, t.Driver, cfg.PluginDirs))
		}
	}
	if len(errs) > 0 {
		for _, p := range problems {
			errs = append(errs, fmt.Errorf("driver %s: %w", p.Path, p.Err))
		}
	}
	return errors.Join(errs...)
}

// DescribeDrivers launches the bundled drivers and all those in some directories, and returns their descriptions.
func DescribeDrivers(ctx context.Context, dirs []string) ([]core.Driver, error) {
	for _, dir := range dirs {
		if _, err := os.ReadDir(dir); err != nil {
			return nil, fmt.Errorf("directory of drivers: %w", err)
		}
	}
	return validateTargets(ctx, Config{
		PluginDirs: append(slices.Clone(dirs), ownDir()), AutoLock: true, Logger: hclog.NewNullLogger(),
	})
}
