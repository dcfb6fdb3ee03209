package raftstore

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strings"
	"sync"

	"github.com/hashicorp/raft"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/raftstore/fsm"
)

// adapter implements raft.BatchingFSM and raft.SnapshotStore for a machine. The machine's file is the snapshot: it is
// durable after every batch, and has its position in Raft's log. So taking a snapshot copies nothing.
type adapter struct {
	machine *fsm.Machine
	fail    func(error)
	sources func([]raft.Server) []fsm.Source
	// checkReceived can refuse a state from the leader.
	checkReceived func(*fsm.Incoming) error

	mu       sync.Mutex
	incoming *fsm.Incoming // complete, not yet installed
	chosen   bool          // set by Open for the following Restore
}

var (
	_ raft.BatchingFSM   = (*adapter)(nil)
	_ raft.SnapshotStore = (*adapter)(nil)
)

// response is the result of an entry in its future.
type response struct {
	outcomes []fsm.Outcome
	err      error // the machine has stopped, so the result of the entry is unknown
}

// Apply implements raft.FSM.
func (a *adapter) Apply(log *raft.Log) any { return a.ApplyBatch([]*raft.Log{log})[0] }

// ApplyBatch implements raft.BatchingFSM.
func (a *adapter) ApplyBatch(logs []*raft.Log) []any {
	entries := make([]fsm.Entry, len(logs))
	for i, log := range logs {
		entries[i] = fsm.Entry{Index: log.Index, Term: log.Term, Data: log.Data}
		if log.Type == raft.LogConfiguration {
			entries[i].Type = fsm.Configuration
		}
	}
	outcomes, err := a.machine.Apply(entries)
	if err != nil {
		a.fail(err)
	}
	responses := make([]any, len(logs))
	for i := range responses {
		r := response{err: err}
		if err == nil {
			r.outcomes = outcomes[i]
		}
		responses[i] = r
	}
	return responses
}

// Snapshot implements raft.FSM. It returns an error after a failure: Raft assumes that all entries were applied, and
// would drop them from its log.
func (a *adapter) Snapshot() (raft.FSMSnapshot, error) { return emptySnapshot{}, a.machine.Failure() }

// Restore implements raft.FSM. The preceding call of Open has selected the file.
func (a *adapter) Restore(source io.ReadCloser) error {
	defer source.Close() //nolint:errcheck // the reader has no content
	a.mu.Lock()
	incoming := a.incoming
	ok := a.chosen && incoming != nil
	a.incoming, a.chosen = nil, false
	a.mu.Unlock()
	if !ok {
		return errors.New("no received snapshot to install")
	}
	if err := a.machine.Install(incoming); err != nil {
		a.fail(err)
		return err
	}
	return nil
}

// emptySnapshot persists nothing, because everything is already on disk.
type emptySnapshot struct{}

// Persist implements raft.FSMSnapshot.
func (emptySnapshot) Persist(raft.SnapshotSink) error { return nil }

// Release implements raft.FSMSnapshot.
func (emptySnapshot) Release() {}

const (
	stateSnapshot    = "state" // the current file of the machine
	incomingSnapshot = "incoming"
)

// List implements raft.SnapshotStore.
func (a *adapter) List() ([]*raft.SnapshotMeta, error) {
	configuration, position, err := a.machine.Configuration()
	if err != nil {
		return nil, err
	}
	meta, err := snapshotMeta(position, configuration, 0)
	if err != nil || meta == nil {
		return nil, err
	}
	return []*raft.SnapshotMeta{meta}, nil
}

func snapshotMeta(position fsm.Position, configuration []byte, size int64) (meta *raft.SnapshotMeta, err error) {
	if position.RaftIndex == 0 || position.ConfigIndex == 0 {
		return nil, nil
	}
	defer func() {
		if p := recover(); p != nil { // DecodeConfiguration panics
			err = core.Errorf(core.CodeCorrupt, "%s: the configuration does not decode: %v", stateFile, p).WithHint(restoreHint)
		}
	}()
	return &raft.SnapshotMeta{
		Version: raft.SnapshotVersionMax, ID: stateSnapshot, Index: position.RaftIndex, Term: position.RaftTerm,
		Configuration: raft.DecodeConfiguration(configuration), ConfigurationIndex: position.ConfigIndex, Size: size,
	}, nil
}

// Open implements raft.SnapshotStore.
func (a *adapter) Open(id string) (*raft.SnapshotMeta, io.ReadCloser, error) {
	switch id {
	case incomingSnapshot:
		a.mu.Lock()
		defer a.mu.Unlock()
		if a.incoming == nil {
			return nil, nil, errors.New("no received snapshot")
		}
		a.chosen = true
		return &raft.SnapshotMeta{ID: id}, io.NopCloser(strings.NewReader("")), nil
	case stateSnapshot:
		return a.openState()
	}
	return nil, nil, fmt.Errorf("no snapshot %q", id)
}

// openState streams the file in one read transaction, which also provides the metadata.
func (a *adapter) openState() (*raft.SnapshotMeta, io.ReadCloser, error) {
	type begun struct {
		meta *raft.SnapshotMeta
		err  error
	}
	begin := make(chan begun, 1)
	reader, writer := io.Pipe()
	go func() {
		started := false
		err := a.machine.WriteTo(writer, func(position fsm.Position, configuration []byte, _ fsm.Identity, size int64) error {
			started = true
			meta, err := snapshotMeta(position, configuration, size)
			if err == nil && meta == nil {
				err = errors.New("the state is empty")
			}
			begin <- begun{meta, err}
			return err
		})
		if !started {
			begin <- begun{nil, err}
		}
		writer.CloseWithError(err)
	}()
	b := <-begin
	if b.err != nil {
		return nil, nil, b.err
	}
	return b.meta, reader, nil
}

// Create implements raft.SnapshotStore.
func (a *adapter) Create(_ raft.SnapshotVersion, index, term uint64, configuration raft.Configuration,
	configIndex uint64, _ raft.Transport,
) (raft.SnapshotSink, error) {
	return &sink{
		adapter: a, index: index, term: term, configuration: raft.EncodeConfiguration(configuration),
		configIndex: configIndex, servers: configuration.Servers,
	}, nil
}

// sink receives a snapshot from Raft. A snapshot of Raft's own has no bytes: then Close only flushes the machine's file
// up to the expected position.
type sink struct {
	adapter       *adapter
	index, term   uint64
	configuration []byte
	configIndex   uint64
	servers       []raft.Server
	incoming      *fsm.Incoming
	isChecked     bool // incoming is that of a checkedFile
}

// checkedFile is the content of a restore, which this node has verified already.
type checkedFile struct {
	io.Reader
	incoming *fsm.Incoming
	size     int64
}

// WriteTo gives a sink the file itself when Raft calls io.Copy. A copy would need space, and a second check, during
// which the leader could do nothing else.
func (f checkedFile) WriteTo(w io.Writer) (int64, error) {
	s, isSink := w.(*sink)
	if !isSink {
		return io.Copy(w, f.Reader)
	}
	s.incoming, s.isChecked = f.incoming, true
	return f.size, nil
}

// ID implements raft.SnapshotSink.
func (s *sink) ID() string {
	if s.incoming == nil {
		return stateSnapshot
	}
	return incomingSnapshot
}

// Write implements raft.SnapshotSink.
func (s *sink) Write(data []byte) (int, error) {
	if s.incoming == nil {
		incoming, err := s.adapter.machine.NewIncoming(incomingSnapshot)
		if err != nil {
			return 0, err
		}
		s.incoming = incoming
	}
	return s.incoming.Write(data)
}

// Close implements raft.SnapshotSink. It verifies a received file, because here an error only repeats the transfer. An
// error during the installation would make Raft panic.
func (s *sink) Close() error {
	if s.incoming == nil {
		return s.adapter.machine.Advance(s.index, s.term, s.configuration, s.configIndex)
	}
	if !s.isChecked {
		// The file that it replaces may be the last one with records that the sender has lost.
		sources := append([]fsm.Source{s.adapter.machine.RawRecords}, s.adapter.sources(s.servers)...)
		if _, err := mendReceived(context.Background(), s.incoming, sources...); err != nil {
			return err
		}
		if err := s.adapter.checkReceived(s.incoming); err != nil {
			return errors.Join(err, s.incoming.Remove())
		}
	}
	if err := s.incoming.Place(s.index, s.term, s.configuration, s.configIndex); err != nil {
		return err
	}
	s.adapter.mu.Lock()
	defer s.adapter.mu.Unlock()
	s.adapter.incoming, s.adapter.chosen = s.incoming, false
	return nil
}

// Cancel implements raft.SnapshotSink.
func (s *sink) Cancel() error {
	if s.incoming == nil {
		return nil
	}
	return s.incoming.Abort()
}
