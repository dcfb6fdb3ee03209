package cluster

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/instarhq/instar/core/platform/nodesettings"
	"github.com/instarhq/instar/e2e/lib/harness"
	"github.com/instarhq/instar/e2e/soak"
)

func TestSettingsAreRecordedOnBadDays(t *testing.T) {
	soak.Only(t)
	t.Parallel()
	tr := harness.EmptyTrio(t, binariesOf(t, releaseOfLevel11))
	c := &harness.Cluster{T: t, Node: tr.Nodes[0]}
	report := filepath.Join(tr.Dir, "released.html")
	c.Must("report", "create", "-framework", "soc2", "-from", "1h", "-out", report)

	upgrade := func(i int) {
		tr.Nodes[i].Use(harness.Built.Bin)
		harness.FailOn(t, tr.Nodes[i].Restart(tr.Ctx))
	}
	third, path := tr.Nodes[2], tr.Nodes[2].DataDir()+".hcl"
	original, err := os.ReadFile(path)
	harness.FailOn(t, err)
	runWith := func(lines string) {
		harness.FailOn(t, third.Kill())
		harness.FailOn(t, os.WriteFile(path, []byte(string(original)+"\n"+lines), 0o600))
		harness.FailOn(t, third.StartAgain(tr.Ctx))
		tr.Await(t, "n3 has started its drivers", func() bool {
			kept, _ := nodesettings.In(third.DataDir()).Kept()
			return len(kept) > 0 && string(nodesettings.Content(kept[0].Files)) == string(original)+"\n"+lines
		})
	}

	t.Log("a change is made and undone while a member runs a release of level 11")
	upgrade(0)
	upgrade(2)
	runWith(`volumes { allow = ["/early"] }`)
	runWith("")
	c.AwaitOutput("install the newest instard on n2", "node", "show", "n3", "-settings")
	upgrade(1)
	c.AwaitOutput(`volumes.allow is removed (was ["/early"])`, "events")

	t.Log("another one while the node is cut off")
	harness.FailOn(t, tr.Hosts.Isolate(tr.Ctx, 3))
	runWith(`volumes { allow = ["/alone"] }`)
	runWith(`derive "docker" {}`)
	c.AwaitOutput("this is its last report", "node", "show", "n3", "-settings")
	harness.FailOn(t, tr.Hosts.Heal(tr.Ctx))
	c.AwaitOutput("the settings of n3 differ from those of n1", "status")
	events := c.Must("events")
	c.MustContain(events, `volumes.allow = ["/early"]`, `volumes.allow = ["/alone"]`)
	if strings.Count(events, "were changed") != 4 {
		t.Errorf("want four changes:\n%s", events)
	}

	t.Log("a removed node keeps its record, and differs no more")
	harness.FailOn(t, third.Kill())
	c.AwaitOutput("this is its last report", "node", "show", "n3", "-settings")
	c.Must("cluster", "remove", "n3", "-wait", "-yes")
	c.MustContain(c.Must("node", "show", "n3", "-settings", "-o", "json"), `"state": "removed"`, "derive.docker")
	if _, status := c.Instar("status"); strings.Contains(status, "settings of") {
		t.Error(status)
	}

	t.Log("a report without the table of settings is still computed again")
	c.Must("audit", "export", report+".log")
	c.Must("report", "verify", report, "-log", report+".log")
}
