package archive

import (
	"context"
	"errors"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"time"

	"github.com/instarhq/instar/sdk"
)

const (
	// A quiet instance is read after firstPause, and then less and less often. Following it would cost memory, and some
	// drivers poll their backend for that.
	firstPause   = time.Minute
	longestPause = 12 * time.Minute
	// A new instance is read after earlyPause, and then after twice the last pause, up to firstPause. If a read has
	// busyLines or busyBytes, the instance is followed before its driver drops lines.
	earlyPause = 4 * time.Second
	busyLines  = 500
	busyBytes  = 256 << 10
	// quietAfter is the time without output after which an instance is no longer followed.
	quietAfter = 5 * time.Minute
	// catchUpTimeout is how long a search, or the destruction of an instance, waits for the driver's lines.
	catchUpTimeout = 4 * time.Second
	// attachTime is what a driver gets to begin following an empty log. No line confirms that it has.
	attachTime = 5 * time.Millisecond
	// lastLinesTimeout is how long the stream of a destroyed instance may take to end.
	lastLinesTimeout = 500 * time.Millisecond
)

// Source is an instance whose output is recorded.
type Source struct {
	Service, Instance string
	Revision          int
	// Logs is the method of sdk.Compute, for this instance.
	Logs func(ctx context.Context, opts sdk.LogOptions, line func(sdk.LogLine) error) error
	// Hider returns what removes the instance's secrets from a line; nil if it has none.
	Hider func(ctx context.Context) (*Hider, error)
}

// Recording copies the output of one instance to the archive. It follows an instance that writes, and reads a quiet one
// rarely, before a search, and before its end.
type Recording struct {
	archive *Archive
	source  Source
	copier  *copier // nil until the first read

	requests    chan request
	cancel      context.CancelFunc
	done        chan struct{}
	isDestroyed atomic.Bool
}

// request asks a recording to copy all that the driver has now.
type request struct {
	answer    chan error // has room for the answer
	isLast    bool       // the instance is about to be destroyed
	isRunning bool       // it may still write while it stops
}

// Record starts a recording. The caller must call its Close.
func (a *Archive) Record(ctx context.Context, source Source) *Recording {
	ctx, cancel := context.WithCancel(ctx)
	r := &Recording{archive: a, source: source, requests: make(chan request), cancel: cancel, done: make(chan struct{})}
	if a.cfg.Disabled && a.cfg.Forward == nil {
		close(r.done)
		return r
	}
	a.addRecording(r)
	go func() {
		defer close(r.done)
		r.run(ctx)
	}()
	return r
}

// BeforeDestroy copies the existing lines, and follows a running instance to its end.
func (r *Recording) BeforeDestroy(ctx context.Context, isRunning bool) {
	if err := r.ask(ctx, request{isLast: true, isRunning: isRunning}); err != nil && ctx.Err() == nil {
		r.archive.cfg.Logger.Warn("cannot keep the last output of an instance", "instance", r.source.Instance, "error", err)
	}
}

// AfterDestroy waits for the last lines, and closes the recording.
func (r *Recording) AfterDestroy() {
	r.isDestroyed.Store(true)
	defer time.AfterFunc(lastLinesTimeout, r.cancel).Stop()
	<-r.done
	r.Close()
}

// Close ends the recording. Unless the instance was destroyed, a later recording continues at its position.
func (r *Recording) Close() {
	r.cancel()
	<-r.done
	if r.copier != nil {
		r.copier.close(r.isDestroyed.Load())
		r.copier = nil
	}
	r.archive.removeRecording(r)
}

var errSlow = errors.New("the driver has not sent the output in time")

func (r *Recording) ask(ctx context.Context, req request) error {
	ctx, cancel := context.WithTimeoutCause(ctx, catchUpTimeout, errSlow)
	defer cancel()
	req.answer = make(chan error, 1)
	select {
	case r.requests <- req:
	case <-r.done:
		return nil
	case <-ctx.Done():
		return context.Cause(ctx)
	}
	select {
	case err := <-req.answer:
		return err
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}

func (r *Recording) run(ctx context.Context) {
	isForwarded := r.archive.cfg.Forward != nil
	shortest, longest := firstPause, longestPause
	if isForwarded { // the instance is always followed, so a pause comes only after an error
		shortest, longest = 100*time.Millisecond, 30*time.Second
	}
	pause, early, isActive := shortest, earlyPause, false
	req := r.rest(ctx, min(early, pause))
	r.copier = newCopier(r.archive, r.source)
	for !req.isLast && ctx.Err() == nil {
		before, bytesBefore := r.copier.lines(), r.copier.bytes.Load()
		err := r.copier.catchUp(ctx)
		if req.answer != nil {
			req.answer <- err
		}

		// Most programs write when they start. That does not make them active.
		read := r.copier.lines() - before
		isBusy := read >= busyLines || r.copier.bytes.Load()-bytesBefore >= busyBytes
		isWriting := read > 0 && early == firstPause
		isActive = err == nil && (isActive || isForwarded || isBusy || isWriting)
		req = request{}
		if isActive {
			req = r.follow(ctx)
		}

		pause, early = min(4*pause, longest), min(2*early, firstPause)
		if r.copier.lines() > before {
			pause = shortest
		}
		if early < firstPause {
			pause = min(pause, early)
		}
		if req.answer == nil {
			isActive = false
			req = r.rest(ctx, pause)
		}
	}
	if req.isLast {
		r.finish(ctx, req, isActive || isForwarded)
	}
}

// rest waits for a request. It returns an empty one after the pause.
func (r *Recording) rest(ctx context.Context, pause time.Duration) (req request) {
	select {
	case req = <-r.requests:
	case <-time.After(pause + rand.N(pause/2)):
	case <-ctx.Done():
	}
	return req
}

// follow copies new lines until a request comes. It returns an empty one if the instance is quiet or the stream ends.
func (r *Recording) follow(ctx context.Context) request {
	ended, stop := r.startFollowing(ctx, func() {})
	defer stop()
	for {
		before := r.copier.lines()
		select {
		case req := <-r.requests:
			return req
		case <-ended:
			return request{}
		case <-time.After(quietAfter):
			if r.copier.lines() == before && r.archive.cfg.Forward == nil {
				return request{}
			}
		}
	}
}

func (r *Recording) startFollowing(ctx context.Context, attached func()) (ended <-chan struct{}, stop func()) {
	ctx, cancel := context.WithCancel(ctx)
	done := make(chan struct{})
	go func() {
		defer close(done)
		_ = r.copier.copy(ctx, true, attached) // the next catchUp reports an error that lasts
	}()
	return done, func() { cancel(); <-done }
}

// finish answers the last request when the instance can be destroyed without a loss of output.
func (r *Recording) finish(ctx context.Context, last request, isActive bool) {
	r.copier.expectEnd()
	err := r.copier.catchUp(ctx)
	answer := sync.OnceFunc(func() { last.answer <- err })
	defer answer()
	if errors.Is(err, errSecrets) {
		r.copier.note("(not shown, because " + err.Error() + ")")
	} else if err != nil && r.copier.lines() > 0 {
		r.copier.note("(instar: the last lines may be missing: " + err.Error() + ")")
	}
	if err != nil || !last.isRunning {
		return
	}
	select {
	case r.archive.stopping <- struct{}{}:
		defer func() { <-r.archive.stopping }()
	default:
		if !isActive {
			return
		}
	}
	limit := lastLinesTimeout
	if r.copier.lines() == 0 {
		limit = attachTime
	}
	defer time.AfterFunc(limit, answer).Stop()
	ended, stop := r.startFollowing(ctx, answer)
	defer stop()
	for {
		select {
		case req := <-r.requests:
			req.answer <- r.copier.flush()
		case <-ended:
			return
		}
	}
}
