package instar

import (
	"context"
	"fmt"
	"math"
	"os"
	"path/filepath"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/prometheus/prometheus/promql"
	"github.com/prometheus/prometheus/tsdb"
	"github.com/prometheus/prometheus/util/compression"

	"github.com/instarhq/instar/sdk"
	"github.com/instarhq/instar/sdk/kit/durable"
	"github.com/instarhq/instar/sdk/kit/retry"
)

const (
	// outOfOrderWindow is how much older than the newest sample a sample may be. The database has no setting for
	// "unlimited".
	outOfOrderWindow = 100 * 365 * 24 * time.Hour
	// openWithin is how long open waits. The database first reads the samples that are not in blocks yet.
	openWithin   = 5 * time.Second
	reopenPause  = 5 * time.Second
	compactEvery = time.Hour
)

// database is the time-series database with its limits. It is reopened after a failed write, such as on a full disk,
// because an open database does not recover from a partial write.
type database struct {
	dir     string
	now     func() time.Time
	logger  hclog.Logger
	limits  atomic.Pointer[limits]
	expiry  expiry
	engine  *promql.Engine
	turns   chan struct{} // limits concurrent queries
	minFree uint64        // free disk space that writes must leave, in bytes
	ctx     context.Context
	stop    context.CancelFunc
	group   sync.WaitGroup

	mu      sync.Mutex
	current *handle // nil while it is being opened
	reason  error   // why current is nil
}

// handle is an open database with a count of its users.
type handle struct {
	*tsdb.DB
	users sync.RWMutex // read-locked by users, locked by close
}

// open opens the database in the background, and waits for it up to openWithin.
func open(stateDir string, l limits, now func() time.Time, logger hclog.Logger) *database {
	d := &database{
		dir: filepath.Join(stateDir, "samples"), now: now, logger: logger, engine: newEngine(),
		turns: make(chan struct{}, queriesAtOnce), minFree: minFreeDisk,
		reason: sdk.Unavailable(time.Second, "the newest samples are being read"),
	}
	d.limits.Store(&l)
	d.expiry = expiry{dir: d.dir, now: now, limits: &d.limits, since: map[string]time.Time{}}
	d.ctx, d.stop = context.WithCancel(context.Background())
	opened := make(chan struct{})
	d.group.Go(func() {
		d.openWithRetry()
		close(opened)
		d.compactOutOfOrder()
	})
	select {
	case <-opened:
	case <-time.After(openWithin):
	}
	return d
}

func (d *database) close() error {
	d.stop()
	d.group.Wait()
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.current == nil {
		return nil
	}
	h := d.current
	d.current, d.reason = nil, sdk.Unavailable(0, "the driver is closing")
	return h.close()
}

// close waits for the users and closes the database. On a full disk the database panics. No samples are lost then,
// because its log has them.
func (h *handle) close() (err error) {
	h.users.Lock()
	defer h.users.Unlock()
	defer func() {
		if cause := recover(); cause != nil {
			err = fmt.Errorf("%v", cause)
		}
	}()
	return h.Close()
}

// use returns the open database. The caller must call release.
func (d *database) use() (h *handle, release func(), err error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.current == nil {
		return nil, nil, d.reason
	}
	d.current.users.RLock()
	return d.current, d.current.users.RUnlock, nil
}

// reopen closes a database after a failed write, and opens it again in the background.
func (d *database) reopen(h *handle, reason error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.current != h || d.ctx.Err() != nil {
		return // another caller has done it already
	}
	d.current, d.reason = nil, reason
	d.group.Go(func() {
		if err := h.close(); err != nil {
			d.logger.Warn("closing the database has failed", "error", err)
		}
		d.openWithRetry()
	})
}

// openWithRetry retries until the database is open or the driver is closed.
func (d *database) openWithRetry() {
	for {
		db, err := d.openFiles()
		d.mu.Lock()
		if err == nil {
			d.current = &handle{DB: db}
			d.mu.Unlock()
			return
		}
		d.reason = sdk.Unavailable(reopenPause, "the database in %s cannot be opened: %w", d.dir, err)
		d.mu.Unlock()
		d.logger.Error("cannot open the database; retrying", "error", err)
		if retry.Pause(d.ctx, reopenPause) != nil {
			return
		}
	}
}

// maxFatalOpenings is how often the process may crash while it opens the database, for example because of too little
// memory. Then the samples that it reads at the start are deleted.
const maxFatalOpenings = 3

// openFiles opens the database. It deletes or moves unreadable files, because new samples matter more than old ones.
func (d *database) openFiles() (*tsdb.DB, error) {
	begun := d.dir + ".opening" // one byte for each attempt that has not ended
	defer func() { _ = os.Remove(begun) }()
	if former, err := os.ReadFile(begun); err == nil && len(former) >= maxFatalOpenings {
		d.logger.Error("the driver has crashed each time it read the samples of the last hours; continuing without them",
			"times", len(former))
		if err := d.dropNewest(); err != nil {
			return nil, err
		}
	} else if err := os.WriteFile(begun, append(former, '.'), 0o600); err != nil {
		return nil, err
	}
	db, err := d.openOnce()
	for _, remedy := range []struct {
		what string
		do   func() error
	}{{"continuing without the samples of the last hours", d.dropNewest}, {"starting with an empty one", d.moveDamaged}} {
		if err == nil || sdk.CodeOf(durable.Explain(err, d.dir)) == sdk.CodeUnavailable {
			break
		}
		d.logger.Error("the database is damaged; "+remedy.what, "dir", d.dir, "error", err)
		if err = remedy.do(); err == nil {
			db, err = d.openOnce()
		}
	}
	return db, err
}

func (d *database) openOnce() (*tsdb.DB, error) {
	if err := os.MkdirAll(d.dir, 0o700); err != nil {
		return nil, err
	}
	if err := d.checkFreeDisk(minOpenDisk); err != nil {
		return nil, err
	}
	options := tsdb.DefaultOptions()
	options.NoLockfile = true // the state directory has a lock
	options.WALCompression = compression.Snappy
	options.OutOfOrderTimeWindow = outOfOrderWindow.Milliseconds()
	options.MaxBlockDuration = max(options.MinBlockDuration, d.limits.Load().retention.Milliseconds()/10)
	options.BlocksToDelete = d.expiry.selectExpired
	options.RetentionDuration = 0 // expiry decides
	return tsdb.Open(d.dir, newSlogger(d.logger), nil, options, nil)
}

// dropNewest deletes the samples that are not in blocks yet.
func (d *database) dropNewest() error {
	for _, name := range recent {
		if err := os.RemoveAll(filepath.Join(d.dir, name)); err != nil {
			return err
		}
	}
	return nil
}

// moveDamaged renames the directory of a damaged database, so that it can be examined. It replaces an earlier one.
func (d *database) moveDamaged() error {
	damaged := d.dir + ".damaged"
	if err := os.RemoveAll(damaged); err != nil {
		return err
	}
	if err := os.Rename(d.dir, damaged); err != nil {
		return fmt.Errorf("rename the damaged database: %w", err)
	}
	return nil
}

// compactOutOfOrder writes out-of-order samples into blocks, if the newest sample is in the future because a clock was
// wrong. The database itself does it only when the newest sample gets newer.
func (d *database) compactOutOfOrder() {
	for retry.Pause(d.ctx, compactEvery) == nil {
		h, release, err := d.use()
		if err != nil {
			continue
		}
		if newest := h.Head().MaxTime(); newest != math.MinInt64 && newest > d.now().Add(maxAhead).UnixMilli() {
			if err := h.CompactOOOHead(d.ctx); err != nil && d.ctx.Err() == nil {
				d.logger.Warn("cannot write samples into blocks", "error", err)
			}
		}
		release()
	}
}
