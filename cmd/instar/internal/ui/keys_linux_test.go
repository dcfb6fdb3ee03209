package ui

import (
	"bytes"
	"context"
	"errors"
	"io"
	"strings"
	"testing"

	"github.com/instarhq/instar/cmd/clitest"
)

// typist types keys at a terminal when the prompt appears.
type typist struct {
	terminal io.Writer
	keys     string
}

func (ty *typist) Write(p []byte) (int, error) {
	if keys := ty.keys; len(keys) < maxLine {
		_, _ = io.WriteString(ty.terminal, keys)
	} else { // more than the terminal keeps
		go func() { _, _ = io.WriteString(ty.terminal, keys) }()
	}
	ty.keys = ""
	return len(p), nil
}

func TestReadHidden(t *testing.T) {
	long := strings.Repeat("x", 3*maxLine)
	for name, c := range map[string]struct {
		keys, want string
		err        error
	}{
		"typed":                   {keys: "open sesame \r", want: "open sesame "},
		"corrected":               {keys: "no\x15\x7fyesé\x7f\r", want: "yes"},
		"pasted from Windows":     {keys: "secret\r\n", want: "secret"},
		"pasted with more lines":  {keys: "-----BEGIN\rabc\r-----END", want: "-----BEGIN\nabc\n-----END"},
		"longer than a line":      {keys: long + "\r", want: long},
		"interrupted with Ctrl-C": {keys: "sec\x03", err: context.Canceled},
	} {
		master, slave := clitest.OpenTerminal(t)
		got, err := ReadHidden(slave, &typist{master, c.keys}, "Value: ")
		if string(got) != c.want || !errors.Is(err, c.err) {
			t.Errorf("%s: %.80q, %v", name, got, err)
		}
	}
}

// A program reads a file from the terminal of its session without a change: long lines, Windows line ends, and all
// bytes.
func TestFileReachesSessionUnchanged(t *testing.T) {
	master, slave := clitest.OpenTerminal(t)
	file := []byte("a\r\n" + strings.Repeat("x", 3*maxLine) + "\n")
	for b := range 256 {
		file = append(file, byte(b))
	}
	var keys FileKeys
	go func() { _, _ = io.Copy(io.Discard, master) }() // the echo
	go func() { _, _ = master.Write(append(keys.Encode(file), keys.End()...)) }()
	if got, err := io.ReadAll(slave); err != nil || !bytes.Equal(got, file) {
		t.Errorf("the program reads %q, %v", got, err)
	}
}
