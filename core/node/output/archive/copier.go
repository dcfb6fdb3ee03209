package archive

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"sync"
	"sync/atomic"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/sdk"
	"github.com/instarhq/instar/sdk/kit/durable"
	"github.com/instarhq/instar/sdk/kit/logline"
)

const (
	// flushAfter is how long a line may stay in memory.
	flushAfter = time.Second
	// A read asks for the last shortTail lines. If they do not reach back to the position it asks for longTail, then all.
	shortTail = 1000
	longTail  = 50_000
	// overlap is how far before the position a read must begin, because the two streams are not exactly in order.
	overlap = 100 * time.Millisecond
	// readTimeout ends a read that does not follow.
	readTimeout = 10 * time.Minute
)

var (
	errSecrets = errors.New("its secrets could not be removed")
	errGap     = errors.New("the read begins after the position")
)

// copier moves the new lines of one instance from its driver to the archive. One read runs at a time.
type copier struct {
	archive *Archive
	source  Source
	bytes   atomic.Int64 // of the lines that this process has copied

	mu       sync.Mutex
	writer   writer
	position position    // includes the writer's buffer
	flushed  position    // without it
	timer    *time.Timer // for the next flush; nil if none is needed
	failed   error       // of a write during this read
	isEnding bool        // the position is not worth saving
	// forwarded is the number of lines that were forwarded. After a failed write, lines are read a second time.
	forwarded int
}

func newCopier(a *Archive, s Source) *copier {
	c := &copier{
		archive: a, source: s, writer: writer{archive: a, service: s.Service, instance: s.Instance, revision: s.Revision},
	}
	if durable.ReadJSON(c.positionPath(), &c.position) != nil {
		c.position = position{} // a new instance, or a damaged file: copy everything
	}
	c.flushed = c.position
	return c
}

func (c *copier) positionPath() string {
	return c.archive.positionPath(c.source.Service, c.source.Instance)
}

// lines returns the number of copied lines.
func (c *copier) lines() int {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.position.Lines
}

func (c *copier) expectEnd() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.isEnding = true
}

// catchUp copies the lines that the driver has now.
func (c *copier) catchUp(ctx context.Context) error {
	select {
	case c.archive.reads <- struct{}{}:
	case <-ctx.Done():
		return ctx.Err()
	}
	release := sync.OnceFunc(func() { <-c.archive.reads })
	defer release()
	defer time.AfterFunc(catchUpTimeout/4, release).Stop() // a slow driver must not block the others
	ctx, cancel := context.WithTimeout(ctx, readTimeout)
	defer cancel()
	err := c.copy(ctx, false, func() {})
	if code := sdk.CodeOf(err); !errors.Is(err, errSecrets) && (code == sdk.CodeNotFound || code == sdk.CodeUnsupported) {
		return nil // there is no output
	}
	return err
}

// copy reads as few old lines as possible. It calls attached when the driver has begun to send.
func (c *copier) copy(ctx context.Context, follow bool, attached func()) (err error) {
	c.mu.Lock()
	from := c.position
	c.failed = nil
	c.mu.Unlock()
	tails := []int{shortTail, longTail, 0}
	if from.Lines < shortTail || from.newest().IsZero() {
		tails = []int{0}
	}
	for _, tail := range tails {
		// The beginning of a line may end in the middle of a secret, which the hider would not recognize.
		err = c.read(ctx, sdk.LogOptions{Follow: follow, Tail: tail, WholeLines: true}, &from, attached)
		if !errors.Is(err, errGap) {
			break
		}
	}
	return cmp.Or(c.flush(), err)
}

func (c *copier) read(ctx context.Context, opts sdk.LogOptions, from *position, attached func()) error {
	seekers := c.newSeekers(from)
	var (
		hider    *Hider
		refused  error
		hasBegun bool
	)
	err := c.source.Logs(ctx, opts, func(out sdk.LogLine) error {
		line := core.LogLine(out)
		if !hasBegun {
			hider, refused = c.begin(ctx, line, opts.Tail, from)
			if refused != nil {
				return refused
			}
			hasBegun = true
			attached()
		}
		line.Text = hider.Replace(line.Text)
		c.mu.Lock()
		defer c.mu.Unlock()
		seekers[streamIndex(line)].add(line)
		return c.failed
	})
	if err != nil || refused != nil {
		return cmp.Or(refused, err)
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	seekers[0].release()
	seekers[1].release()
	return nil
}

// newSeekers returns the seekers of a read. If it has none of the copied lines, they store a line that names the gap.
func (c *copier) newSeekers(from *position) *[2]seeker {
	seekers := &[2]seeker{{copied: from.Streams[0]}, {copied: from.Streams[1]}}
	mayHaveGap := from.Streams[0].Count+from.Streams[1].Count > 0
	emit := func(line markedLine) {
		// A new line of one stream may come before the copied lines of the other.
		isLater := line.Time.After(from.newest()) || line.Time.IsZero() && from.Streams[streamIndex(line.LogLine)].Count > 0
		hasOverlap := seekers[0].hasOverlap || seekers[1].hasOverlap
		hasGap := mayHaveGap && isLater && !hasOverlap
		if hasGap && line.Text != logline.Dropped {
			gap := core.LogLine{Time: line.Time, Stream: line.Stream, Text: logline.Dropped}
			c.store(markedLine{gap, c.position.Streams[streamIndex(gap)]})
		}
		mayHaveGap = false
		c.store(line)
	}
	seekers[0].emit, seekers[1].emit = emit, emit
	return seekers
}

// begin checks the first line of a read, and returns what removes the secrets.
func (c *copier) begin(ctx context.Context, first core.LogLine, tail int, from *position) (*Hider, error) {
	if tail > 0 && (first.Time.IsZero() || first.Time.After(from.newest().Add(-overlap))) {
		return nil, errGap
	}
	hider, err := c.source.Hider(ctx)
	if err != nil {
		return nil, fmt.Errorf("%w: %w", errSecrets, err)
	}
	return hider, nil
}

// store takes a new line. The caller holds the lock.
func (c *copier) store(marked markedLine) {
	if c.failed != nil {
		return
	}
	line, p := marked.LogLine, &c.position
	p.Streams[streamIndex(line)] = marked.mark
	p.Lines++
	c.bytes.Add(int64(len(line.Text)))
	// A line without a time is as old as the one before it. If the driver gives no times, it gets the current one.
	now := time.Now()
	if p.newest().IsZero() || line.Time.After(now) {
		line.Time = now
	}
	line.Time = later(line.Time, p.Stored.Add(time.Nanosecond)).UTC()
	p.Stored = line.Time
	if now.Sub(line.Time) < c.archive.cfg.Age {
		c.writer.add(line)
		c.forward(line)
	}
	if c.writer.isFull() {
		c.flushLocked()
	} else if c.timer == nil {
		c.timer = time.AfterFunc(flushAfter, func() { _ = c.flush() }) // the read returns the error
	}
}

func (c *copier) forward(line core.LogLine) {
	if cfg := &c.archive.cfg; cfg.Forward != nil && c.position.Lines > c.forwarded {
		c.forwarded = c.position.Lines
		cfg.Forward(c.source.Service,
			core.LogEntry{Instance: c.source.Instance, Revision: c.source.Revision, Node: cfg.Node, Line: line})
	}
}

// note adds a line of instar's own.
func (c *copier) note(text string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.store(markedLine{core.LogLine{Time: time.Now(), Stream: "stderr", Text: text}, c.position.Streams[1]})
	c.flushLocked()
}

func (c *copier) flush() error {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.flushLocked()
	return c.failed
}

func (c *copier) flushLocked() {
	if c.timer != nil {
		c.timer.Stop()
		c.timer = nil
	}
	if c.position.Lines == c.flushed.Lines {
		return
	}
	if err := c.writer.flush(); err != nil {
		c.archive.cfg.Logger.Warn("cannot keep the output of an instance", "instance", c.source.Instance, "error", err)
		c.position, c.failed = c.flushed, err // the next read gets these lines again
		return
	}
	c.flushed = c.position
	if !c.isEnding {
		c.savePosition()
	}
}

// positionSize is the size of a position's file. It is overwritten in place, which also works on a full disk.
const positionSize = 512

// savePosition ignores errors: without the file, lines are repeated after a restart.
func (c *copier) savePosition() {
	data, _ := json.Marshal(c.flushed)
	_ = os.MkdirAll(filepath.Dir(c.positionPath()), 0o700)
	if file, err := os.OpenFile(c.positionPath(), os.O_WRONLY|os.O_CREATE, 0o600); err == nil {
		_, _ = fmt.Fprintf(file, "%-*s", positionSize, data)
		_ = file.Close()
	}
}

// close follows the last read. The last segment of a destroyed instance gets the time of the end.
func (c *copier) close(isDestroyed bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	switch {
	case c.flushed.Lines == 0:
	case isDestroyed:
		last := c.writer.current.path
		if last == "" { // it was written before a restart
			paths, _ := filepath.Glob(filepath.Join(c.archive.cfg.Dir, c.source.Service, c.source.Instance+".*.log"))
			for _, path := range paths {
				last = max(last, path)
			}
		}
		_ = os.Chtimes(last, time.Time{}, time.Now()) // it may have been pruned
		_ = remove(c.positionPath())                  // else Prune does that
	case c.isEnding:
		c.savePosition()
	}
}
