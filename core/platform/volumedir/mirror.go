package volumedir

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"syscall"
	"time"
)

// compareEvery is how often a watched volume and its copies are walked anyway, for what has no event: a write through
// a hard link outside of the volume, a new mount in it, or damage to a copy.
const compareEvery = 6 * time.Hour

// Mirror is a directory that follows a volume, like a snapshot that is refreshed again and again. It is never synced:
// the first pass of a new Mirror compares everything. A round is CopyAhead, once or more, and then CopyRest.
type Mirror struct {
	From, To string
	// WatchFrom is the number of entries from which the kernel names the changes, so that passes need not walk; 0: never.
	WatchFrom int64
	Bytes     int64   // in its files, after the last pass
	Journal   Journal // up to the last CopyRest

	since   Mark              // from before the last CopyAhead
	exact   Mark              // all that is older is in the mirror; a pass ahead may miss a file that no event has named
	written map[string]Mark   // by path: the files that a pass ahead has copied since, with its mark
	sources map[string]uint64 // by path: the inode of the directory that the mirror's has come from
	entries int64             // at the last walk

	unsettled []uint64 // the unsettledID of each such file, sorted
	isAhead   bool     // during CopyAhead

	watcher  *watcher  // nil: each pass walks
	suspects suspects  // since the last CopyRest
	compared time.Time // when all was last walked for compareEvery
}

// Close stops watching the volume. The next round walks.
func (m *Mirror) Close() {
	if m.watcher != nil {
		m.watcher.close()
	}
	m.watcher, m.suspects, m.Journal, m.written = nil, suspects{}, Journal{}, nil
}

// CopyAhead is a pass during which programs may write. It refuses to fill the disk.
func (m *Mirror) CopyAhead(ctx context.Context) error {
	m.isAhead = true
	defer func() { m.isAhead = false }()

	wasLarge := m.isLarge()
	if err := m.passAhead(ctx); err != nil {
		return err
	}
	if !wasLarge && m.isLarge() { // the next walk begins to watch
		if err := m.passAhead(ctx); err != nil {
			return err
		}
	}

	if m.watcher != nil && m.suspects.names == nil {
		return m.narrowSuspects(ctx)
	}
	return nil
}

// narrowSuspects follows a walk that has watched each directory. It spares CopyRest a walk, for which programs would be
// frozen. A file that has no writer now cannot change without an event.
func (m *Mirror) narrowSuspects(ctx context.Context) error {
	open, _, err := findWriters(ctx, m.From, suspects{})
	if err != nil {
		return context.Cause(ctx) // CopyRest searches again
	}

	m.suspects = open
	return m.refresh(ctx, nil) // for the writers that have left before the search
}

func (m *Mirror) passAhead(ctx context.Context) error {
	next, err := NewMark(m.From)
	if err != nil {
		return err
	}

	m.startWatching()
	m.collect()
	only := m.suspects.names
	if time.Since(m.compared) > compareEvery {
		only, m.compared, m.Journal = nil, time.Now(), Journal{}
	}
	if err := m.checkRoom(only); err != nil {
		return err
	}

	m.since = next
	if err := m.refresh(ctx, only); err != nil {
		return err
	}
	if only == nil {
		m.exact = next
	}
	return nil
}

// CopyRest copies what has changed since the last CopyAhead began. The mirror is exact if nothing writes meanwhile.
func (m *Mirror) CopyRest(ctx context.Context) error {
	m.collect()
	if m.watcher == nil {
		return m.refresh(ctx, nil)
	}

	open, isNamed, err := findWriters(ctx, m.From, m.suspects)
	if err == nil && !isNamed {
		m.suspects = suspects{}
		open, _, err = findWriters(ctx, m.From, m.suspects)
	}
	if err != nil {
		m.Close()
		return m.refresh(ctx, nil)
	}

	if err := m.refresh(ctx, m.suspects.names); err != nil || m.watcher == nil {
		return err
	}
	m.suspects, m.exact = open, m.since
	clear(m.written)
	m.Journal.endRound()
	return nil
}

func (m *Mirror) isLarge() bool { return m.WatchFrom > 0 && m.entries >= m.WatchFrom }

func (m *Mirror) startWatching() {
	if !m.isLarge() {
		m.Close()
	} else if m.watcher == nil {
		m.watcher, _ = newWatcher() // without one, passes walk
		m.written = map[string]Mark{}
	}
}

// collect adds the latest events to the suspects.
func (m *Mirror) collect() {
	if m.watcher == nil {
		return
	}
	if m.exact.validated().Time.IsZero() {
		m.Close()
		return
	}

	m.suspects = m.suspects.union(m.watcher.take(m.From))
	if len(m.suspects.files) > maxNames { // rounds have failed for long
		m.suspects = suspects{}
	}
}

// refresh is one pass over some entries.
func (m *Mirror) refresh(ctx context.Context, only named) error {
	r := &refresher{
		since: m.exact.validated(), known: m.unsettled, isAhead: m.isAhead,
		mirror: m, journal: &m.Journal, only: only, visited: m.sources,
	}
	if only == nil {
		r.visited = map[string]uint64{}
	}

	err := r.refreshTree(ctx, m.From, m.To)
	if errors.Is(err, errLinked) {
		return m.refresh(ctx, nil)
	}
	if err != nil {
		m.sources = nil // the pass after an interrupted one compares everything
		m.Close()
		return err
	}

	slices.Sort(r.seen) // a file with a writer is a suspect, so each pass visits it
	m.sources, m.unsettled, m.Bytes = r.visited, r.seen, max(0, m.Bytes+r.grown)
	if only == nil {
		m.Bytes, m.entries = r.sum.Bytes, r.sum.Files+int64(len(r.visited))
	}
	_, err = Existing(m.From) // refreshTree takes a missing volume for an empty one
	return err
}

// enter watches a directory before a pass reads it. It reports whether the mirror has this directory at that path.
func (m *Mirror) enter(dir *os.File, path string, stat *syscall.Stat_t) bool {
	if m.watcher != nil {
		count, err := m.watcher.watch(dir, path)
		hasManyDeleted := int64(count) > 2*m.entries+maxNames
		if err != nil || stat.Dev != m.since.Device || hasManyDeleted {
			m.Close()
		}
	}

	if m.sources[path] != stat.Ino {
		delete(m.sources, path)
		return false
	}
	return true
}

// markOf returns the mark that is valid for a file in a known directory. m may be nil.
func (m *Mirror) markOf(path string, since Mark) Mark {
	if m != nil && !since.Time.IsZero() && m.written[path].Time.After(since.Time) {
		return m.written[path]
	}
	return since
}

// checkRoom measures both trees only before a walk. Each pass also stops before the disk is full.
func (m *Mirror) checkRoom(only named) error {
	dir := filepath.Dir(m.To)
	if only != nil || sharesBlocks(m.From, dir) {
		return CheckRoom(dir, Usage{})
	}
	needs, err := diskUsage(m.From)
	if err != nil {
		return err
	}
	has, err := diskUsage(m.To)
	if err != nil {
		return err
	}
	return CheckRoom(dir, needs.Beyond(has))
}
