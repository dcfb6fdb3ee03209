package backups

import (
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"github.com/instarhq/instar/e2e/lib/harness"
	"github.com/instarhq/instar/e2e/lib/node"
	"github.com/instarhq/instar/e2e/soak"
)

func TestRestoredSiteKnowsWhichSourcesItsBackupLacks(t *testing.T) {
	soak.Only(t)
	t.Parallel()
	disk, err := node.TempDir()
	harness.FailOn(t, err)
	t.Cleanup(func() { harness.FailOn(t, os.RemoveAll(disk)) })

	config := filepath.Join(t.TempDir(), "instard.hcl")
	harness.FailOn(t, os.WriteFile(config, fmt.Appendf(nil, `volumes { allow = [%q] }
compute "process" "local" {}
traffic "proxy" "local" {}
`, disk), 0o600))
	c := harness.StartCluster(t, node.Options{Config: config}, func(string) {})
	for _, name := range []string{"saved", "missed"} {
		dir := filepath.Join(disk, name)
		harness.FailOn(t, os.Mkdir(dir, 0o777))
		harness.FailOn(t, os.Chmod(dir, 0o777))
		c.ApplyDeclarations(lockingWriter(c, name, "1", fmt.Sprintf("source = %q", dir)))
	}

	repository, password := harness.ResticPlace(t)
	c.Must("backup", "init", repository, "-password-file", password)
	harness.ScriptIn(t, disk, "mv missed unmounted")
	c.MustContain(c.MustFail("backup", "create"), "missed/data")
	harness.ScriptIn(t, disk, "mv unmounted missed")

	harness.FailOn(t, c.Node.Teardown(t.Context()))
	c = harness.StartCluster(t, node.Options{Config: config}, func(string) {})
	t.Log(c.Must("backup", "restore", "-all", "-yes", "-repository", repository, "-password-file", password))
	c.MustContain(c.Must("status"), "no backup has the data of missed/data, which")
	c.MustContain(c.MustFail("cluster", "check"),
		"volume missed/data has no copy, and no backup", "volume saved/data has no copy, and its last backup is")
}
