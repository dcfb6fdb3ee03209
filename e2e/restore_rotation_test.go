package e2e

import (
	"fmt"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"github.com/instarhq/instar/e2e/soak"
)

// This history of the random operator is a race, and either command may be refused. So it is repeated, and cannot be
// one of the files in simulate/testdata.
func TestRestoreDuringARotationLosesNoSecret(t *testing.T) {
	soak.Only(t)
	t.Parallel()
	c := newCluster(t)
	c.setSecretValue("password", "one")
	for round := range 30 {
		file := filepath.Join(c.dir, fmt.Sprint(round))
		c.saved(file)
		var rotation sync.WaitGroup
		rotation.Go(func() {
			for range round % 3 { // moves the rotation through the restore
				c.instar("version")
			}
			c.instar("secret", "rotate-key")
		})
		code, out := c.instar("snapshot", "restore", "-yes", file)
		rotation.Wait()
		if code == 0 {
			c.approveWhenReported()
			c.await("the recovery ends", func() bool { _, ok := c.recovery(); return !ok })
		} else {
			c.mustContain(out, "would lose secrets")
		}
		if status := c.must("status"); strings.Contains(status, "is lost") {
			t.Fatalf("round %d:\n%s", round, status)
		}
	}
}
