// Package archive keeps the output of one node's instances in files, within a size and an age.
//
// The drivers have the output first, and delete it with the instance. A Recording copies it from there (recording.go),
// and continues after its last line (position.go). The files are plain text (segment.go). A search reads them from
// start to end: there is no index (search.go). Nothing is synced, so a power cut may lose the last lines.
package archive

import (
	"cmp"
	"errors"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"
	"golang.org/x/sys/unix"

	"github.com/instarhq/instar/core"
)

// The limits of a node whose configuration has none.
const (
	DefaultSize = 1 << 30
	DefaultAge  = 7 * 24 * time.Hour
)

const (
	// maxSegments limits the files of a service, and so the memory of a search. A crash loop makes many small ones.
	maxSegments = 10_000
	// blockSize is what the smallest file takes on disk.
	blockSize = 4 << 10
	// maxReads limits the concurrent reads from drivers that do not follow.
	maxReads = 8
	// maxStopping limits the quiet instances that are followed while they stop. A rollout may stop thousands at once.
	maxStopping = 32
)

// Limits bound an archive. Zero values mean the defaults.
type Limits struct {
	Size     int64
	Age      time.Duration
	Disabled bool // no line is stored
}

// Config configures an Archive.
type Config struct {
	Limits
	Dir  string // may be empty if the archive is disabled
	Node string
	// Forward gets each new line. It may be nil.
	Forward func(service string, entry core.LogEntry)
	Logger  hclog.Logger
}

// Archive is the output of a node.
type Archive struct {
	cfg             Config
	reads, stopping chan struct{}

	pruning sync.Mutex
	written atomic.Int64 // bytes since the last Prune

	mu         sync.Mutex
	recordings map[string]map[string]*Recording // by service and instance
}

// New returns the archive in a directory, which need not exist.
func New(cfg Config) *Archive {
	cfg.Size, cfg.Age = cmp.Or(cfg.Size, DefaultSize), cmp.Or(cfg.Age, DefaultAge)
	a := &Archive{
		cfg: cfg, recordings: map[string]map[string]*Recording{},
		reads: make(chan struct{}, maxReads), stopping: make(chan struct{}, maxStopping),
	}
	if cfg.Dir != "" {
		a.convertEnded()
	}
	return a
}

// oldest returns the time before which lines have expired.
func (a *Archive) oldest() time.Time { return time.Now().Add(-a.cfg.Age) }

// segmentSize is the size at which a new file begins. The archive may exceed its limit by so much.
func (a *Archive) segmentSize() int64 { return min(a.cfg.Size/16, 4<<20) }

// countWritten prunes the archive whenever it has grown by a segment.
func (a *Archive) countWritten(size int64) error {
	if a.written.Add(size) < a.segmentSize() {
		return nil
	}
	a.pruning.Lock()
	defer a.pruning.Unlock()
	if a.written.Load() < a.segmentSize() {
		return nil // another writer has pruned meanwhile
	}
	return a.pruneLocked()
}

// usage is what a service has in the archive.
type usage struct {
	service  string
	segments []segment // by their last write
	size     int64
}

func (u *usage) removeOldest() (freed int64, err error) {
	oldest := u.segments[0]
	u.segments, u.size = u.segments[1:], u.size-oldest.size
	return oldest.size, remove(oldest.path)
}

// Prune removes expired output. While the rest is too large, the largest service loses its oldest file, so that a noisy
// service does not displace the others.
func (a *Archive) Prune() error {
	a.pruning.Lock()
	defer a.pruning.Unlock()
	return a.pruneLocked()
}

func (a *Archive) pruneLocked() error {
	a.written.Store(0)
	services, _ := os.ReadDir(a.cfg.Dir) // a missing directory is empty
	var (
		all    []*usage
		total  int64
		failed error
	)
	for _, service := range services {
		u, err := a.removeExpired(service.Name())
		all, total, failed = append(all, u), total+u.size, cmp.Or(failed, err)
	}
	for limit := a.sizeLimit(total); total > limit; {
		freed, err := a.displaceOldest(slices.MaxFunc(all, func(a, b *usage) int { return cmp.Compare(a.size, b.size) }))
		total, failed = total-freed, cmp.Or(failed, err)
	}
	return failed
}

// sizeLimit leaves three quarters of the available space to the store and the volumes.
func (a *Archive) sizeLimit(used int64) int64 {
	if a.cfg.Disabled {
		return 0
	}
	var disk unix.Statfs_t
	if unix.Statfs(a.cfg.Dir, &disk) != nil {
		return a.cfg.Size
	}
	return min(a.cfg.Size, (used+int64(disk.Bavail*uint64(disk.Bsize)))/4)
}

// removeExpired returns what is left of a service.
func (a *Archive) removeExpired(service string) (u *usage, failed error) {
	segments, positions := a.list(service)
	slices.SortStableFunc(segments, func(a, b segment) int { return a.modified.Compare(b.modified) })
	u = &usage{service: service, segments: segments}
	for _, s := range segments {
		u.size += s.size
	}
	for len(u.segments) > 0 && u.segments[0].modified.Before(a.oldest()) {
		_, err := u.removeOldest()
		failed = cmp.Or(failed, err)
	}
	for len(u.segments) > maxSegments {
		_, err := a.displaceOldest(u)
		failed = cmp.Or(failed, err)
	}
	running := a.recordingsOf(service)
	for instance, modified := range positions {
		if running[instance] == nil && modified.Before(a.oldest()) {
			failed = cmp.Or(failed, remove(a.positionPath(service, instance)))
		}
	}
	if len(running) == 0 {
		_ = os.Remove(filepath.Join(a.cfg.Dir, service)) // fails unless it is empty
	}
	return u, failed
}

func (a *Archive) recordingsOf(service string) map[string]*Recording {
	a.mu.Lock()
	defer a.mu.Unlock()
	return maps.Clone(a.recordings[service])
}

func (a *Archive) addRecording(r *Recording) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.recordings[r.source.Service] == nil {
		a.recordings[r.source.Service] = map[string]*Recording{}
	}
	a.recordings[r.source.Service][r.source.Instance] = r
}

func (a *Archive) removeRecording(r *Recording) {
	a.mu.Lock()
	defer a.mu.Unlock()
	ofService := a.recordings[r.source.Service]
	if ofService[r.source.Instance] == r {
		delete(ofService, r.source.Instance)
	}
	if len(ofService) == 0 {
		delete(a.recordings, r.source.Service)
	}
}

func remove(path string) error {
	if err := os.Remove(path); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return nil
}
