package main

import (
	"testing"

	"github.com/instarhq/instar/e2e/lib/distro"
	"github.com/instarhq/instar/e2e/lib/need"
	"github.com/instarhq/instar/e2e/lib/node"
	"github.com/instarhq/instar/e2e/soak"
)

// TestPatching runs `make demo-patching`. Each scene fails if its result is wrong.
func TestPatching(t *testing.T) {
	soak.Only(t) // it builds the scanner
	repository, err := node.Repository()
	if err != nil {
		t.Fatal(err)
	}
	bin := t.TempDir()
	if err := node.Build(t.Context(), repository, bin, false); err != nil {
		t.Fatal(err)
	}
	if err := node.BuildScanner(t.Context(), repository, bin); err != nil {
		t.Fatal(err)
	}
	if err := perform(t.Context(), bin, targets, patching, func(*stage) error { return nil }); err != nil {
		t.Fatal(err)
	}

	need.Root(t)
	if missing := distro.Missing(); missing != "" {
		t.Fatalf("the second chapter needs %s", missing)
	}
	if err := performDeriving(t.Context(), bin); err != nil {
		t.Fatal(err)
	}
}
