package main

import (
	"testing"

	"github.com/instarhq/instar/cmd/clitest"
	"github.com/instarhq/instar/e2e/lib/generated"
)

func TestReferenceIsCurrent(t *testing.T) {
	generated.Section(t, "../../docs/reference/instard.md", clitest.Reference(newApp()))
	clitest.PackagedHelp(t, newApp(), 8)
}
