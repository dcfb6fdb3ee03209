package main

import (
	"strings"
	"testing"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/state"
)

func TestTextStaysTextInATerminal(t *testing.T) {
	const text = "one\u202etwo\x1b[8mthree\x1b]0;title\a\u009bfour\rfive"
	f := isolate(t)
	f.Shop(t)
	f.Put(t, func(tx *state.Tx) {
		r, _ := state.Rollouts.Get(tx, "shop/2")
		r.Reason = text
		state.Rollouts.Put(tx, "shop/2", r)
		state.Checkpoints.Put(tx, "before", core.Checkpoint{Format: core.Format, Name: "before", By: text, Reason: text})
	})
	f.Ops.Fail(core.Errorf(core.CodeInvalid, "%s", text).WithHint("%s", text))
	for _, line := range []string{
		"rollout list", "checkpoint list", "checkpoint list -o json", "checkpoint list -o yaml", "service scale shop 1",
	} {
		shown := inTerminal(t, "", append([]string{"instar"}, strings.Fields(line)...)...)
		for _, control := range []string{"\u202e", "\x1b[8m", "\x1b]", "\a", "\u009b", "\rfive"} {
			if strings.Contains(shown, control) || !strings.Contains(shown, "three") {
				t.Errorf("instar %s: %q in %q", line, control, shown)
			}
		}
	}
	if shown := inTerminal(t, "", "instar", "checkpoint", "list"); !strings.Contains(shown, "\x1b[2mNAME\x1b[0m") {
		t.Errorf("the client's own colours are lost: %q", shown)
	}
}
