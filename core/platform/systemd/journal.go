package systemd

import (
	"bytes"
	"fmt"
	"io"
	"os"
	"sync"

	"github.com/hashicorp/go-hclog"
	"golang.org/x/sys/unix"
)

// isJournal reports whether standard error is connected to the journal. It removes the variable that says so from the
// environment, so that no child process gets it.
var isJournal = sync.OnceValue(func() bool {
	stream := os.Getenv("JOURNAL_STREAM")
	_ = os.Unsetenv("JOURNAL_STREAM") // never fails on Unix
	var st unix.Stat_t
	return unix.Fstat(unix.Stderr, &st) == nil && stream == fmt.Sprintf("%d:%d", st.Dev, st.Ino)
})

// Log is the output of a logger. In the journal, every line gets the priority of its message.
type Log struct {
	out     io.Writer
	journal bool
	tail    io.Writer
}

// Stderr returns a Log that writes to standard error. tail gets a copy without priorities.
func Stderr(tail io.Writer) Log { return Log{out: os.Stderr, journal: isJournal(), tail: tail} }

// priorities has the prefixes of sd-daemon(3).
var priorities = map[hclog.Level]string{
	hclog.Trace: "<7>", hclog.Debug: "<7>", hclog.Info: "<6>", hclog.Warn: "<4>", hclog.Error: "<3>",
}

// Write writes information.
func (l Log) Write(message []byte) (int, error) { return l.LevelWrite(hclog.Info, message) }

// LevelWrite implements hclog.LevelWriter.
func (l Log) LevelWrite(level hclog.Level, message []byte) (int, error) {
	text := message
	if l.journal {
		text = nil
		for line := range bytes.Lines(message) {
			text = append(append(text, priorities[level]...), line...)
		}
	}
	if _, err := l.out.Write(text); err != nil {
		return 0, err
	}
	return l.tail.Write(message)
}
