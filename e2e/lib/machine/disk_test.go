package machine_test

import (
	"testing"

	"github.com/instarhq/instar/e2e/lib/lab"
	"github.com/instarhq/instar/e2e/lib/machine"
	"github.com/instarhq/instar/e2e/lib/need"
	"github.com/instarhq/instar/e2e/soak"
)

func TestPowerCutKeepsOnlyWhatWasSynced(t *testing.T) {
	soak.Only(t)
	need.Root(t)
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}

	ctx, disk := t.Context(), t.TempDir()+"/disk"
	l, err := lab.New(ctx, 1)
	must(err)
	t.Cleanup(func() { must(l.Close()) })
	m := machine.New(l, 1)
	t.Cleanup(func() { must(m.Close()) })
	must(m.MountDisk(ctx, disk))

	_, err = machine.Execute(ctx, "sh", "-ec", `echo synced >"$0"; sync "$0"; echo cached >>"$0"`, disk+"/file")
	must(err)
	must(m.PowerOff(ctx))
	must(m.PowerOn(ctx))

	text, err := machine.Execute(ctx, "cat", disk+"/file")
	must(err)
	if text != "synced\n" {
		t.Errorf("the file has %q", text)
	}
}
