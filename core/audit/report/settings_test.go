package report

import (
	"testing"

	"github.com/instarhq/instar/core"
)

func TestEachChangedSettingIsOneRow(t *testing.T) {
	n := newNode(t)
	l := newLog(t, "main/c1/1")
	l.on(10)
	op := put(t, core.KindNodeSettings, "n1", core.NodeSettings{
		Number: 2, Time: l.now, User: "deploy",
		Changes: []core.SettingChange{{Path: "a", After: "1"}, {Path: "b", Before: "2"}},
	})
	l.write("agent:n1", string(core.VerbNodeSettings), "", op)
	l.write("agent:n1", string(core.VerbAgentReport), "", op)

	got := rows(n.build(t, l, func(*Request) {}), "settings")
	if len(got) != 2 || got[0].Values["change"] != "a = 1" || got[1].Values["who"] != "deploy" {
		t.Errorf("rows: %v", got)
	}
}
