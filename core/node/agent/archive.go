package agent

import (
	"context"
	"slices"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/sdk"
)

// The end of an instance's output that is archived.
const (
	archivedLines = 1000
	archivedBytes = 256 << 10
)

// Archive keeps the last lines of destroyed instances; core/node/output implements it.
type Archive interface {
	// IsBusy reports whether so many instances of a service have just ended that only failed ones are worth reading.
	IsBusy(service string) bool
	Keep(core.EndedOutput) error
	Prune() error
}

// archiveOutput reads the last lines of an instance that is about to be destroyed, and stores them in the background.
// The returned function waits for that.
func (w *worker) archiveOutput(ctx context.Context) (wait func()) {
	w.mu.Lock()
	inst, isHealthy := w.inst, w.status.Healthy
	w.mu.Unlock()
	archive := w.agent.cfg.Archive
	if w.isTask() {
		return func() {}
	}
	// A rollout destroys all instances at once. The first ones fill the archive, and the others need no call of the
	// driver.
	select {
	case w.target.archiving <- struct{}{}:
	case <-time.After(lastLinesTimeout):
		return func() {}
	}
	var lines []core.LogLine
	if !isHealthy || !w.target.isArchiveBusy(inst.Service) {
		lines = w.readTail(ctx, archivedLines)
	}
	if len(lines) == 0 {
		<-w.target.archiving
		return func() {}
	}
	done := make(chan struct{})
	go func() {
		defer close(done)
		defer func() { <-w.target.archiving }()
		ended := core.EndedOutput{
			Instance: w.id, Service: inst.Service, Revision: inst.Revision, Node: inst.Node, Ended: time.Now().UTC(),
		}
		ended.Lines = lastBytes(w.withoutSecrets(ctx, lines), archivedBytes)
		if err := archive.Keep(ended); err != nil {
			w.log.Warn("cannot keep the output of an instance", "error", err)
		}
	}()
	return func() { <-done }
}

// busyService is a service whose archive was busy at a time.
type busyService struct {
	name string
	at   time.Time
}

// isArchiveBusy remembers a positive answer for a second, because the archive reads a directory for each question.
func (c *computeTarget) isArchiveBusy(service string) bool {
	if last := c.lastBusy.Load(); last != nil && last.name == service && time.Since(last.at) < time.Second {
		return true
	}
	if !c.agent.cfg.Archive.IsBusy(service) {
		return false
	}
	c.lastBusy.Store(&busyService{service, time.Now()})
	return true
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

// lastBytes returns the last lines that together have at most limit bytes.
func lastBytes(lines []core.LogLine, limit int) []core.LogLine {
	for i, line := range slices.Backward(lines) {
		limit -= len(line.Text)
		if limit < 0 {
			return lines[i+1:]
		}
	}
	return lines
}
