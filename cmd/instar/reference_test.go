package main

import (
	"io"
	"strings"
	"testing"

	"github.com/instarhq/instar/cmd/clitest"
	"github.com/instarhq/instar/cmd/instar/internal/ui"
	"github.com/instarhq/instar/e2e/lib/generated"
)

func TestReferenceIsCurrent(t *testing.T) {
	app := newApp(ui.New(strings.NewReader(""), io.Discard, io.Discard))
	generated.Section(t, "../../docs/reference/instar.md", clitest.Reference(app))
	clitest.PackagedHelp(t, app, 1)
}
