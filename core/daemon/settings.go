package daemon

import (
	"time"

	"github.com/instarhq/instar/core/platform/nodesettings"
)

// keepConfiguration keeps the files of this start for a rollback. A full disk must not prevent the start.
func (d *Daemon) keepConfiguration() {
	if len(d.cfg.Files) == 0 {
		return
	}

	current := nodesettings.Kept{Files: d.cfg.Files, Pins: d.cfg.Pins, Time: time.Now().UTC()}
	if err := nodesettings.In(d.cfg.DataDir).Keep(current); err != nil {
		d.log.Warn("cannot keep the configuration for a rollback", "error", err)
	}
}
