package raftstore

import (
	"bytes"
	"crypto/sha256"
	"encoding/binary"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"hash/crc32"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"runtime"
	"runtime/debug"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"
	wal "github.com/hashicorp/raft-wal"
	"github.com/hashicorp/raft-wal/types"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/raftstore/fsm"
	"github.com/instarhq/instar/sdk/kit/durable"
)

// segmentBytes is the size of one file of Raft's log. The file is allocated at once, so this is the minimum size of a
// data directory.
const segmentBytes = 16 << 20

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

var errChecksum = errors.New("the checksum is wrong")

// sumSize is the size of an entry's checksum at the end of its extensions.
const sumSize = 4

// entrySum returns the checksum of an entry without its time, which is not used. raft-wal checks its own checksums only
// at the end of the log, so a flipped bit in an older entry would be applied. (A custom codec would be a better place,
// but raft-wal 0.4.2 cannot reopen logs that it wrote with one.)
func entrySum(l *raft.Log, extensions []byte) uint32 {
	head := binary.BigEndian.AppendUint64(make([]byte, 0, 25), l.Index)
	head = binary.BigEndian.AppendUint64(head, l.Term)
	head = binary.BigEndian.AppendUint64(append(head, byte(l.Type)), uint64(len(l.Data)))
	sum := crc32.Update(crc32.Checksum(head, castagnoli), castagnoli, l.Data)
	return crc32.Update(sum, castagnoli, extensions)
}

// withSum returns a copy of an entry with its checksum, in the stored form.
func withSum(entry *raft.Log) raft.Log {
	sealed := *entry
	extensions := append(make([]byte, 0, len(entry.Extensions)+sumSize), entry.Extensions...)
	sealed.Extensions = binary.BigEndian.AppendUint32(extensions, entrySum(entry, entry.Extensions))
	return sealed
}

// durableLog is Raft's log and stable store. A failed or hanging write stops the store permanently, because the content
// of the disk is unknown then, and a leader that cannot write would prevent the election of another one.
type durableLog struct {
	*wal.WAL
	meta  *logMeta
	stall time.Duration
	fail  func(error)
	keep  func() uint64 // entries after this one are not deleted from the beginning of the log; nil: all can be deleted
	down  atomic.Bool

	checkCut func(first uint64) error // can refuse to delete the end of the log from an entry; nil: none
}

var errLogDown = errors.New("an earlier write to the log failed")

// StoreLog implements raft.LogStore.
func (l *durableLog) StoreLog(entry *raft.Log) error { return l.StoreLogs([]*raft.Log{entry}) }

// StoreLogs implements raft.LogStore.
func (l *durableLog) StoreLogs(entries []*raft.Log) error {
	if l.down.Load() {
		return errLogDown
	}
	sealed := make([]raft.Log, len(entries))
	pointers := make([]*raft.Log, len(entries))
	for i, entry := range entries {
		sealed[i] = withSum(entry)
		pointers[i] = &sealed[i]
	}
	return l.watch("append to the log", func() error {
		if err := l.WAL.StoreLogs(pointers); err != nil || len(entries) == 0 {
			return err
		}
		return l.meta.noteBegun(entries[0].Index)
	})
}

// GetLog implements raft.LogStore.
func (l *durableLog) GetLog(index uint64, entry *raft.Log) error {
	if err := l.WAL.GetLog(index, entry); err != nil {
		return err
	}
	if entry.Index != index {
		return errChecksum
	}
	return checkSum(entry)
}

// checkSum checks a stored entry and removes its checksum.
func checkSum(entry *raft.Log) error {
	cut := len(entry.Extensions) - sumSize
	if cut < 0 || entrySum(entry, entry.Extensions[:cut]) != binary.BigEndian.Uint32(entry.Extensions[cut:]) {
		return errChecksum
	}
	entry.Extensions = entry.Extensions[:cut]
	if cut == 0 {
		entry.Extensions = nil
	}
	return nil
}

// DeleteRange implements raft.LogStore. At the beginning of the log it keeps the entries that the state needs if its
// newest write is damaged at the next start, even if Raft assumes that a snapshot has them.
func (l *durableLog) DeleteRange(first, last uint64) error {
	if l.down.Load() {
		return errLogDown
	}
	// Raft also deletes the beginning of the log, and all of it after a snapshot.
	if begin, err := l.FirstIndex(); err == nil && l.checkCut != nil && first > begin {
		if err := l.checkCut(first); err != nil {
			return err
		}
	}
	if end, err := l.LastIndex(); err == nil && l.keep != nil && last < end {
		last = min(last, l.keep())
		if last < first {
			return nil
		}
	}
	return l.watch("cut the log", func() error { return l.WAL.DeleteRange(first, last) })
}

func (l *durableLog) watch(what string, write func() error) error {
	timer := time.AfterFunc(l.stall, func() {
		l.down.Store(true)
		l.fail(fmt.Errorf("%s: the disk has not answered for %s", what, l.stall))
	})
	defer timer.Stop()
	if err := write(); err != nil {
		l.down.Store(true)
		err = fmt.Errorf("%s: %w", what, err)
		l.fail(err)
		return err
	}
	if l.down.Load() {
		return errLogDown
	}
	return nil
}

// Set implements raft.StableStore. After an error, Raft's main goroutine would panic. Set ends only this goroutine, so
// that the process can stop gracefully (Store.Failed).
func (l *durableLog) Set(key, value []byte) error {
	if l.down.Load() || l.watch("write the term or vote", func() error { return l.WAL.Set(key, value) }) != nil {
		runtime.Goexit()
	}
	return nil
}

// SetUint64 implements raft.StableStore.
func (l *durableLog) SetUint64(key []byte, value uint64) error {
	return l.Set(key, binary.LittleEndian.AppendUint64(nil, value)) // the encoding of GetUint64
}

// logMeta stores the metadata of raft-wal, and Raft's term and vote, in one small file that is always replaced as a
// whole. raft-wal's own store is a bbolt database without checksums. A flipped bit can make it crash or return wrong
// data before a check is possible. Both kinds of data change rarely: with each new log file, and with each election.
type logMeta struct {
	path string

	mu      sync.Mutex
	content metaContent
	begun   uint64 // see tailKey
}

var _ types.MetaStore = (*logMeta)(nil)

// metaContent is the JSON of the file. Sum is the checksum of the JSON with an empty sum.
type metaContent struct {
	Format int                   `json:"format"`
	State  types.PersistentState `json:"state"`
	Stable map[string][]byte     `json:"stable"`
	Sum    string                `json:"sum"`
}

const metaFormat = 1

func (c metaContent) encode() ([]byte, error) {
	c.Sum = ""
	data, err := json.Marshal(c)
	if err != nil {
		return nil, err
	}
	sum := sha256.Sum256(data)
	c.Sum = hex.EncodeToString(sum[:])
	data, err = json.Marshal(c)
	return append(data, '\n'), err
}

// openLogMeta reads the file. It may be missing only if the log is empty.
func openLogMeta(path string, fresh bool) (*logMeta, error) {
	m := &logMeta{path: path, content: metaContent{Format: metaFormat, Stable: map[string][]byte{}}}
	data, err := os.ReadFile(path)
	if errors.Is(err, fs.ErrNotExist) {
		if logs, _ := filepath.Glob(filepath.Join(filepath.Dir(path), "*.wal")); len(logs) > 0 || !fresh {
			return nil, core.Errorf(core.CodeCorrupt, "%s is missing", path).WithHint(restoreHint)
		}
		return m, nil
	}
	if err != nil {
		return nil, err
	}
	if err := json.Unmarshal(data, &m.content); err != nil {
		return nil, core.Errorf(core.CodeCorrupt, "%s is damaged: %w", path, err).WithHint(restoreHint)
	}
	if m.content.Format > metaFormat {
		return nil, core.Errorf(core.CodeUnsupported, "%s is in format %d, this instard reads format %d",
			path, m.content.Format, metaFormat).
			WithHint("run the version of instard that wrote it, or a newer one")
	}
	if want, err := m.content.encode(); err != nil || !bytes.Equal(data, want) {
		return nil, core.Errorf(core.CodeCorrupt, "%s is damaged: its checksum is wrong", path).WithHint(restoreHint)
	}
	return m, nil
}

// Load implements types.MetaStore.
func (m *logMeta) Load(string) (types.PersistentState, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.content.State, nil
}

// CommitState implements types.MetaStore.
func (m *logMeta) CommitState(state types.PersistentState) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	next := m.content
	next.State = state
	return m.write(next)
}

// GetStable implements types.MetaStore.
func (m *logMeta) GetStable(key []byte) ([]byte, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	return bytes.Clone(m.content.Stable[string(key)]), nil
}

// SetStable implements types.MetaStore.
func (m *logMeta) SetStable(key, value []byte) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	next := m.content
	next.Stable = maps.Clone(next.Stable)
	if value == nil {
		delete(next.Stable, string(key))
	} else {
		next.Stable[string(key)] = bytes.Clone(value)
	}
	return m.write(next)
}

// Close implements types.MetaStore.
func (m *logMeta) Close() error { return nil }

func (m *logMeta) write(next metaContent) error {
	data, err := next.encode()
	if err != nil {
		return err
	}
	if err := durable.WriteFile(m.path, data, 0o600); err != nil {
		return err
	}
	m.content = next
	return nil
}

// openCheckedLog opens Raft's log and checks that it matches the state: entries that the state has applied may be
// missing at the beginning of the log, but not at its end. raft-wal treats a damaged end as an interrupted write, and
// silently removes it. The state would show such a loss, but it is slightly behind, so tidyTail checks the end first.
func openCheckedLog(d *dir, position fsm.Position, config *Config, fail func(error)) (log *durableLog, err error) {
	path := d.file(raftDir)
	damaged := func(format string, args ...any) error {
		return core.Errorf(core.CodeCorrupt, "%s is damaged: %w", path, fmt.Errorf(format, args...)).WithHint(restoreHint)
	}
	defer debug.SetPanicOnFault(debug.SetPanicOnFault(true))
	defer func() {
		if p := recover(); p != nil {
			log, err = nil, damaged("%v", p)
		}
	}()
	if config.isRecovering && LacksLog(d.path) {
		position = fsm.Position{} // there is nothing to compare
	}
	meta, err := openLogMeta(filepath.Join(path, metaFile), position.RaftIndex == 0)
	if err != nil {
		return nil, err
	}
	switch err := tidyTail(path, meta); {
	case core.CodeOf(err) == core.CodeCorrupt:
		return nil, damaged("%w", err)
	case err != nil:
		return nil, fmt.Errorf("open %s: %w", path, err)
	}
	if err := finishTail(path, meta, config.segmentBytes); err != nil {
		return nil, damaged("%w", err)
	}
	files, err := wal.Open(path, wal.WithMetaStore(meta), wal.WithSegmentSize(config.segmentBytes),
		wal.WithLogger(config.Logger.Named("wal")))
	if err != nil {
		if errors.Is(err, os.ErrPermission) {
			return nil, fmt.Errorf("open %s: %w", path, err)
		}
		return nil, damaged("%w", err)
	}
	log = &durableLog{WAL: files, meta: meta, stall: config.DiskStall, fail: fail}
	if err := checkLog(log, position); err != nil {
		return nil, errors.Join(damaged("%w", err), log.Close())
	}
	return log, checkTerm(log, position, path)
}

// checkLog reads every entry.
func checkLog(log *durableLog, position fsm.Position) error {
	first, err := log.FirstIndex()
	if err != nil {
		return err
	}
	last, err := log.LastIndex()
	if err != nil {
		return err
	}
	var entry raft.Log
	previous := uint64(0)
	agrees := true // the term of the latest applied entry matches
	for index := first; last > 0 && index <= last; index++ {
		if err := log.GetLog(index, &entry); err != nil {
			return fmt.Errorf("entry %d: %w", index, err)
		}
		if entry.Index != index || entry.Term < previous {
			return fmt.Errorf("entry %d has the number %d and term %d, but the previous one has term %d",
				index, entry.Index, entry.Term, previous)
		}
		previous = entry.Term
		if index == position.RaftIndex && entry.Term != position.RaftTerm {
			agrees = false
		}
	}
	installed := position.RaftIndex > 0 && position.Installed == position.RaftIndex
	switch {
	case last < position.RaftIndex || !agrees:
		if !installed {
			return fmt.Errorf("the log ends at entry %d, but entry %d of term %d has been applied: its end is missing",
				last, position.RaftIndex, position.RaftTerm)
		}
		// A crash after a restore, before Raft deleted the old log.
		if last > 0 {
			return log.DeleteRange(first, last)
		}
	case first > position.RaftIndex+1:
		return fmt.Errorf("the log begins at entry %d, but the state in %s ends at %d: either was replaced",
			first, stateFile, position.RaftIndex)
	}
	return nil
}

// checkTerm compares Raft's stored term with the log.
func checkTerm(log *durableLog, position fsm.Position, path string) error {
	bad := func(format string, args ...any) error {
		return core.Errorf(core.CodeCorrupt, "%s is damaged: %w", filepath.Join(path, metaFile), fmt.Errorf(format, args...)).
			WithHint(restoreHint)
	}
	term, err := log.GetUint64([]byte(currentTerm))
	if err != nil {
		return bad("%w", err)
	}
	newest := position.RaftTerm
	if last, err := log.LastIndex(); err == nil && last > 0 {
		var entry raft.Log
		if err := log.GetLog(last, &entry); err != nil {
			return bad("%w", err)
		}
		newest = max(newest, entry.Term)
	}
	if term < newest {
		return bad("the current term is %d, but there are entries of term %d", term, newest)
	}
	return nil
}
