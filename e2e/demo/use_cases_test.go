package main

import (
	"os/exec"
	"strings"
	"testing"

	"github.com/instarhq/instar/e2e/soak"
)

// TestShortDemo runs `make demo`. Each scene fails if its result is wrong.
func TestShortDemo(t *testing.T) {
	soak.Only(t)
	out, err := exec.CommandContext(t.Context(), "make", "-C", "../..", "demo", "FULL=", "KEEP=").CombinedOutput()
	t.Logf("%s", out)
	if err != nil {
		t.Fatal(err)
	}

	_, told, hasBegun := strings.Cut(string(out), useCases[0].title)
	if lines := strings.Count(told, "\n"); !hasBegun || lines > 150 {
		t.Errorf("the story has %d lines", lines)
	}
}
