package core_test

import (
	"reflect"
	"testing"

	"github.com/instarhq/instar/core"
)

func TestHintsCollectTheirCommands(t *testing.T) {
	remove, status := core.Command("cluster remove", "n2", "-wait"), core.Command("status")
	inner := core.JoinHints([]core.Hint{remove.Hint(), core.Hintf("wait"), status.Hint()}, ", or ")
	err := core.Errorf(core.CodeConflict, "no").WithHint("if %s is off: %s", "instar status", inner)

	if want := "if instar status is off: instar cluster remove n2 -wait, or wait, or instar status"; err.Hint != want {
		t.Errorf("the hint is %q", err.Hint)
	}
	if !reflect.DeepEqual(err.Remedies.All(), []core.Remedy{remove, status}) || !err.Remedies.Has("status") {
		t.Errorf("the commands are %v", err.Remedies)
	}
	if replaced := err.WithHint("wait"); replaced.Remedies.Has("status") {
		t.Errorf("a new hint keeps the commands %v", replaced.Remedies)
	}
}
