package console

import (
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"github.com/instarhq/instar/e2e/lib/need"
	"github.com/instarhq/instar/e2e/lib/node"
	"github.com/instarhq/instar/e2e/soak"
)

const ensembleService = `service "pg" {
  compute "process" { command = ["sh", "-c", "echo $INSTAR_SERVICE has version %d; exec sleep 3600"] }
  volume "data" { path = "data" }
  rollout { bake = "0s" }
  ensemble {
    size           = 3
    allow_together = true
    primary "command" { command = ["sh", "-c", "test $INSTAR_SERVICE = pg-2"] }
  }
}`

func TestEnsemble(t *testing.T) {
	soak.Only(t)
	t.Parallel()
	need.Root(t)
	need.Program(t, "restic")
	c := startCluster(t, node.ClusterOptions{Voters: 1})
	c.instar(t, "apply", "-yes", declare(t, fmt.Sprintf(ensembleService, 1)))
	c.instar(t, "apply", "-yes", declare(t, fmt.Sprintf(ensembleService, 2)))

	p := startBrowser(t).open(t, c.console(0)+"#token="+c.admin)
	p.see("Ensembles", "primary pg-2 on n1", "3 of 3 ready")
	p.eval(`location.hash = '#/services/pg'`)
	p.see("pg-2 healthy primary n1 r2", "pg-3 has version 2", "pg-1, pg-2 and pg-3 on one node")
	p.checkLayouts()

	p.click("Roll back")
	p.see("the primary is last")
	p.click("Roll back")
	p.see("gets the data of pg-3/data as revision 2 has left it")
	p.click("Close")
	p.see("pg-1 healthy n1 r1", "pg-2 healthy primary n1 r1", "pg-3 healthy n1 r1")

	volume, err := c.api.Volume(t.Context(), "pg-3", "data")
	check(t, err)
	rows := filepath.Join(volume.Directory, "rows")
	check(t, os.WriteFile(rows, nil, 0o600))
	c.instar(t, "backup", "init", filepath.Join(c.dir, "repository"), "-password-file", declare(t, "open sesame"))
	c.instar(t, "backup", "create")
	check(t, os.Remove(rows))

	p.change("Restore backup")
	p.see("pg has the data of backup")
	_, err = os.Stat(rows)
	check(t, err)
}
