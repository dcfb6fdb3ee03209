package agent

import (
	"context"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/node/output/archive"
	"github.com/instarhq/instar/sdk"
)

// record starts to copy the output of the instance to the archive. It returns nil for a task, whose run has its output.
func (w *worker) record() *archive.Recording {
	if w.isTask() {
		return nil
	}
	inst := w.instance()
	return w.agent.cfg.Archive.Record(w.droppedCtx, archive.Source{
		Service: inst.Service, Instance: w.id, Revision: inst.Revision, Hider: w.hider,
		Logs: func(ctx context.Context, opts sdk.LogOptions, line func(sdk.LogLine) error) error {
			driver, err := w.target.driver()
			if err != nil {
				return err
			}
			return driver.Logs(ctx, w.id, opts, line)
		},
	})
}

// readTail returns the last lines of the instance's output, or fewer if the driver does not answer within
// lastLinesTimeout.
func (w *worker) readTail(ctx context.Context, most int) (lines []core.LogLine) {
	driver, err := w.target.driver()
	if err != nil {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, lastLinesTimeout)
	defer cancel()
	err = driver.Logs(ctx, w.id, sdk.LogOptions{Tail: most}, func(line sdk.LogLine) error {
		lines = append(lines, core.LogLine(line))
		lines = lines[max(len(lines)-most, 0):]
		return nil
	})
	if err != nil {
		w.log.Debug("cannot read the last lines of an instance", "error", err)
	}
	return lines
}
