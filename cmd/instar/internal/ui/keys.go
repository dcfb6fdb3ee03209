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

// ReadHidden asks for text at a terminal without an echo. It reads a line, and all further lines that were pasted with
// it: the shell would run them as commands. The line may be longer than the 4,095 bytes that a terminal keeps when it
// edits lines itself.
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

// Keys with a meaning for a terminal.
const (
	ctrlD = 0x04 // passes the line to the program; at the beginning of a line, it ends the input
	ctrlQ = 0x11 // resumes the output
	ctrlS = 0x13 // stops the output
	ctrlV = 0x16 // the next key has no meaning
)

// maxLine is below Linux's limit for a line of a terminal, beyond which it drops characters.
const maxLine = 2048

// FileKeys converts a file to keys, so that a program reads exactly its bytes from the terminal of a session.
type FileKeys struct{ pending int }

// Encode returns the keys for the next part of the file.
func (k *FileKeys) Encode(data []byte) (keys []byte) {
	for _, b := range data {
		if k.pending == maxLine {
			keys, k.pending = append(keys, ctrlD), 0
		}
		if b < ' ' && b != '\n' && b != '\t' || b == 0x7f {
			keys = append(keys, ctrlV)
		}
		keys = append(keys, b)
		k.pending++
		switch b {
		case '\n':
			k.pending = 0
		case ctrlS: // a terminal with a full buffer reacts to it even after ctrlV
			keys = append(keys, ctrlQ)
		}
	}
	return keys
}

// End returns the keys for the end of the file.
func (k *FileKeys) End() []byte {
	if k.pending > 0 {
		return []byte{ctrlD, ctrlD}
	}
	return []byte{ctrlD}
}
