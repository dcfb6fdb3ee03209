package raftstore

import (
	"bytes"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"
	wal "github.com/hashicorp/raft-wal"
	walfs "github.com/hashicorp/raft-wal/fs"
	"github.com/hashicorp/raft-wal/segment"
	"github.com/hashicorp/raft-wal/types"
	"pgregory.net/rapid"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/raftstore/fsm"
	"github.com/instarhq/instar/sdk/kit/waittest"
)

// writtenLog has the files of a log that was written and never closed, as after a killed process.
type writtenLog struct {
	files  map[string][]byte
	limit  int      // of its size
	name   string   // name of the newest file
	ends   []int    // ends of the writes to the newest file
	newest []uint64 // latest entry after each write
}

// writeLogs writes some logs. Each of them ends in a file that is not full yet.
func writeLogs(t *testing.T) (logs []*writtenLog) {
	t.Helper()
	for len(logs) < 8 {
		if w := writeLog(t); w != nil {
			logs = append(logs, w)
		}
	}
	return logs
}

func writeLog(t *testing.T) *writtenLog {
	t.Helper()
	d, err := openDir(t.TempDir(), "n1")
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = d.close() }()
	log := openTestLog(t, d)
	if err := log.SetUint64([]byte(currentTerm), 3); err != nil {
		t.Fatal(err)
	}
	w := &writtenLog{}
	next := uint64(1)
	for range 1 + rand.IntN(8) {
		var entries []*raft.Log
		for range 1 + rand.IntN(3) {
			size := []int{0, 1, 40, 470, 500, 1000, 1700}[rand.IntN(7)]
			data := bytes.Repeat([]byte("data "), size/5+1)[:size]
			entries = append(entries, &raft.Log{Index: next, Term: 3, Data: data, AppendedAt: time.Now()})
			next++
		}
		w.newest = append(w.newest, next-1)
		if err := log.StoreLogs(entries); err != nil {
			t.Fatal(err)
		}
	}
	if err := log.Close(); err != nil { // does not write anything
		t.Fatal(err)
	}
	w.files = readFiles(t, d.path)
	meta, err := openLogMeta(d.file(raftDir+"/"+metaFile), false)
	if err != nil {
		t.Fatal(err)
	}
	info, ok := meta.openSegment()
	if !ok {
		t.Fatal("no file is being written")
	}
	w.name = filepath.Join(raftDir, segment.FileName(info))
	w.limit = int(info.SizeLimit)
	scan := scanTail(info, w.files[w.name])
	for at := 0; at < scan.end; {
		end, _, ok := scan.write(at)
		if !ok {
			t.Fatalf("no write at %d of %d", at, scan.end)
		}
		at = end
		w.ends = append(w.ends, end)
	}
	if scan.used > scan.end {
		t.Fatalf("%d bytes behind the last write", scan.used-scan.end)
	}
	if len(w.ends) < 2 {
		return nil
	}
	return w
}

// drawLog returns a copy of one of the logs.
func drawLog(r *rapid.T, logs []*writtenLog) *writtenLog {
	w := *rapid.SampledFrom(logs).Draw(r, "log")
	w.files = maps.Clone(w.files)
	w.files[w.name] = bytes.Clone(w.files[w.name])
	return &w
}

func readFiles(t *testing.T, dir string) map[string][]byte {
	t.Helper()
	files := make(map[string][]byte)
	err := filepath.WalkDir(dir, func(path string, entry os.DirEntry, err error) error {
		if err != nil || entry.IsDir() {
			return err
		}
		name, _ := filepath.Rel(dir, path)
		files[name], err = os.ReadFile(path)
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	return files
}

// lastOf opens the files and returns the latest entry.
func lastOf(t *testing.T, files map[string][]byte) (uint64, error) {
	t.Helper()
	path := t.TempDir()
	writeFiles(t, path, files)
	return lastIn(t, path)
}

func lastIn(t *testing.T, path string) (last uint64, err error) {
	t.Helper()
	d, err := openDir(path, "n1")
	if err != nil {
		t.Fatal(err)
	}
	defer func() { err = errors.Join(err, d.close()) }()
	config := Config{Dir: path, Node: "n1", segmentBytes: 4 << 10}
	if err := config.complete(); err != nil {
		t.Fatal(err)
	}
	log, err := openCheckedLog(d, fsm.Position{}, &config, func(err error) { t.Error(err) })
	if err != nil {
		return 0, err
	}
	last, err = log.LastIndex()
	return last, errors.Join(err, log.Close())
}

// TestFlippedBitsInTheLogAreNotTornWrites flips any bit in the newest file. Everything in it was acknowledged, and no
// state has it.
func TestFlippedBitsInTheLogAreNotTornWrites(t *testing.T) {
	logs := writeLogs(t)
	rapid.Check(t, func(r *rapid.T) {
		w := drawLog(r, logs)
		used := w.ends[len(w.ends)-1]
		at := rapid.IntRange(0, used-1).Draw(r, "byte")
		if rapid.Bool().Draw(r, "in the last write") {
			at = rapid.IntRange(w.ends[len(w.ends)-2], used-1).Draw(r, "byte of the last write")
		}
		w.files[w.name][at] ^= 1 << rapid.IntRange(0, 7).Draw(r, "bit")
		last, err := lastOf(t, w.files)
		if core.CodeOf(err) != core.CodeCorrupt || !strings.Contains(err.Error(), filepath.Base(w.name)) {
			r.Fatalf("opened with %d entries, %v", last, err)
		}
	})
}

// TestTornWrites leaves out any sectors of the last write, like a power failure. The log opens without that write,
// accepts new ones, and opens again.
func TestTornWrites(t *testing.T) {
	logs := writeLogs(t)
	rapid.Check(t, func(r *rapid.T) {
		w := drawLog(r, logs)
		n := len(w.ends)
		data, begin, end := w.files[w.name], w.ends[n-2], w.ends[n-1]
		whole := bytes.Clone(data)
		for sector := begin / sectorBytes * sectorBytes; sector < end; sector += sectorBytes {
			if rapid.Bool().Draw(r, "missing") {
				clear(data[max(begin, sector):min(sector+sectorBytes, end)])
			}
		}
		writes := len(w.newest)
		want := w.newest[writes-2]
		if bytes.Equal(data, whole) {
			want = w.newest[writes-1]
		}
		path := t.TempDir()
		writeFiles(t, path, w.files)
		for range 2 {
			last, err := lastIn(t, path)
			if err != nil || last != want {
				r.Fatalf("opened with %d entries, %v; want %d", last, err, want)
			}
			d, err := openDir(path, "n1")
			if err != nil {
				r.Fatal(err)
			}
			log := openTestLog(t, d)
			want++
			entry := &raft.Log{Index: want, Term: 3, Data: []byte("after")}
			if err := errors.Join(log.StoreLog(entry), log.Close(), d.close()); err != nil {
				r.Fatal(err)
			}
		}
	})
}

// TestNewestFileIsGone deletes or empties the log file that was written last.
func TestNewestFileIsGone(t *testing.T) {
	logs := writeLogs(t)
	rapid.Check(t, func(r *rapid.T) {
		w := drawLog(r, logs)
		size := rapid.SampledFrom([]int{-1, 0, 8, w.ends[0] - 1, w.ends[0], w.limit - 1}).Draw(r, "size")
		// After the limit it can be an interrupted write, so only the last write goes there.
		size = min(size, w.limit-1)
		if size < 0 {
			delete(w.files, w.name)
		} else {
			w.files[w.name] = w.files[w.name][:size]
		}
		if last, err := lastOf(t, w.files); core.CodeOf(err) != core.CodeCorrupt {
			r.Fatalf("cut to %d bytes: opened with %d entries, %v", size, last, err)
		}
	})
}

// unflushed returns a directory whose state file lacks the last writes, as after a kill.
func unflushed(t *testing.T) (files map[string][]byte, records []core.Record) {
	t.Helper()
	dir := t.TempDir()
	for run := range 2 {
		var isChecked atomic.Bool
		logger := hclog.New(&hclog.LoggerOptions{Exclude: func(_ hclog.Level, message string, _ ...any) bool {
			isChecked.CompareAndSwap(false, message == "the store is checked")
			return true
		}})
		s := openStore(t, Config{
			Dir: dir, Logger: logger, segmentBytes: corruptSegment, FSM: fsm.Options{FlushEvery: time.Hour},
		})
		if run == 1 {
			waittest.Until(t, "the check at the start, which flushes, has ended", isChecked.Load)
		}
		for i := range 30 {
			write(t, s, fmt.Sprint(run, "-", i), strings.Repeat("v", i*40))
		}
		if run == 0 {
			if err := s.Close(); err != nil {
				t.Fatal(err)
			}
			continue
		}
		if stats := s.Stats(); stats.Durable+30 > stats.Applied {
			t.Fatalf("the state was flushed: %+v", stats)
		}
		files = readFiles(t, dir)
		var err error
		records, _, err = s.machine.Records(0, 1000, 1<<30)
		if err != nil || len(records) != 60 {
			t.Fatalf("%d records, %v", len(records), err)
		}
	}
	return files, records
}

// TestDamageAfterAKill damages the files of a killed process whose state is behind the log.
func TestDamageAfterAKill(t *testing.T) {
	files, records := unflushed(t)
	dir := filepath.Join(t.TempDir(), "data")
	writeFiles(t, dir, files)
	if wantLoud(t, dir, "nothing", records) {
		t.Fatal("undamaged files were refused")
	}
	damage(t, files, records)
}

func openTestLog(t *testing.T, d *dir) *durableLog {
	t.Helper()
	config := Config{Dir: d.path, Node: "n1", segmentBytes: 4 << 10}
	if err := config.complete(); err != nil {
		t.Fatal(err)
	}
	log, err := openCheckedLog(d, fsm.Position{}, &config, func(err error) { t.Error(err) })
	if err != nil {
		t.Fatal(err)
	}
	return log
}

func testEntry(index uint64) *raft.Log {
	return &raft.Log{Index: index, Term: 1, Data: []byte(strings.Repeat("x", 500))}
}

// fullTail fills one log file, and leaves the metadata as if the process had ended at that moment. It returns the
// number of entries.
func fullTail(t *testing.T, d *dir) (path string, entries uint64) {
	t.Helper()
	meta, err := openLogMeta(d.file(raftDir+"/"+metaFile), true)
	if err != nil {
		t.Fatal(err)
	}
	info := types.SegmentInfo{
		ID: 0, BaseIndex: 1, MinIndex: 1, Codec: wal.CodecBinaryV1, CreateTime: time.Now(), SizeLimit: 4 << 10,
	}
	if err := meta.CommitState(types.PersistentState{NextSegmentID: 1, Segments: []types.SegmentInfo{info}}); err != nil {
		t.Fatal(err)
	}
	if err := meta.SetStable([]byte(currentTerm), []byte{1, 0, 0, 0, 0, 0, 0, 0}); err != nil {
		t.Fatal(err)
	}
	file, err := segment.NewFiler(d.file(raftDir), walfs.New()).Create(info)
	if err != nil {
		t.Fatal(err)
	}
	for sealed := false; !sealed; {
		entries++
		var data bytes.Buffer
		entry := withSum(testEntry(entries))
		if err := (&wal.BinaryCodec{}).Encode(&entry, &data); err != nil {
			t.Fatal(err)
		}
		if err := file.Append([]types.LogEntry{{Index: entries, Data: data.Bytes()}}); err != nil {
			t.Fatal(err)
		}
		sealed, _, err = file.Sealed()
		if err != nil {
			t.Fatal(err)
		}
	}
	if err := file.Close(); err != nil {
		t.Fatal(err)
	}
	return filepath.Join(d.file(raftDir), segment.FileName(info)), entries
}

// TestFullTail opens a log whose process ended after the write that filled a file, and before the next file was
// started. The last write is complete or interrupted.
func TestFullTail(t *testing.T) {
	for name, torn := range map[string]bool{"whole": false, "torn": true} {
		t.Run(name, func(t *testing.T) {
			d, err := openDir(t.TempDir(), "n1")
			if err != nil {
				t.Fatal(err)
			}
			t.Cleanup(func() {
				if err := d.close(); err != nil {
					t.Error(err)
				}
			})
			path, want := fullTail(t, d)
			if torn {
				data, err := os.ReadFile(path)
				if err != nil {
					t.Fatal(err)
				}
				data[len(bytes.TrimRight(data, "\x00"))-1] ^= 0xff // in the frame that commits the write
				if err := os.WriteFile(path, data, 0o600); err != nil {
					t.Fatal(err)
				}
				want--
			}
			for round := range uint64(2) { // the second round opens the repaired log with its new entries
				log := openTestLog(t, d)
				got, err := log.LastIndex()
				if err != nil || got != want {
					t.Fatalf("round %d: %d entries, %v; want %d", round, got, err, want)
				}
				for range 20 {
					want++
					if err := log.StoreLog(testEntry(want)); err != nil {
						t.Fatalf("round %d: entry %d: %v", round, want, err)
					}
				}
				if err := log.Close(); err != nil {
					t.Fatal(err)
				}
			}
		})
	}
}
