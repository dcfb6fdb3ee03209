package volumes

import (
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/instarhq/instar/e2e/lib/harness"
	"github.com/instarhq/instar/e2e/soak"
)

func TestRepairOfAnAdoptedVolumeStays(t *testing.T) {
	soak.Only(t)
	t.Parallel()
	c := allowingCluster(t)
	for _, exit := range []int{0, 3} {
		source := openDirectory(t, "/var/tmp", "instar-")
		harness.ScriptIn(t, source, "touch log; chmod 666 log")
		db := harness.Diary{Name: fmt.Sprint("db", exit), Volume: "data", Word: "one"}
		db.InVolume = fmt.Sprintf("source = %q", source)
		c.ApplyDiary(db)
		c.Must("service", "scale", db.Name, "0", "-wait")

		db.InVolume = fmt.Sprintf("adopt = %q", source)
		file := db.Write(t, c.Dir)
		harness.ScriptIn(t, c.Dir, "sed -i 's/count = 1/count = 0/' "+file)
		c.Must("apply", "-yes", file)
		c.WantExit(exit, "", "run", "-volumes", db.Name, "--", "sh", "-c", fmt.Sprint("echo repair >>data/log; exit ", exit))

		db.Word = "two"
		c.ApplyDiary(db)
		view, err := c.Node.API.Volume(t.Context(), db.Name, "data")
		harness.FailOn(t, err)
		c.WantDiary(fmt.Sprint(db.Name, "/data/", view.Volume.Number), "one repair two")
	}
}

func TestPlanAndStatusNameTheData(t *testing.T) {
	soak.Only(t)
	t.Parallel()
	c := harness.NewCluster(t)
	db := harness.Diary{Name: "db", Volume: "data", Word: "one"}
	wantPlan := func(text string) {
		t.Helper()
		c.WantExit(2, "volume db/data is new, at data; no copy on another node, "+text, "plan", db.Write(t, c.Dir))
	}
	wantPlan("no scheduled backup (instar backup init ADDRESS)")
	repository, password := harness.ResticPlace(t)
	c.Must("backup", "init", repository, "-password-file", password)
	wantPlan("no scheduled backup (instar backup schedule NAME -at @daily)")
	c.Must("backup", "schedule", "rare", "-at", "0 0 29 2 *")
	wantPlan("backups by schedule rare")

	// Each restore keeps the data that it replaces.
	c.ApplyDiary(db)
	c.Must("volume", "snapshot", "db")
	saved := slices.Collect(maps.Values(c.SnapshotsOf("db")))[0].Name
	c.Must("volume", "restore", "db", saved, "-yes")
	c.Must("volume", "restore", "db", saved, "-yes")
	status := c.Must("status")
	hints := regexp.MustCompile("volume snapshot remove [^`]+").FindAllString(status, -1)
	if len(hints) != 2 {
		t.Fatal(status)
	}

	for _, hint := range hints {
		c.Must(append(strings.Fields(hint), "-yes")...)
	}
	if status := c.Must("status"); strings.Contains(status, "snapshot remove") {
		t.Error(status)
	}
}
