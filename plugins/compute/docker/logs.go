package docker

import (
	"context"
	"errors"
	"io"
	"maps"
	"strconv"
	"strings"
	"time"

	"github.com/moby/moby/api/types/container"
	"github.com/moby/moby/client"

	"github.com/instarhq/instar/sdk"
	"github.com/instarhq/instar/sdk/kit/retry"
)

// resumeAfter is the pause before an interrupted stream is opened again.
const resumeAfter = 500 * time.Millisecond

// Logs implements shell.Target. With Follow it continues after an outage of the engine.
func (t *target) Logs(ctx context.Context, id string, opts sdk.LogOptions, line func(sdk.LogLine) error) error {
	c, err := t.find(ctx, id)
	if err != nil || c.Config.OpenStdin { // a session has no logs
		return err
	}
	r := &logReader{t: t, container: c.ID, opts: opts, line: line}
	for {
		err := r.read(ctx)
		switch {
		case r.refused != nil:
			return r.refused
		case ctx.Err() != nil:
			return context.Cause(ctx)
		case r.isRemoved(ctx, err):
			return nil
		case err != nil && (!opts.Follow || sdk.CodeOf(err) != sdk.CodeUnavailable):
			return err
		case err == nil && !opts.Follow:
			return nil
		}
		over, err := r.over(ctx)
		if over || err != nil && sdk.CodeOf(err) != sdk.CodeUnavailable {
			return err
		}
		if r.ending {
			continue // the container has ended: read the rest immediately
		}
		if err := retry.Pause(ctx, resumeAfter); err != nil {
			return err
		}
	}
}

// logReader reads the output of one container. After an interruption it continues with the next line.
type logReader struct {
	t         *target
	container string
	opts      sdk.LogOptions
	line      func(sdk.LogLine) error

	passed  passedLines
	ending  bool  // the container has ended, and the rest is being read
	refused error // the error of line
}

// isRemoved reports whether reading has failed because the container was removed, or is being removed.
func (r *logReader) isRemoved(ctx context.Context, failure error) bool {
	code := sdk.CodeOf(failure)
	if code != sdk.CodeInternal {
		return code == sdk.CodeNotFound || code == sdk.CodeConflict
	}
	// If the removal begins while the engine opens the log, it reports only that the file is missing.
	c, err := r.t.inspect(ctx, r.container)
	if err != nil {
		return sdk.CodeOf(err) == sdk.CodeNotFound
	}
	return c.State.Status == container.StateRemoving || c.State.Status == container.StateDead
}

// over reports whether the output is complete. A stream ends when the container ends, but also when the engine does.
func (r *logReader) over(ctx context.Context) (bool, error) {
	if r.ending {
		return true, nil
	}
	c, err := r.t.inspect(ctx, r.container)
	switch {
	case sdk.CodeOf(err) == sdk.CodeNotFound:
		return true, nil
	case err != nil:
		return false, err
	}
	// Read once more, because the container may have written something after the end of the stream.
	r.ending = !c.State.Running
	return false, nil
}

// read reads until the stream ends.
func (r *logReader) read(ctx context.Context) error {
	api, err := r.t.engine.client()
	if err != nil {
		return err
	}
	options := client.ContainerLogsOptions{
		ShowStdout: true, ShowStderr: true, Timestamps: true, Follow: r.opts.Follow && !r.ending,
	}
	if since := r.passed.since(); !since.IsZero() {
		options.Since = since.Format(time.RFC3339Nano)
	} else if r.opts.Tail > 0 {
		options.Tail = strconv.Itoa(r.opts.Tail)
	}
	// The engine must answer soon. Reading the answer has no timeout.
	opening, cancel := context.WithCancel(ctx)
	defer cancel()
	slow := time.AfterFunc(readTimeout, cancel)
	stream, err := api.ContainerLogs(opening, r.container, options)
	if !slow.Stop() && ctx.Err() == nil {
		err = context.DeadlineExceeded
	}
	if err != nil {
		return r.explain(ctx, err)
	}
	defer func() { _ = stream.Close() }() // complete, or no longer needed
	isNew := r.passed.resume()
	err = readFrames(stream, func(l sdk.LogLine) error {
		if !isNew(l) {
			return nil // it was returned before the interruption
		}
		r.passed.add(l)
		r.refused = r.line(l)
		return r.refused
	})
	if err == nil || errors.Is(err, io.EOF) {
		return nil
	}
	return r.explain(ctx, err)
}

func (r *logReader) explain(ctx context.Context, err error) error {
	err = r.t.engine.explain(ctx, "logs of container "+r.container, err)
	if text := strings.ToLower(err.Error()); strings.Contains(text, "does not support reading") ||
		strings.Contains(text, "logging driver") {
		return sdk.Unsupported("the instance's logging driver does not support reading logs: %w", err)
	}
	return err
}

// disorder is how much older a line of one stream can be than the previous line of the other one. The engine sets the
// time of a line when it reads the line, but writes it later.
const disorder = 5 * time.Second

// passedLines records which lines of a container were returned. Within a stream the times never decrease.
type passedLines struct {
	first   time.Time
	newest  time.Time
	streams map[string]lastLine
}

// lastLine is the time of a stream's last line, and the number of lines with that time.
type lastLine struct {
	time  time.Time
	lines int
}

func (p *passedLines) add(l sdk.LogLine) {
	if p.streams == nil {
		p.streams = map[string]lastLine{}
		p.first = l.Time
	}
	if l.Time.After(p.newest) {
		p.newest = l.Time
	}
	last := p.streams[l.Stream]
	if !l.Time.Equal(last.time) {
		last = lastLine{time: l.Time}
	}
	last.lines++
	p.streams[l.Stream] = last
}

// since returns the time from which lines must be read again, so that none is lost. The zero time means all lines.
func (p *passedLines) since() time.Time {
	if p.streams == nil {
		return time.Time{}
	}
	if since := p.newest.Add(-disorder); since.After(p.first) {
		return since
	}
	return p.first
}

// resume returns a function that reports whether a line is new. It must be called for each line that is read again, in
// order.
func (p *passedLines) resume() (isNew func(sdk.LogLine) bool) {
	since := p.since()
	before := maps.Clone(p.streams)
	return func(l sdk.LogLine) bool {
		last, ok := before[l.Stream]
		switch {
		case !ok:
			return !l.Time.Before(since)
		case l.Time.Equal(last.time) && last.lines > 0:
			last.lines--
			before[l.Stream] = last
			return false
		default:
			return !l.Time.Before(last.time)
		}
	}
}
