package daemon

import (
	"bytes"
	"context"
	"errors"
	"io/fs"
	"os"
	"time"

	"github.com/instarhq/instar/core/observe/measurements/collect"
	"github.com/instarhq/instar/core/observe/measurements/export"
)

// measurementsFile stores the measurements of this node during a restart, so that an upgrade leaves no gap.
const measurementsFile = "measurements"

// startMeasuring starts to measure this node's instances, and its traffic to all instances.
func (d *Daemon) startMeasuring(context.Context) error {
	d.measures = collect.New(collect.Config{
		Node: d.cfg.Node, State: d.state, Drivers: d.host, Mesh: d.mesh, Logger: d.log.Named("measure"),
	})
	data, err := os.ReadFile(d.dir.File(measurementsFile))
	if err == nil {
		err = errors.Join(d.measures.History().Load(bytes.NewReader(data), time.Now()),
			os.Remove(d.dir.File(measurementsFile)))
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		d.log.Info("what this node had measured before its start is not used", "reason", err)
	}
	d.background("measurements", d.measures.Run)
	d.exporter = export.New(export.Config{
		Node: d.cfg.Node, State: d.state, Drivers: d.host, Mesh: d.mesh, Load: d.measures.Load,
		Logger: d.log.Named("metrics"),
	})
	d.background("metrics drivers", d.exporter.Run)
	return nil
}

// stopMeasuring stores the measurements for the next start.
func (d *Daemon) stopMeasuring() error {
	var data bytes.Buffer
	err := d.measures.History().Save(&data)
	if err == nil {
		err = d.dir.Replace(measurementsFile, data.Bytes(), 0o600)
	}
	if err != nil {
		d.log.Warn("cannot store the measurements", "error", err)
	}
	return nil
}
