package daemon

import (
	"cmp"
	"context"
	"path/filepath"

	"github.com/instarhq/instar/core/cluster/secrets"
	"github.com/instarhq/instar/core/deploy"
	"github.com/instarhq/instar/core/feature/backup/drill"
	"github.com/instarhq/instar/core/node/artifacts"
	"github.com/instarhq/instar/core/platform/sandbox"
	"github.com/instarhq/instar/core/state"
)

// Sandbox configures the daemon inside the sandbox of a drill.
type Sandbox struct {
	// BackupAccess replaces the value of core.BackupSecret.
	BackupAccess []byte
	// Prepare gets a restored state before any other part does, and returns the targets for it.
	Prepare func(context.Context, *state.State) ([]Target, error)
}

// Internals are the parts with which a drill works.
type Internals struct {
	State     *state.State
	Engine    *deploy.Engine
	Secrets   *secrets.Service
	Artifacts *artifacts.Exchange
}

// Internals returns parts of a daemon that has started.
func (d *Daemon) Internals() Internals {
	return Internals{State: d.state, Engine: d.engine, Secrets: d.secrets, Artifacts: d.artifacts}
}

// drills returns the configuration for the drills that this node runs as the leader.
func (d *Daemon) drills() drill.Config {
	c := d.cfg.Drills
	c.Dir = cmp.Or(c.Dir, d.dir.File("drills"))
	c.Hide = []string{filepath.Join(d.cfg.DataDir, "volumes"), d.cfg.DataDir} // the first one may be a link
	c.Drivers = func() drill.Drivers { return d.host.Drivers() }
	return c
}

// startDrills removes the sandboxes that a crash of the machine has left. In a sandbox, it prepares the restored state.
func (d *Daemon) startDrills(ctx context.Context) (err error) {
	if d.cfg.Sandbox == nil {
		d.group.Go(func() {
			if err := sandbox.Sweep(d.drills().Dir); err != nil {
				d.log.Warn("cannot remove the sandbox of an interrupted drill", "error", err)
			}
		})
		return nil
	}

	if err := d.current(ctx); err != nil || !state.IsFrozen(d.state.View()) {
		return err
	}
	d.cfg.Targets, err = d.cfg.Sandbox.Prepare(ctx, d.state)
	return err
}

func (d *Daemon) backupAccess(ctx context.Context, number int) ([]byte, error) {
	if d.cfg.Sandbox != nil {
		return d.cfg.Sandbox.BackupAccess, nil
	}
	return d.secrets.BackupAccess(ctx, number)
}
