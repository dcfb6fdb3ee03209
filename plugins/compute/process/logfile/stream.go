package logfile

import (
	"encoding/binary"
	"errors"
	"os"
	"path/filepath"
	"time"

	"golang.org/x/sys/unix"
)

const (
	// block is the alignment of holes. Common file systems have no larger blocks.
	block = 4096
	// maxMarks is the largest number of entries in an index. Then its older half is removed.
	maxMarks = 1 << 16
	markSize = 16
)

// stream is one output file and the index of its times.
type stream struct {
	name        string
	path, index string
	most        int64
	seen        int64 // the size when last measured
	size        int64 // the size that the index covers
	start       int64 // where the data starts, after the hole
	marks       int   // entries of the index
	pipe        int   // the instance's output pipe; -1 if it writes to the file
	expected    int64 // the size that the file will have with the content of the pipe
}

// mark is an entry of the index: lines that end after the previous entry's offset, and up to this one's, were written
// at time. 0 means unknown.
type mark struct {
	time   int64 // nanoseconds since 1970
	offset int64
}

// indexPath returns the path of an index. It is outside of the watched directory, so that writing it causes no event.
func indexPath(dir, name string) string { return filepath.Join(dir, name+".times") }

// openStream continues the index of an earlier driver process. Lines that were written since then have no time.
func openStream(dir, name string, most int64) *stream {
	s := &stream{
		name: name, path: Path(dir, name), index: indexPath(dir, name), most: most, pipe: holdPipe(PipePath(dir, name)),
	}
	if marks := readMarks(s.index); len(marks) > 0 {
		s.marks, s.size = len(marks), marks[len(marks)-1].offset
		s.seen = s.size
	}
	s.measure()
	s.update(time.Time{})
	return s
}

// measure reads the size of the file, and reports whether it has changed. It ignores errors, because the next update
// retries.
func (s *stream) measure() bool {
	info, err := os.Stat(s.path)
	if err != nil || info.Size() == s.seen {
		return false
	}
	s.seen = info.Size()
	return true
}

// update adds the data up to the last measure to the index, and frees the disk space above the limit. ends has the
// times of parts of the new data.
func (s *stream) update(now time.Time, ends ...mark) {
	if s.seen == s.size {
		return
	}
	if s.seen < s.size {
		// An instance of an earlier version has truncated the file by opening /dev/stdout.
		s.restart()
	}
	s.size = s.seen
	if len(ends) == 0 {
		ends = []mark{{time: nanos(now), offset: s.size}}
	}
	s.append(ends...)
	if s.size-s.start > s.most {
		s.trim()
	}
}

func nanos(t time.Time) int64 {
	if t.IsZero() {
		return 0
	}
	return t.UnixNano()
}

func (s *stream) restart() {
	s.start, s.marks = 0, 0
	_ = os.Remove(s.index)
}

// trim frees the oldest part of the file, so that half of the limit is left.
func (s *stream) trim() {
	f, err := os.OpenFile(s.path, os.O_RDWR, 0)
	if err != nil {
		return
	}
	defer func() { _ = f.Close() }()
	end := (s.size - s.most/2) / block * block
	if end <= s.start {
		return
	}
	err = unix.Fallocate(int(f.Fd()), unix.FALLOC_FL_PUNCH_HOLE|unix.FALLOC_FL_KEEP_SIZE, 0, end)
	switch {
	case err == nil:
		s.start = end
	case errors.Is(err, unix.EOPNOTSUPP) || errors.Is(err, unix.ENOSYS):
		if f.Truncate(0) == nil {
			s.restart()
			s.size = 0
		}
	}
}

func (s *stream) append(marks ...mark) {
	if s.marks+len(marks) > maxMarks {
		s.halve()
	}
	f, err := os.OpenFile(s.index, os.O_WRONLY|os.O_CREATE|os.O_APPEND, 0o600)
	if err != nil {
		return
	}
	defer func() { _ = f.Close() }()
	var data []byte
	for _, m := range marks {
		data = append(data, m.encode()...)
	}
	if n, err := f.Write(data); err == nil {
		s.marks += len(marks)
	} else if info, statErr := f.Stat(); n > 0 && statErr == nil {
		_ = f.Truncate(info.Size() - int64(n)) // the disk is full: remove the incomplete entry
	}
}

// halve removes the older half of the index.
func (s *stream) halve() {
	marks := readMarks(s.index)
	marks = marks[len(marks)/2:]
	data := make([]byte, 0, len(marks)*markSize)
	for _, m := range marks {
		data = append(data, m.encode()...)
	}
	tmp := s.index + ".new"
	if os.WriteFile(tmp, data, 0o600) == nil && os.Rename(tmp, s.index) == nil {
		s.marks = len(marks)
	}
}

func (m mark) encode() []byte {
	b := binary.LittleEndian.AppendUint64(make([]byte, 0, markSize), uint64(m.time))
	return binary.LittleEndian.AppendUint64(b, uint64(m.offset))
}

// readMarks reads an index. It ignores an incomplete entry at the end, which a full disk may leave.
func readMarks(path string) []mark {
	data, err := os.ReadFile(path)
	if err != nil {
		return nil
	}
	return decodeMarks(data)
}

func decodeMarks(data []byte) []mark {
	marks := make([]mark, len(data)/markSize)
	for i := range marks {
		entry := data[i*markSize:]
		marks[i] = mark{
			time: int64(binary.LittleEndian.Uint64(entry)), offset: int64(binary.LittleEndian.Uint64(entry[8:])),
		}
	}
	return marks
}
