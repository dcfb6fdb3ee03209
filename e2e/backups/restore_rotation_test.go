package backups

import (
	"fmt"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"github.com/instarhq/instar/e2e/lib/harness"
	"github.com/instarhq/instar/e2e/soak"
)

// This history of the random operator is a race, and either command may be refused. So it is repeated, and cannot be
// one of the files in simulate/testdata.
func TestRestoreDuringARotationLosesNoSecret(t *testing.T) {
	soak.Only(t)
	t.Parallel()
	c := harness.NewCluster(t)
	c.SetSecretValue("password", "one")
	for round := range 30 {
		file := filepath.Join(c.Dir, fmt.Sprint(round))
		c.Saved(file)
		var rotation sync.WaitGroup
		rotation.Go(func() {
			for range round % 3 { // moves the rotation through the restore
				c.Instar("version")
			}
			c.Instar("secret", "rotate-key")
		})
		code, out := c.Instar("snapshot", "restore", "-yes", file)
		rotation.Wait()
		if code == 0 {
			c.ApproveWhenReported()
			c.Await("the recovery ends", func() bool { _, ok := c.Recovery(); return !ok })
		} else {
			c.MustContain(out, "would lose secrets")
		}
		if status := c.Must("status"); strings.Contains(status, "is lost") {
			t.Fatalf("round %d:\n%s", round, status)
		}
	}
}
