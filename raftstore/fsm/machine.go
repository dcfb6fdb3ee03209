package fsm

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"sync"
	"sync/atomic"
	"time"

	bolt "go.etcd.io/bbolt"
	"golang.org/x/sys/unix"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/audit"
	"github.com/instarhq/instar/sdk/kit/durable"
)

// Options configure a machine. The zero value is right except for tests.
type Options struct {
	// Window replaces DefaultWindow in a new file. It must be the same on all nodes of a cluster.
	Window uint64
	// VerifyBytes is the maximum file size for which Open verifies every record. For larger files, it verifies the
	// structure, the current objects and the newest records, and the caller can use Verify. Default 64 MiB, which needs
	// less than half a second.
	VerifyBytes int64
	// OpenDamaged lets Open correct damaged indexes, and accept damaged records. Reads of those fail until Mend has
	// repaired them.
	OpenDamaged bool

	// AfterFunc is time.AfterFunc. It determines only when the file is written, and when a write takes too long. Without
	// it, the file is written at FlushBytes, by Flush, and by Close.
	AfterFunc func(time.Duration, func()) *time.Timer
	// FlushEvery is the maximum time for which applied changes are only in memory; default 100ms. After a crash they are
	// applied again from Raft's log.
	FlushEvery time.Duration
	// FlushBytes is the amount in memory that starts a flush immediately. Default 4 MiB.
	FlushBytes int
	// PendingBytes is the amount in memory at which Apply waits. It includes the maps and slices, so that it also limits
	// the number of records. Default 32 MiB.
	PendingBytes int
	// Stall is the timeout for writing FlushBytes to the file. A larger write has proportionally more time. Default 20s.
	Stall time.Duration
	// Failed, if not nil, is called once with the reason why the machine has stopped.
	Failed func(error)
}

func (o *Options) complete() {
	o.VerifyBytes = cmp.Or(o.VerifyBytes, defaultVerifyBytes)
	o.Window = cmp.Or(o.Window, DefaultWindow)
	o.FlushEvery = cmp.Or(o.FlushEvery, defaultFlushEvery)
	o.FlushBytes = cmp.Or(o.FlushBytes, defaultFlushBytes)
	o.PendingBytes = cmp.Or(o.PendingBytes, defaultPendingBytes)
	o.Stall = cmp.Or(o.Stall, defaultStall)
}

const (
	defaultVerifyBytes  = 64 << 20
	defaultFlushEvery   = 100 * time.Millisecond
	defaultFlushBytes   = 4 << 20
	defaultPendingBytes = 32 << 20
	defaultStall        = 20 * time.Second

	// growBytes is the amount by which the file grows.
	growBytes = 4 << 20
	// lockPatience is short, because the caller of Open has already locked the directory.
	lockPatience = 5 * time.Second
)

// Machine is the state machine with one bbolt file. The file is slightly behind: the latest changes are only in memory
// and in Raft's log. Apply and Install must not run concurrently. All other methods can be called at any time.
type Machine struct {
	path    string
	options Options

	upkeep   sync.Mutex // held while the file is mended, packed or compacted; locked before flush
	flush    sync.Mutex // held while the file is written or replaced; locked before applying
	applying sync.Mutex // held while a batch is applied; locked before mu
	tree     audit.Frontier

	mu            sync.RWMutex // held for short times: never during disk access
	file          *file        // nil: closed
	growing       *pending     // Apply writes to it
	flushing      *pending     // is being written to the file; nil: none
	position      Position     // of the latest applied record
	durable       Position     // of the file
	durableBefore Position
	identity      Identity
	changed       chan struct{} // closed and replaced after every batch
	room          chan struct{} // closed and replaced after every flush
	epoch         uint64        // number of Installs: a feed must restart after one
	failure       error         // after it, nothing is applied

	wake, urgent chan struct{} // requests for a flush, and for an immediate one
	suspicion    chan struct{} // see Suspicion
	failed       chan struct{} // closed after the failure
	stalled      atomic.Bool   // a write to the file hangs
	closing      chan struct{} // closed by Close
	closeOnce    sync.Once
	flusherEnded chan struct{}
	old          sync.WaitGroup // replaced files that still have readers
}

// file is an open file with its readers.
type file struct {
	*bolt.DB
	readers sync.WaitGroup // no additions after Machine.file has changed

	plain      *os.File // bbolt's own descriptor, because the path may lead to another file by now
	blocks     blockCache
	damage     atomic.Pointer[Damage] // what the last check has left; never nil
	nextToPack uint64                 // the first span that Pack has not tried; guarded by Machine.upkeep
}

// open opens a file for bbolt, and remembers the first one.
func (f *file) open(path string, flag int, mode os.FileMode) (*os.File, error) {
	plain, err := os.OpenFile(path, flag, mode)
	if f.plain == nil {
		f.plain = plain
	}
	return plain, err
}

// close waits for the readers.
func (f *file) close() error {
	f.readers.Wait()
	return f.Close()
}

// Open opens the file at path, or creates it. It verifies an existing file first. CodeCorrupt names the file and the
// position, and has a hint; the file is unchanged then.
func Open(path string, options Options) (*Machine, error) {
	options.complete()
	m := &Machine{
		path: path, options: options, changed: make(chan struct{}), room: make(chan struct{}),
		wake: make(chan struct{}, 1), urgent: make(chan struct{}, 1), failed: make(chan struct{}),
		closing: make(chan struct{}), flusherEnded: make(chan struct{}), suspicion: make(chan struct{}, 1),
	}
	_ = os.Remove(path + compactSuffix) // exists only after a crash
	var mended Mended
	switch info, err := os.Stat(path); {
	case errors.Is(err, fs.ErrNotExist):
		if err := create(path, options.Window); err != nil {
			return nil, fmt.Errorf("create %s: %w", path, err)
		}
	case err != nil:
		return nil, err
	default:
		err := checkFile(path, info.Size() <= options.VerifyBytes)
		if options.OpenDamaged && core.CodeOf(err) == core.CodeCorrupt {
			mended, err = mendFile(context.Background(), path)
		}
		if err != nil {
			return nil, err
		}
	}
	now, err := openFile(path)
	if err != nil {
		return nil, err
	}
	if mended.Found.Err() != nil {
		now.file.damage.Store(&mended.Left)
	}
	m.use(now)
	go m.runFlusher()
	return m, nil
}

// create creates an empty file with a temporary name first, so that the file is complete after a crash, or does not
// exist.
func create(path string, window uint64) error {
	temporary := path + ".new"
	if err := os.Remove(temporary); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	db, err := bolt.Open(temporary, 0o600, &bolt.Options{NoFreelistSync: true, FreelistType: bolt.FreelistMapType})
	if err != nil {
		return err
	}
	err = db.Update(func(tx *bolt.Tx) error {
		for _, name := range buckets {
			if _, err := tx.CreateBucket(name); err != nil {
				return err
			}
		}
		empty := Position{Window: window, Root: audit.EmptyRoot()}
		return tx.Bucket(bucketState).Put(keyPosition, empty.encode(Format))
	})
	if err := errors.Join(err, db.Close()); err != nil {
		return err
	}
	return durable.Rename(temporary, path)
}

// opened is a file with its data in memory.
type opened struct {
	file     *file
	position Position
	identity Identity
	tree     audit.Frontier
}

func openFile(path string) (*opened, error) {
	size := int64(0)
	if info, err := os.Stat(path); err == nil {
		size = info.Size()
	}
	var addresses unix.Rlimit
	if err := unix.Getrlimit(unix.RLIMIT_AS, &addresses); err != nil {
		return nil, fmt.Errorf("read the limit of address space: %w", err)
	}
	o := &opened{file: &file{}}
	err := guard(path, func() error {
		db, err := bolt.Open(path, 0o600, &bolt.Options{
			// The list of free pages is computed at each start, so that it need neither be written nor trusted.
			NoFreelistSync: true, FreelistType: bolt.FreelistMapType,
			InitialMmapSize: mapSize(size, addresses.Cur), Timeout: lockPatience, NoStatistics: true,
			OpenFile: o.file.open,
		})
		if err != nil {
			return fmt.Errorf("open: %w", err)
		}
		db.AllocSize = growBytes
		if err := db.View(o.load); err != nil {
			return errors.Join(err, db.Close())
		}
		o.file.DB = db
		return nil
	})
	return o, err
}

func (o *opened) load(tx *bolt.Tx) (err error) {
	o.position, err = readPosition(tx)
	if err != nil {
		return err
	}
	o.identity, err = readIdentity(tx)
	if err != nil {
		return err
	}
	o.file.damage.Store(&Damage{Holes: readHoles(tx)})
	nodes := func(level uint, index uint64) (core.Hash, error) { return treeNode(tx, level, index) }
	o.tree, err = audit.FrontierAt(nodes, o.position.Seq)
	return err
}

// use makes a file the machine's. The caller is Open, or holds applying and mu.
func (m *Machine) use(o *opened) {
	m.file, m.position, m.identity, m.tree = o.file, o.position, o.identity, o.tree
	m.durable, m.durableBefore = o.position, Position{}
	m.growing, m.flushing = newPending(o.position), nil
}

// Close flushes and closes the file. It waits for current readers. If a write hangs, it does not wait, and the file
// stays open.
func (m *Machine) Close() (err error) {
	m.closeOnce.Do(func() { err = m.close() })
	return err
}

func (m *Machine) close() error {
	close(m.closing)
	select {
	case <-m.flusherEnded:
	case <-m.failed:
	}
	if m.stalled.Load() {
		return m.Failure()
	}
	m.flush.Lock() // after a failed write, its end
	defer m.flush.Unlock()
	m.mu.Lock()
	file := m.file
	m.file = nil
	close(m.changed) // wakes feeds, which then see that the machine is closed
	m.changed = make(chan struct{})
	m.mu.Unlock()
	err := file.close()
	m.old.Wait()
	return err
}

func (m *Machine) isClosed() bool {
	m.mu.RLock()
	defer m.mu.RUnlock()
	return m.file == nil
}

// Position returns the position of the machine.
func (m *Machine) Position() Position {
	m.mu.RLock()
	defer m.mu.RUnlock()
	return m.position
}

// Identity returns the identity of the log; zero if the cluster has none yet.
func (m *Machine) Identity() Identity {
	m.mu.RLock()
	defer m.mu.RUnlock()
	return m.identity
}

// Failure returns the reason why the machine has stopped, or nil.
func (m *Machine) Failure() error {
	m.mu.RLock()
	defer m.mu.RUnlock()
	return m.failure
}

// Changed is closed after the next batch, Install or Close.
func (m *Machine) Changed() <-chan struct{} {
	m.mu.RLock()
	defer m.mu.RUnlock()
	return m.changed
}
