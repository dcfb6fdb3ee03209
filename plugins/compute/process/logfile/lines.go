package logfile

import (
	"bytes"
	"errors"
	"io"
	"math"
	"os"
	"sort"
	"time"

	"golang.org/x/sys/unix"

	"github.com/instarhq/instar/sdk"
	"github.com/instarhq/instar/sdk/kit/logline"
)

// maxLine is the largest length of a line. Longer ones are cut.
const maxLine = 64 << 10

// lines reads one stream line by line. It can continue after the file has grown.
type lines struct {
	name, path, index string
	file              *os.File     // nil until the file exists
	pos               int64        // position of the end of buf in the file
	end               int64        // size of the file at the last refresh
	buf               []byte       // read but not returned yet
	cut               bool         // buf starts within a line that was already returned, or began in a hole
	flush             bool         // the stream is complete: return a last line without newline
	marks             []mark       // of the lines that were not returned yet
	indexFile         *os.File     // nil until the index exists
	indexPos          int64        // how much of it was read
	next              *sdk.LogLine // returned by peek but not taken
}

func newLines(dir, name string) *lines {
	l := &lines{name: name, path: Path(dir, name), index: indexPath(dir, name)}
	l.refresh()
	return l
}

// refresh makes newly written lines available.
func (l *lines) refresh() {
	l.refreshMarks()
	if l.file == nil {
		l.file, _ = os.Open(l.path) // retried at the next refresh
	}
	if l.file == nil {
		return
	}
	if info, err := l.file.Stat(); err == nil {
		l.end = info.Size()
		if l.end < l.pos {
			l.pos, l.buf, l.cut = 0, nil, false
		}
	}
}

// refreshMarks reads only the new entries of the index, because a follower calls it after each batch of lines.
func (l *lines) refreshMarks() {
	open, _ := l.indexFile.Stat()
	if current, err := os.Stat(l.index); err == nil && !os.SameFile(open, current) {
		_ = l.indexFile.Close()           // only read from, or nil
		l.indexFile, _ = os.Open(l.index) // retried at the next refresh
		l.marks, l.indexPos = nil, 0
	}
	if l.indexFile == nil {
		return
	}
	returned := l.pos - int64(len(l.buf))
	l.marks = l.marks[sort.Search(len(l.marks), func(i int) bool { return l.marks[i].offset >= returned }):]
	data, _ := io.ReadAll(io.NewSectionReader(l.indexFile, l.indexPos, math.MaxInt32))
	added := decodeMarks(data)
	l.marks, l.indexPos = append(l.marks, added...), l.indexPos+int64(len(added))*markSize
}

func (l *lines) close() {
	_ = l.indexFile.Close() // only read from, or nil
	if l.file != nil {
		_ = l.file.Close() // only read from
	}
}

// peek returns the next line without taking it. It returns nil if there was no further line at the last refresh, so
// that a reader ends even if the instance writes continuously.
func (l *lines) peek() (*sdk.LogLine, error) {
	for l.next == nil && l.file != nil {
		if line, ok := l.split(); ok {
			l.next = line
			continue
		}
		more, err := l.fill()
		if err != nil {
			return nil, err
		}
		if !more {
			if l.flush && len(l.buf) > 0 && !l.cut {
				l.next = l.line(l.buf, l.pos)
				l.buf = nil
			}
			break
		}
	}
	return l.next, nil
}

// split removes a line from buf. It returns false if buf has no complete line. The line is nil if it was only the rest
// of a cut one.
func (l *lines) split() (*sdk.LogLine, bool) {
	i := bytes.IndexByte(l.buf, '\n')
	if i < 0 && len(l.buf) < maxLine {
		return nil, false
	}
	end := i + 1
	if i < 0 {
		end = len(l.buf)
	}
	text, wasCut := l.buf[:end], l.cut
	offset := l.pos - int64(len(l.buf)) + int64(end)
	l.buf = l.buf[end:]
	l.cut = i < 0
	if wasCut {
		return nil, true
	}
	return l.line(bytes.TrimSuffix(text, []byte("\n")), offset), true
}

func (l *lines) line(text []byte, end int64) *sdk.LogLine {
	text = bytes.TrimLeft(text, "\x00") // a hole was made during the read
	return &sdk.LogLine{Time: l.timeAt(end), Stream: l.name, Text: string(text[:min(len(text), maxLine)])}
}

// timeAt returns when the line that ends at offset was written.
func (l *lines) timeAt(offset int64) time.Time {
	i := sort.Search(len(l.marks), func(i int) bool { return l.marks[i].offset >= offset })
	if i < len(l.marks) {
		if l.marks[i].time == 0 {
			return time.Time{}
		}
		return time.Unix(0, l.marks[i].time)
	}
	// Not in the index yet.
	if info, err := l.file.Stat(); err == nil {
		return info.ModTime()
	}
	return time.Time{}
}

// fill reads more data and skips holes, for which it sets the next line. It returns false at the end.
func (l *lines) fill() (bool, error) {
	if l.pos >= l.end {
		return false, nil
	}
	data, err := unix.Seek(int(l.file.Fd()), l.pos, unix.SEEK_DATA)
	if err == nil && data > l.pos {
		l.pos, l.buf, l.cut = data, nil, true
		l.next = &sdk.LogLine{Time: l.timeAt(data), Stream: l.name, Text: logline.Dropped}
	}
	chunk := make([]byte, min(32<<10, max(0, l.end-l.pos)))
	n, err := l.file.ReadAt(chunk, l.pos)
	if err != nil && !errors.Is(err, io.EOF) {
		return false, err
	}
	l.pos += int64(n)
	l.buf = append(l.buf, chunk[:n]...)
	return n > 0, nil
}
