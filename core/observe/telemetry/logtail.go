package telemetry

import (
	"io"
	"sync"
)

// LogTail keeps the last lines of the log in memory, for the diagnostics bundle. Each Write is one line, or several
// that belong together. Safe for concurrent use.
type LogTail struct {
	mu    sync.Mutex
	lines [][]byte // a ring buffer
	next  int      // where the next line goes
	bytes int      // size of all lines
	max   int      // limit of bytes
}

// NewLogTail returns a LogTail that keeps at most the given number of lines and of bytes.
func NewLogTail(lines, bytes int) *LogTail {
	return &LogTail{lines: make([][]byte, lines), max: bytes}
}

// Write implements io.Writer. A line that is longer than the limit of bytes is cut.
func (t *LogTail) Write(line []byte) (int, error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	kept := append([]byte(nil), line[:min(len(line), t.max)]...)
	t.bytes += len(kept) - len(t.lines[t.next])
	t.lines[t.next] = kept
	t.next = (t.next + 1) % len(t.lines)
	for i := t.next; t.bytes > t.max; i = (i + 1) % len(t.lines) {
		t.bytes -= len(t.lines[i])
		t.lines[i] = nil
	}
	return len(line), nil
}

// WriteTo implements io.WriterTo: it writes the lines, oldest first.
func (t *LogTail) WriteTo(w io.Writer) (total int64, err error) {
	t.mu.Lock()
	lines := append(append([][]byte(nil), t.lines[t.next:]...), t.lines[:t.next]...)
	t.mu.Unlock()
	for _, line := range lines {
		n, err := w.Write(line)
		total += int64(n)
		if err != nil {
			return total, err
		}
	}
	return total, nil
}
