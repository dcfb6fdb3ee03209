package logfile

import (
	"context"
	"errors"

	"github.com/instarhq/instar/sdk"
)

// ErrGone means that the log does not exist or was removed.
var ErrGone = errors.New("no such log")

// Read calls line for the lines of an instance's log, oldest first, with both streams merged by time. With Follow it
// continues until ctx ends, or returns nil when the log is removed. running reports whether the instance still runs;
// then Follow and WholeLines hold back a last line without newline.
func (k *Logs) Read(ctx context.Context, id string, opts sdk.LogOptions, running func() bool,
	line func(sdk.LogLine) error,
) error {
	k.mu.Lock()
	log := k.logs[id]
	k.mu.Unlock()
	if log == nil {
		return ErrGone
	}
	r := &reader{out: newLines(log.dir, Stdout), err: newLines(log.dir, Stderr)}
	defer r.out.close()
	defer r.err.close()
	emit := line
	if opts.Tail > 0 {
		emit = r.remember(opts.Tail)
	}
	for first := true; ; first = false {
		k.mu.Lock()
		changed := log.changed
		k.mu.Unlock()
		// Check this before reading: if the instance has ended, its output is complete.
		ended := !running()
		k.awaitCollected(ctx, log)
		k.catchUp()
		r.out.refresh()
		r.err.refresh()
		flush := ended || !opts.Follow && !opts.WholeLines
		r.out.flush, r.err.flush = flush, flush
		if err := r.drain(ctx, emit); err != nil {
			return err
		}
		if first && opts.Tail > 0 {
			emit = line
			if err := r.replay(line); err != nil {
				return err
			}
		}
		if !opts.Follow {
			return nil
		}
		select {
		case <-changed:
		case <-log.gone:
			return r.finish(ctx, emit, !running())
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	}
}

// Wake wakes the readers that follow an instance's log. Call it after the instance's end, so that they return a last
// line without newline.
func (k *Logs) Wake(id string) {
	k.mu.Lock()
	defer k.mu.Unlock()
	if log := k.logs[id]; log != nil {
		close(log.changed)
		log.changed = make(chan struct{})
	}
}

// reader merges the two streams of a log.
type reader struct {
	out, err *lines
	ring     []sdk.LogLine // the last lines, for Tail
	at       int           // where the next one goes
}

// drain returns all available lines.
func (r *reader) drain(ctx context.Context, line func(sdk.LogLine) error) error {
	for ctx.Err() == nil {
		a, err := r.out.peek()
		if err != nil {
			return err
		}
		b, err := r.err.peek()
		if err != nil {
			return err
		}
		from := r.out
		switch {
		case a == nil && b == nil:
			return nil
		case a == nil || b != nil && b.Time.Before(a.Time):
			from = r.err
		}
		next := *from.next
		from.next = nil
		if err := line(next); err != nil {
			return err
		}
	}
	return context.Cause(ctx)
}

// finish returns the last lines of a removed log, whose files are still open.
func (r *reader) finish(ctx context.Context, line func(sdk.LogLine) error, ended bool) error {
	r.out.refresh()
	r.err.refresh()
	r.out.flush, r.err.flush = ended, ended
	return r.drain(ctx, line)
}

// remember returns a function that keeps the last n lines.
func (r *reader) remember(n int) func(sdk.LogLine) error {
	return func(l sdk.LogLine) error {
		if len(r.ring) < n {
			r.ring = append(r.ring, l)
			return nil
		}
		r.ring[r.at] = l
		r.at = (r.at + 1) % n
		return nil
	}
}

func (r *reader) replay(line func(sdk.LogLine) error) error {
	for i := range r.ring {
		if err := line(r.ring[(r.at+i)%len(r.ring)]); err != nil {
			return err
		}
	}
	r.ring = nil
	return nil
}
