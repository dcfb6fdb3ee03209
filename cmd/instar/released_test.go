package main

import (
	"io"
	"strings"
	"testing"

	"github.com/instarhq/instar/cmd/clitest"
	"github.com/instarhq/instar/cmd/instar/internal/ui"
)

func TestReleasedCommandLine(t *testing.T) {
	clitest.KeepsReleased(t, newApp(ui.New(strings.NewReader(""), io.Discard, io.Discard)))
}
