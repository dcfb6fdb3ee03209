package ui

import (
	"bytes"
	"io"
	"strings"
	"testing"

	"github.com/instarhq/instar/cmd/clitest"
)

// A program reads a file from the terminal of its session without a change: long lines, Windows line ends, and all bytes.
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
