package ui

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"time"
	"unicode/utf8"

	"golang.org/x/sys/unix"
	"golang.org/x/term"
)

// pasteGap is the longest pause within pasted text.
const pasteGap = 100 * time.Millisecond

// ReadHidden asks for text at a terminal without an echo. It reads a line, and all further lines that were pasted with it: the shell would
// run them as commands. The line may be longer than the 4,095 bytes that a terminal keeps when it edits lines itself.
func ReadHidden(terminal *os.File, out io.Writer, prompt string) ([]byte, error) {
	fd := int(terminal.Fd())
	before, err := term.MakeRaw(fd)
	if err != nil {
		return nil, err
	}
	fmt.Fprintf(out, "%s", prompt)
	defer fmt.Fprintf(out, "\n")
	defer term.Restore(fd, before) //nolint:errcheck // a terminal that is gone needs no settings

	var text []byte
	key := make([]byte, 1)
	for entered := false; !entered || hasInput(fd); {
		if _, err := io.ReadFull(terminal, key); err != nil {
			return nil, err
		}
		switch key[0] {
		case 'C' - '@':
			return nil, context.Canceled
		case 'U' - '@':
			text = nil
		case 'H' - '@', 0x7f:
			_, size := utf8.DecodeLastRune(text)
			text = text[:len(text)-size]
		case 'D' - '@':
			entered = true
		default:
			text = append(text, key[0])
			entered = entered || key[0] == '\r' || key[0] == '\n'
		}
	}
	text = bytes.ReplaceAll(bytes.ReplaceAll(text, []byte("\r\n"), []byte("\n")), []byte("\r"), []byte("\n"))
	return bytes.TrimRight(text, "\n"), nil
}

// hasInput reports whether a terminal has input within pasteGap.
func hasInput(fd int) bool {
	for {
		events := []unix.PollFd{{Fd: int32(fd), Events: unix.POLLIN}} //nolint:gosec // file descriptors are small
		if _, err := unix.Poll(events, int(pasteGap.Milliseconds())); !errors.Is(err, unix.EINTR) {
			return events[0].Revents&unix.POLLIN != 0
		}
	}
}
