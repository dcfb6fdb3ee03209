package daemon

import (
	"context"
	"debug/buildinfo"
	"errors"
	"path/filepath"
	"strings"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/node/settings"
	"github.com/instarhq/instar/core/platform/nodesettings"
	"github.com/instarhq/instar/core/platform/pulse"
)

// recordSettings notes the configuration of this start before a driver gets it, and keeps its files for a rollback.
func (d *Daemon) recordSettings() {
	if d.cfg.Sandbox != nil {
		return
	}

	dir := nodesettings.In(d.cfg.DataDir)
	recorder := &settings.Recorder{
		Node: d.cfg.Node, Dir: dir, Values: d.cfg.Settings, IsEdited: d.cfg.IsEdited, Host: d.host, State: d.state,
		CatchUp: d.current, Logger: d.log.Named("settings"),
	}
	recorder.Begin(nodesettings.Content(d.cfg.Files))
	d.background("settings", recorder.Run)

	if len(d.cfg.Files) == 0 {
		return
	}

	// A full disk must not prevent the start.
	if err := dir.Keep(nodesettings.Kept{Files: d.cfg.Files, Pins: d.cfg.Pins, Time: time.Now().UTC()}); err != nil {
		d.log.Warn("cannot keep the configuration for a rollback", "error", err)
	}
}

// ErrReconfigured ends a daemon that must read its configuration again. Drivers and instances continue.
var ErrReconfigured = errors.New("a restore has added targets to the configuration")

// watchRestarts ends the daemon at the request of a user who can write to the data directory.
func (d *Daemon) watchRestarts(context.Context) error {
	dir := nodesettings.In(d.cfg.DataDir)
	if dir.IsRestartRequested() {
		if err := dir.ClearRestart(); err != nil {
			return err
		}
	}

	d.background("settings", func(ctx context.Context) error {
		for !dir.IsRestartRequested() {
			select {
			case <-ctx.Done():
				return ctx.Err()
			case <-time.After(pulse.Within(lookEvery)):
			}
		}
		return ErrReconfigured
	})
	return nil
}

// isOwnProgram reports whether a program is built from instar's source. A vendor's package may use the same directory.
func isOwnProgram(path string) bool {
	info, err := buildinfo.ReadFile(path)
	return err == nil && strings.HasPrefix(info.Path, "github.com/instarhq/instar/")
}

// driversToSave returns the node's drivers for a backup. Those of instard's own release have no Path.
func (d *Daemon) driversToSave() []core.Driver {
	drivers := d.host.Drivers()
	for i, driver := range drivers {
		drivers[i].Path = d.host.Program(driver)
		if filepath.Dir(driver.Path) == d.cfg.bundled && isOwnProgram(driver.Path) {
			drivers[i].Path = ""
		}
	}
	return drivers
}
