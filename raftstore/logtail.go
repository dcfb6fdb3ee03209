package raftstore

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io/fs"
	"os"
	"path/filepath"
	"time"

	"github.com/hashicorp/raft"
	wal "github.com/hashicorp/raft-wal"
	walfs "github.com/hashicorp/raft-wal/fs"
	"github.com/hashicorp/raft-wal/segment"
	"github.com/hashicorp/raft-wal/types"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/sdk/kit/durable"
)

// The format of a file of raft-wal 0.4, with little-endian numbers: a header, and then frames. Each frame has a head of
// 8 bytes (type, three zeros, length), and is padded to a multiple of 8. Every write to the file ends with a frame of
// type commit, which has the CRC-32C of the write instead of the length. After the last write there are zeros.
const (
	walMagic       = 0x58eb6b0d
	walHeaderBytes = 32
	frameBytes     = 8

	entryFrame  = 1
	indexFrame  = 2 // offsets of all entries, 4 bytes each; in the last write to a file
	commitFrame = 3

	// sectorBytes is the smallest unit that a disk writes atomically.
	sectorBytes = 512
)

// logTail is the newest file of Raft's log, after a crash or a disk error.
//
// raft-wal checks only the last write. If its checksum is wrong, raft-wal treats it as interrupted and overwrites it.
// But this write may have been acknowledged and have a flipped bit, and earlier writes are not checked. Two facts
// distinguish damage from an interrupted write. First, a write starts only after the previous one is on disk, so no
// complete write follows an interrupted one. Second, an interrupted write lacks complete sectors, which read as zeros,
// because the file is allocated in advance and cleaned at every start. All other sectors must be correct.
type logTail struct {
	info    types.SegmentInfo
	data    []byte
	entries int // number in complete writes
	end     int // of the last complete write; 0: there is none
	used    int // after it there are only zeros
}

func scanTail(info types.SegmentInfo, data []byte) *logTail {
	t := &logTail{info: info, data: data, used: len(bytes.TrimRight(data, "\x00"))}
	t.used = min(padded(t.used), len(data))
	for {
		end, entries, ok := t.write(t.end)
		if !ok {
			return t
		}
		t.end, t.entries = end, t.entries+entries
	}
}

func padded(n int) int { return (n + frameBytes - 1) / frameBytes * frameBytes }

// frame reads the head of a frame; type 0: there is none.
func (t *logTail) frame(at int) (kind byte, number uint32) {
	if at+frameBytes > len(t.data) || t.data[at+1]|t.data[at+2]|t.data[at+3] != 0 {
		return 0, 0
	}
	return t.data[at], binary.LittleEndian.Uint32(t.data[at+4:])
}

// write reads one complete write. Its checksum proves that it is complete.
func (t *logTail) write(begin int) (end, entries int, ok bool) {
	at := begin
	if begin == 0 {
		at = walHeaderBytes
	}
	for {
		kind, number := t.frame(at)
		switch kind {
		case entryFrame, indexFrame:
			if kind == entryFrame {
				entries++
			}
			at += frameBytes + padded(int(number))
		case commitFrame:
			return at + frameBytes, entries, crc32.Checksum(t.data[begin:at], castagnoli) == number
		default:
			return 0, 0, false
		}
	}
}

// judge explains the data after the last complete write. It returns nil if a crash can be the cause, otherwise the
// reason why not. thorough is false for a file from a version of instard that did not clean the end.
func (t *logTail) judge(thorough bool) error {
	for at := t.end + frameBytes; at < t.used; at += frameBytes {
		if end, _, ok := t.write(at); ok {
			return fmt.Errorf("the bytes from %d to %d are damaged: a later write to the file, which ends at %d, is whole",
				t.end, at, end)
		}
	}
	if !thorough || t.used <= t.end {
		return nil
	}
	at, err := t.judgeWrite()
	if err != nil {
		return fmt.Errorf("the write from byte %d on is damaged at byte %d: %w; it was not cut short, all of its "+
			"sectors are there", t.end, at, err)
	}
	return nil
}

// judgeWrite checks the write after the last complete one, up to the first missing sector.
func (t *logTail) judgeWrite() (at int, err error) {
	at = t.end
	if at == 0 {
		if t.missing(0, walHeaderBytes) {
			return 0, nil
		}
		if !bytes.Equal(t.data[:walHeaderBytes], t.header()) {
			return 0, fmt.Errorf("the header is not that of file %d", t.info.ID)
		}
		at = walHeaderBytes
	}
	for entries := t.entries; ; {
		if t.missing(at, at+frameBytes) {
			return at, nil
		}
		kind, number := t.frame(at)
		next := at + frameBytes + padded(int(number))
		switch kind {
		case entryFrame:
			cut, err := t.judgeEntry(at+frameBytes, int(number), t.info.BaseIndex+uint64(entries)) //nolint:gosec // a count
			if cut || err != nil {
				return at, err
			}
			entries++
		case indexFrame:
			if int(number) != 4*entries {
				return at, fmt.Errorf("an index of %d bytes for %d entries", number, entries)
			}
			if t.missing(at, next) {
				return at, nil
			}
		case commitFrame:
			return at, fmt.Errorf("the checksum %08x is wrong", number)
		default:
			return at, fmt.Errorf("no frame has the type %d", t.data[at])
		}
		at = next
	}
}

// entryHead is the maximum size of the fields before an entry's data: index, term, type and size.
const entryHead = 4 * binary.MaxVarintLen64

// judgeEntry checks an entry of size bytes, and reports whether sectors of it are missing. The size is stored twice, so
// a damaged size does not look like an interrupted write.
func (t *logTail) judgeEntry(at, size int, index uint64) (cut bool, err error) {
	if t.missing(at, at+min(size, entryHead)) {
		return true, nil
	}
	head := t.data[at:min(at+min(size, entryHead), len(t.data))]
	var numbers [4]uint64
	length := 0
	for i := range numbers {
		number, n := binary.Uvarint(head[length:])
		if n <= 0 {
			return false, fmt.Errorf("entry %d has no head", index)
		}
		numbers[i] = number
		length += n
	}
	const times = 15 // size of a time in bytes; 16 for time zones with seconds
	rest := size - length - 1 - sumSize - times
	if numbers[0] != index || rest < 0 || numbers[3] != uint64(rest) && numbers[3]+1 != uint64(rest) {
		return false, fmt.Errorf("entry %d has the number %d with %d bytes, in a frame of %d",
			index, numbers[0], numbers[3], size)
	}
	if t.missing(at, at+size) {
		return true, nil
	}
	var entry raft.Log
	err = (&wal.BinaryCodec{}).Decode(t.data[at:at+size], &entry)
	if err == nil {
		err = checkSum(&entry)
	}
	if err != nil {
		return false, fmt.Errorf("entry %d: %w", index, err)
	}
	return false, nil
}

// missing reports whether a sector with some of these bytes reads as zeros after the last complete write, or is after
// the end of the file.
func (t *logTail) missing(begin, end int) bool {
	if end > len(t.data) {
		return true
	}
	for sector := begin / sectorBytes * sectorBytes; sector < end; sector += sectorBytes {
		part := t.data[max(sector, t.end):min(sector+sectorBytes, len(t.data))]
		if len(bytes.TrimLeft(part, "\x00")) == 0 {
			return true
		}
	}
	return false
}

func (t *logTail) header() []byte {
	b := binary.LittleEndian.AppendUint64(make([]byte, 0, walHeaderBytes), walMagic)
	for _, n := range []uint64{t.info.BaseIndex, t.info.ID, t.info.Codec} {
		b = binary.LittleEndian.AppendUint64(b, n)
	}
	return b
}

// tailKey is the metadata key that marks a log as cleaned at every start since the last version that did not do this.
// The value is 1 + the number of the newest file that is known to have a complete write; 0: none.
const tailKey = "InstarTail"

func (m *logMeta) tail() (begun uint64, tidy bool, err error) {
	value, err := m.GetStable([]byte(tailKey))
	if err != nil || len(value) != 8 {
		return 0, false, err
	}
	return binary.BigEndian.Uint64(value), true, nil
}

func (m *logMeta) setTail(begun uint64) error {
	return m.SetStable([]byte(tailKey), binary.BigEndian.AppendUint64(nil, begun))
}

// noteBegun is called after every write to the log, with its first entry. It records durably that the entry's file has
// content. So a missing file is not mistaken for one that was never written.
func (m *logMeta) noteBegun(index uint64) error {
	m.mu.Lock()
	segments := m.content.State.Segments
	i := len(segments) - 1
	for i >= 0 && segments[i].BaseIndex > index {
		i-- // the write has filled the file before this one
	}
	known := i < 0 || m.begun > segments[i].ID
	if !known {
		m.begun = segments[i].ID + 1
	}
	begun := m.begun
	m.mu.Unlock()
	if known {
		return nil
	}
	return m.setTail(begun)
}

// tidyTail checks the newest file of the log before raft-wal opens it, and removes the remains of a crash after its
// last complete write. An error means that a crash cannot be the cause.
func tidyTail(dir string, meta *logMeta) error {
	begun, tidy, err := meta.tail()
	if err != nil {
		return err
	}
	meta.begun = begun
	if info, ok := meta.openSegment(); ok {
		path := filepath.Join(dir, segment.FileName(info))
		if err := tidyFile(path, info, tidy, begun > info.ID); err != nil {
			return err
		}
	}
	if tidy {
		return nil
	}
	return meta.setTail(begun)
}

// openSegment returns the file that is being written; false: there is none.
func (m *logMeta) openSegment() (types.SegmentInfo, bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	segments := m.content.State.Segments
	if len(segments) == 0 || !segments[len(segments)-1].SealTime.IsZero() {
		return types.SegmentInfo{}, false
	}
	return segments[len(segments)-1], true
}

func tidyFile(path string, info types.SegmentInfo, tidy, begun bool) error {
	damaged := func(format string, args ...any) error {
		return core.Errorf(core.CodeCorrupt, "%s: %w", filepath.Base(path), fmt.Errorf(format, args...))
	}
	data, err := os.ReadFile(path)
	switch {
	case errors.Is(err, fs.ErrNotExist) && begun:
		return damaged("it is missing")
	case errors.Is(err, fs.ErrNotExist):
		return nil // raft-wal creates it
	case err != nil:
		return err
	}
	t := scanTail(info, data)
	if err := t.judge(tidy); err != nil {
		return damaged("%w", err)
	}
	switch {
	case t.end == 0 && begun:
		return damaged("there is not one whole write in it, but there was one")
	case t.end == 0:
		return removeFile(path) // raft-wal creates it again in full size
	case tidy && len(data) < int(info.SizeLimit):
		return damaged("it is cut off: it has %d bytes and should have %d", len(data), info.SizeLimit)
	}
	return t.tidyUp(path)
}

// tidyUp overwrites the data after the last complete write, and restores the full size of the file.
func (t *logTail) tidyUp(path string) error {
	if t.used <= t.end && len(t.data) >= int(t.info.SizeLimit) {
		return nil
	}
	file, err := os.OpenFile(path, os.O_RDWR, 0)
	if err != nil {
		return err
	}
	if t.used > t.end {
		_, err = file.WriteAt(make([]byte, t.used-t.end), int64(t.end))
	}
	if err == nil && len(t.data) < int(t.info.SizeLimit) {
		err = file.Truncate(int64(t.info.SizeLimit))
	}
	return errors.Join(err, file.Sync(), file.Close())
}

func removeFile(path string) error {
	if err := os.Remove(path); err != nil {
		return err
	}
	return durable.SyncDir(filepath.Dir(path))
}

// finishTail works around a problem of raft-wal 0.4.2, if the process ends after the last write to a full file and
// before the next file is recorded. raft-wal then treats the file as sealed, and fails at every later write, also if
// that last write is incomplete and removed. finishTail copies the entries to a new file, which replaces the old one in
// the metadata.
func finishTail(dir string, meta *logMeta, segmentBytes int) error {
	state, err := meta.Load(dir)
	if err != nil || len(state.Segments) == 0 {
		return err
	}
	last := len(state.Segments) - 1
	tail := state.Segments[last]
	if !tail.SealTime.IsZero() {
		return nil
	}
	filer := segment.NewFiler(dir, walfs.New())
	old, err := filer.RecoverTail(tail)
	if errors.Is(err, fs.ErrNotExist) {
		return nil // not started yet: raft-wal creates it
	}
	if err != nil {
		return err
	}
	if sealed, _, err := old.Sealed(); err != nil || !sealed {
		return errors.Join(err, old.Close())
	}
	entries, size, err := readSegment(old, tail.MinIndex)
	if err := errors.Join(err, old.Close()); err != nil {
		return fmt.Errorf("read the log file %s: %w", segment.FileName(tail), err)
	}
	fresh := tail
	fresh.ID, fresh.BaseIndex, fresh.CreateTime = state.NextSegmentID, tail.MinIndex, time.Now()
	fresh.SizeLimit = uint32(size + segmentBytes) // size of a file, with some reserve so that it is not full immediately
	if err := writeSegment(filer, fresh, entries); err != nil {
		return fmt.Errorf("finish the log file %s: %w", segment.FileName(tail), err)
	}
	state.NextSegmentID++
	state.Segments = append(state.Segments[:last:last], fresh)
	if err := meta.CommitState(state); err != nil { // raft-wal deletes files that are not in the metadata
		return err
	}
	return meta.noteBegun(tail.MinIndex)
}

func readSegment(from types.SegmentReader, first uint64) (entries []types.LogEntry, size int, err error) {
	const frame = 16 // maximum size of a frame without the bytes of its entry
	for index := first; ; index++ {
		buffer, err := from.GetLog(index)
		if errors.Is(err, types.ErrNotFound) {
			return entries, size, nil
		}
		if err != nil {
			return nil, 0, fmt.Errorf("entry %d: %w", index, err)
		}
		entries = append(entries, types.LogEntry{Index: index, Data: append([]byte(nil), buffer.Bs...)})
		size += len(buffer.Bs) + frame
		if err := buffer.Close(); err != nil {
			return nil, 0, err
		}
	}
}

func writeSegment(filer *segment.Filer, info types.SegmentInfo, entries []types.LogEntry) error {
	// Remains from a crash at this point. It is not in the metadata yet.
	if err := filer.Delete(info.BaseIndex, info.ID); err != nil && !errors.Is(err, os.ErrNotExist) {
		return err
	}
	to, err := filer.Create(info)
	if err != nil {
		return err
	}
	return errors.Join(to.Append(entries), to.Close())
}
