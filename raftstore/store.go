package raftstore

import (
	"context"
	"crypto/rand"
	"encoding/hex"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/raftstore/fsm"
)

// Store is the core.Store of one node. It is safe for concurrent use.
type Store struct {
	config    Config
	dir       *dir
	machine   *fsm.Machine
	log       *durableLog
	transport raft.Transport
	adapter   *adapter
	raft      *raft.Raft // set once, in start
	queue     *queue
	leader    leadership
	barriers  barriers
	history   comparisons
	settling  single
	election  election
	installs  installs // watch's alone
	laggards  laggards
	scrubber  scrubber
	repairMu  sync.Mutex // repairs from snapshots share one file
	restoreMu sync.Mutex // so do restores

	mute         mute
	proposing    atomic.Int32 // groups that Raft has not answered
	isInstalling atomic.Bool  // Raft is installing a restored state

	stopping context.Context // ends with Close or a failure
	stop     context.CancelCauseFunc
	work     sync.WaitGroup

	raftMu      sync.Mutex // between start and shutdownRaft
	raftStopped bool
	endRaft     func() error  // shuts Raft down once; each call returns when its goroutines have ended
	raftEnded   chan struct{} // closed after that

	failOnce sync.Once
	failed   chan error // receives one error and is closed

	closeOnce sync.Once
	closeErr  error
}

var _ core.Store = (*Store)(nil)

// shutdownPatience is the timeout of Close when a disk hangs.
const shutdownPatience = 10 * time.Second

// Open opens the store in config.Dir, or starts a new cluster there. It verifies all files first. CodeCorrupt names the
// damaged file and has a hint. CodeUnsupported means a newer format, and CodeUnavailable that another process uses the
// directory. A single node accepts writes when Open returns. Otherwise the cluster elects a leader in the background.
// ctx limits only Open.
func Open(ctx context.Context, config Config) (*Store, error) {
	if err := config.complete(); err != nil {
		return nil, err
	}
	s := newStore(config)
	alone, err := s.openFiles()
	if err == nil {
		err = s.start()
	}
	if err == nil && alone {
		err = s.leadAlone(ctx)
	}
	if err != nil {
		return nil, errors.Join(err, s.Close())
	}
	return s, nil
}

func newStore(config Config) *Store {
	s := &Store{config: config, failed: make(chan error, 1), queue: newQueue(config.Now, config.Node)}
	s.leader.init()
	s.raftEnded = make(chan struct{})

	// Only the first shutdown of Raft waits for its goroutines. After a failure, Close is the second caller, and must not
	// close the files under them.
	s.endRaft = sync.OnceValue(func() error {
		defer close(s.raftEnded)
		future := s.raft.Shutdown()
		err := closeTransport(s.transport) // ends requests to unreachable nodes, for which Raft waits
		return errors.Join(err, future.Error())
	})

	s.history.wake = make(chan struct{}, 1)
	s.stopping, s.stop = context.WithCancelCause(context.Background())
	return s
}

// openFiles opens all files, and starts a new cluster if they are empty.
func (s *Store) openFiles() (alone bool, err error) {
	s.dir, err = openDir(s.config.Dir, s.config.Node)
	if err != nil {
		return false, err
	}
	if err := s.checkNotForked(); err != nil && !s.config.isRecovering {
		return false, err
	}
	if !s.dir.has(stateFile) && s.dir.has(raftDir+"/"+metaFile) {
		s.config.Logger.Warn("the state file is missing, rebuilding it from the log", "file", s.dir.file(stateFile))
	}
	s.dir.removeLeftovers()
	options := s.config.FSM
	options.AfterFunc, options.Failed, options.Stall = time.AfterFunc, s.fail, s.config.DiskStall
	s.machine, err = fsm.Open(s.dir.file(stateFile), options)
	if err != nil {
		return false, withRemains(err, fsm.Position{})
	}
	identity := s.machine.Identity()
	if s.config.Cluster != "" && identity.ID != "" && s.config.Cluster != identity.Cluster {
		return false, core.Errorf(core.CodeInvalid, "%s belongs to cluster %q, not to %q",
			s.config.Dir, identity.Cluster, s.config.Cluster).
			WithHint("give each cluster a directory of its own")
	}
	s.log, err = openCheckedLog(s.dir, s.machine.Position(), &s.config, s.fail)
	if err != nil {
		return false, withRemains(err, s.machine.Position())
	}
	s.log.keep = func() uint64 {
		_, before := s.machine.Durable()
		return before.RaftIndex
	}
	s.adapter = &adapter{machine: s.machine, fail: s.fail, sources: s.sourcesOf, checkReceived: s.checkReceived}
	s.log.checkCut = s.checkCut
	s.transport = s.config.Transport
	if s.transport == nil {
		_, s.transport = raft.NewInmemTransport(raft.ServerAddress(s.config.Node))
	}
	return s.bootstrap()
}

// bootstrap starts a cluster in an empty directory, and reports whether this node is the only voter.
func (s *Store) bootstrap() (alone bool, err error) {
	config := s.config.raft(nil)
	empty, err := s.empty()
	if err != nil {
		return false, err
	}
	if empty && !s.config.Join {
		voters := s.config.Voters
		if len(voters) == 0 {
			voters = []raft.Server{{ID: config.LocalID, Address: s.transport.LocalAddr()}}
		}
		if err := s.beginLog(raft.Configuration{Servers: voters}); err != nil {
			return false, fmt.Errorf("begin a cluster in %s: %w", s.config.Dir, err)
		}
	}
	var members raft.Configuration
	err = s.makeRaft(func() (err error) {
		members, err = raft.GetConfiguration(config, s.adapter, s.log, s.log, s.adapter,
			quiet(s.transport, s.stopping.Done(), nil)) // it sends nothing
		return err
	})
	if err != nil {
		return false, fmt.Errorf("read the members: %w", err)
	}
	voters := 0
	for _, server := range members.Servers {
		if server.Suffrage == raft.Voter {
			voters++
			alone = server.ID == config.LocalID
		}
	}
	return alone && voters == 1, nil
}

const currentTerm = "CurrentTerm" // Raft's key

// empty reports whether the directory has never belonged to a cluster. The first leader of a cluster always has a term
// above 1, so term 1 without an entry remains after a crash in beginLog.
func (s *Store) empty() (bool, error) {
	term, err := s.log.GetUint64([]byte(currentTerm))
	if err != nil {
		return false, err
	}
	last, err := s.log.LastIndex()
	return last == 0 && term <= 1 && s.machine.Position().RaftIndex == 0, err
}

// beginLog does the same as raft.BootstrapCluster, but can be repeated if the process has ended between its two steps.
func (s *Store) beginLog(members raft.Configuration) error {
	if err := s.log.WAL.SetUint64([]byte(currentTerm), 1); err != nil {
		return err
	}
	return s.log.StoreLog(&raft.Log{
		Index: 1, Term: 1, Type: raft.LogConfiguration, Data: raft.EncodeConfiguration(members),
	})
}

func (s *Store) start() (err error) {
	notify := make(chan bool, 16)
	s.raftMu.Lock()
	defer s.raftMu.Unlock()
	if s.raftStopped {
		return core.Errorf(core.CodeUnavailable, "the store stopped while it was opened: %w", <-s.failed)
	}
	cached, err := raft.NewLogCache(cachedEntries, s.log)
	if err != nil {
		return err
	}
	err = s.makeRaft(func() (err error) {
		var started atomic.Pointer[raft.Raft] // its goroutines begin before NewRaft returns
		s.raft, err = raft.NewRaft(s.config.raft(notify), s.adapter, cached, s.log, s.adapter,
			quiet(s.mute.wrap(s.transport), s.stopping.Done(), func(f follower) bool { return leads(started.Load(), f) }))
		started.Store(s.raft)
		return err
	})
	if err != nil {
		return fmt.Errorf("start raft: %w", err)
	}
	s.work.Go(func() { s.followLeadership(notify) })
	s.work.Go(s.group)
	s.work.Go(s.runScrubber)
	if s.config.Forward != nil {
		s.work.Go(s.watch)
		s.work.Go(s.watchElections)
		s.work.Go(s.watchVacancy)
	}
	return nil
}

// makeRaft runs the function that creates a raft.Raft, in a goroutine of its own. It writes the term, and a failed
// write ends the goroutine (durableLog.Set).
func (s *Store) makeRaft(do func() error) error {
	var err error
	returned := false
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		err = do()
		returned = true
	}()
	<-ended
	if !returned {
		return fmt.Errorf("the store stopped while it was opened: %w", context.Cause(s.stopping))
	}
	return err
}

// newIdentity creates the identity of a new cluster.
func (s *Store) newIdentity() fsm.Identity {
	var id [8]byte
	rand.Read(id[:]) // never fails
	name := s.config.Cluster
	if name == "" {
		name = defaultCluster
	}
	return fsm.Identity{Cluster: name, ID: hex.EncodeToString(id[:]), Generation: 1}
}

func newBranch() string {
	var branch [4]byte
	rand.Read(branch[:]) // never fails
	return hex.EncodeToString(branch[:])
}

// fail stops the store permanently: it refuses writes and gives up the leadership. Reads continue.
func (s *Store) fail(err error) {
	s.failOnce.Do(func() {
		s.config.Logger.Error("the store has stopped", "error", err)
		s.queue.close(core.Errorf(core.CodeUnavailable, "the store of node %q has stopped: %w", s.config.Node, err).
			WithHint("free some space or replace the disk, then restart instard: it checks its files and continues " +
				"from the durable state"))
		s.failed <- err
		close(s.failed)
		s.stop(err)
		go func() { // not in this goroutine, because the shutdown waits for callers of fail
			if err := s.shutdownRaft(); err != nil {
				s.config.Logger.Error("the store has not ended", "error", err)
			}
		}()
	})
}

// shutdownRaft ends Raft, or prevents its start.
func (s *Store) shutdownRaft() error {
	s.raftMu.Lock()
	hasStarted := s.raft != nil
	s.raftStopped = true
	s.raftMu.Unlock()
	if !hasStarted {
		if s.transport == nil {
			return nil
		}
		return closeTransport(s.transport)
	}
	ended := make(chan error, 1)
	go func() { ended <- s.endRaft() }()
	select {
	case err := <-ended:
		return err
	case <-time.After(shutdownPatience):
		return core.Errorf(core.CodeTimeout, "raft has not ended after %s: a disk may hang", shutdownPatience)
	}
}

// awaitRaft waits for Raft's answer to a request. Raft never answers the entries that are committed but not yet applied
// when it shuts down, so the wait also ends with Raft.
func (s *Store) awaitRaft(future raft.Future) error {
	answered := make(chan error, 1)
	go func() { answered <- future.Error() }()

	select {
	case err := <-answered:
		return err
	case <-s.raftEnded:
		return raft.ErrRaftShutdown
	}
}

// Failed receives the error that has stopped the store, once. The process should exit then: a node that cannot write
// must not lead, and after a failed write, the content of the files is known only after they are read again.
func (s *Store) Failed() <-chan error { return s.failed }

// Close stops the store and closes its files. Waiting writes get CodeUnavailable or CodeTimeout.
func (s *Store) Close() error {
	s.closeOnce.Do(func() {
		s.queue.close(core.Errorf(core.CodeUnavailable, "the store of node %q is closed", s.config.Node))
		s.stop(errors.New("the store is closed"))
		var errs []error
		if err := s.shutdownRaft(); err != nil {
			s.closeErr = err // files that are still in use cannot be closed
			return
		}
		s.work.Wait()
		if s.config.Forward != nil {
			errs = append(errs, s.config.Forward.Close())
		}
		if s.log != nil {
			errs = append(errs, s.log.Close())
		}
		if s.machine != nil {
			errs = append(errs, s.machine.Close())
		}
		if s.dir != nil {
			errs = append(errs, s.dir.close())
		}
		s.closeErr = errors.Join(errs...)
	})
	return s.closeErr
}

// Origin identifies the log: cluster name, cluster id and generation. It is empty until a new node has received the
// state of its cluster.
func (s *Store) Origin() string { return s.machine.Identity().Origin() }

// ClusterName returns the original name of the cluster.
func (s *Store) ClusterName() string { return s.machine.Identity().Cluster }

// ClusterID returns the random id of the cluster. A restore keeps it.
func (s *Store) ClusterID() string { return s.machine.Identity().ID }

// Generation returns 1 in a new cluster. It increases with every restore.
func (s *Store) Generation() uint64 { return s.machine.Identity().Generation }

// Node returns the name of this node.
func (s *Store) Node() string { return s.config.Node }
