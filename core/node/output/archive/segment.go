package archive

import (
	"bufio"
	"cmp"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"iter"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/instarhq/instar/core"
)

// segment is a file with consecutive lines of one instance: SERVICE/INSTANCE.REVISION.START.log. Each line is
// "TIME STREAM TEXT". The times of an instance's lines only increase.
type segment struct {
	path     string
	instance string
	revision int
	start    time.Time // of the first line
	modified time.Time
	size     int64 // on disk
}

// positionSuffix ends the name of the file with the position of an instance that has not ended.
const positionSuffix = ".position"

func (a *Archive) positionPath(service, instance string) string {
	return filepath.Join(a.cfg.Dir, service, instance+positionSuffix)
}

// list returns the segments of a service by their start, and when the position of each instance was saved.
func (a *Archive) list(service string) (segments []segment, positions map[string]time.Time) {
	if core.CheckName("service", service) != nil {
		return nil, nil
	}
	dir := filepath.Join(a.cfg.Dir, service)
	entries, _ := os.ReadDir(dir) // a missing directory is empty
	positions = map[string]time.Time{}
	for _, entry := range entries {
		info, err := entry.Info()
		if err != nil {
			continue // it has just been removed
		}
		if instance, ok := strings.CutSuffix(entry.Name(), positionSuffix); ok {
			positions[instance] = info.ModTime()
		} else if s, ok := parseName(entry.Name()); ok {
			s.path, s.modified, s.size = filepath.Join(dir, entry.Name()), info.ModTime(), max(info.Size(), blockSize)
			segments = append(segments, s)
		}
	}
	slices.SortFunc(segments, func(a, b segment) int { return a.start.Compare(b.start) })
	return segments, positions
}

func parseName(name string) (segment, bool) {
	parts := strings.Split(name, ".")
	if len(parts) != 4 || parts[3] != "log" {
		return segment{}, false
	}
	revision, badRevision := strconv.Atoi(parts[1])
	start, badStart := strconv.ParseInt(parts[2], 10, 64)
	return segment{instance: parts[0], revision: revision, start: time.Unix(0, start)},
		badRevision == nil && badStart == nil
}

// lines yields the lines of the file, except damaged ones and an incomplete last one.
func (s *segment) lines() iter.Seq2[core.LogLine, error] {
	return func(yield func(core.LogLine, error) bool) {
		file, err := os.Open(s.path)
		if err != nil {
			if !errors.Is(err, fs.ErrNotExist) { // else it has just been pruned
				yield(core.LogLine{}, err)
			}
			return
		}
		defer func() { _ = file.Close() }() // only read
		for reader := bufio.NewReaderSize(file, int(min(s.size, 16<<10))); ; {
			text, err := reader.ReadString('\n')
			if err != nil {
				if !errors.Is(err, io.EOF) {
					yield(core.LogLine{}, err)
				}
				return
			}
			stamp, text, _ := strings.Cut(text[:len(text)-1], " ")
			stream, text, _ := strings.Cut(text, " ")
			at, err := time.Parse(time.RFC3339Nano, stamp)
			if err == nil && !yield(core.LogLine{Time: at, Stream: stream, Text: text}, nil) {
				return
			}
		}
	}
}

// writer appends the lines of one instance to its segments. After flush it has neither a buffer nor an open file.
type writer struct {
	archive           *Archive
	service, instance string
	revision          int

	current segment // without a path: the next flush begins a new one
	buffer  []byte
	first   time.Time // of the buffer's lines
}

func (w *writer) add(line core.LogLine) {
	if w.archive.cfg.Disabled {
		return
	}
	if len(w.buffer) == 0 {
		w.first = line.Time
	}
	w.buffer = append(line.Time.UTC().AppendFormat(w.buffer, time.RFC3339Nano), ' ')
	w.buffer = append(append(w.buffer, line.Stream...), ' ')
	w.buffer = append(append(w.buffer, strings.ReplaceAll(line.Text, "\n", " ")...), '\n')
}

func (w *writer) isFull() bool { return int64(len(w.buffer)) >= min(w.archive.segmentSize(), 256<<10) }

// flush writes the buffer. If that fails, the file has none of its lines.
func (w *writer) flush() error {
	a, data := w.archive, w.buffer
	if len(data) == 0 {
		return nil
	}
	w.buffer = nil
	grown := int64(len(data))
	// A file expires with its last line, so it covers only a part of the age.
	if w.current.path == "" || w.current.size >= a.segmentSize() || time.Since(w.current.start) > a.cfg.Age/7 {
		name := fmt.Sprintf("%s.%d.%d.log", w.instance, w.revision, w.first.UnixNano())
		w.current = segment{path: filepath.Join(a.cfg.Dir, w.service, name), start: w.first}
		grown = max(grown, blockSize)
	}
	if err := appendFile(w.current.path, data); err != nil {
		w.current = segment{}
		return errors.Join(err, a.Prune()) // the disk may be full
	}
	w.current.size += int64(len(data))
	if err := a.countWritten(grown); err != nil {
		a.cfg.Logger.Warn("cannot remove the old output of instances", "error", err)
	}
	return nil
}

func appendFile(path string, data []byte) error {
	if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
		return err
	}
	file, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE|os.O_APPEND, 0o600)
	if err != nil {
		return err
	}
	n, err := file.Write(data)
	if err != nil {
		if info, unknown := file.Stat(); unknown == nil {
			_ = file.Truncate(info.Size() - int64(n)) // if this fails, these lines are repeated
		}
	}
	return cmp.Or(err, file.Close())
}
