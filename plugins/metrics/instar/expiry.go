package instar

import (
	"cmp"
	"path/filepath"
	"slices"
	"sync/atomic"
	"time"

	"github.com/oklog/ulid/v2"
	"github.com/prometheus/prometheus/tsdb"
	"github.com/prometheus/prometheus/tsdb/fileutil"
)

// expiryDelay is how long a block must be too old before it is deleted, so that a clock that is wrong for a moment does
// not delete old samples.
const expiryDelay = time.Hour

// expiry selects the blocks to delete. The database calls it from one goroutine at a time.
type expiry struct {
	dir    string
	now    func() time.Time
	limits *atomic.Pointer[limits]
	since  map[string]time.Time // when a block was first seen to be too old, by the monotonic clock
}

// selectExpired returns the blocks that are too old, or that exceed max_size.
func (e *expiry) selectExpired(blocks []*tsdb.Block) map[ulid.ULID]struct{} {
	newestFirst := slices.SortedFunc(slices.Values(blocks), func(a, b *tsdb.Block) int {
		return cmp.Compare(b.Meta().MaxTime, a.Meta().MaxTime)
	})
	allowed, gone := e.limits.Load(), map[ulid.ULID]struct{}{}
	oldest := e.now().Add(-allowed.retention).UnixMilli()
	old := map[string]time.Time{}
	size := e.recentSize()
	for _, b := range newestFirst {
		id := b.Meta().ULID
		if b.Meta().Compaction.Deletable { // a larger block has its samples
			gone[id] = struct{}{}
			continue
		}
		if b.Meta().MaxTime <= oldest {
			since, known := e.since[id.String()]
			if !known {
				since = time.Now()
			}
			old[id.String()] = since
			if time.Since(since) >= expiryDelay {
				gone[id] = struct{}{}
				continue
			}
		}
		size += b.Size()
		if size > allowed.size {
			gone[id] = struct{}{}
		}
	}
	e.since = old
	return gone
}

// recent has the directories of samples that are not in blocks yet.
var recent = []string{"wal", "wbl", "chunks_head"}

// recentSize returns the size of the samples that are not in blocks yet.
func (e *expiry) recentSize() (size int64) {
	for _, name := range recent {
		if n, err := fileutil.DirSize(filepath.Join(e.dir, name)); err == nil {
			// an error means that it does not exist, or changes just now
			size += n
		}
	}
	return size
}
