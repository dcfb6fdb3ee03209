package cluster

import (
	"fmt"
	"net/http"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/instarhq/instar/e2e/lib/harness"
	"github.com/instarhq/instar/e2e/lib/node"
	"github.com/instarhq/instar/e2e/soak"
)

// A traffic driver of the last release counts only the requests that have ended. What it cannot count is unknown.
func TestReleasesAreJudgedBehindAnOlderDriver(t *testing.T) {
	soak.Only(t)
	t.Parallel()
	bin, artifact := t.TempDir(), t.TempDir()
	harness.ScriptIn(t, bin,
		fmt.Sprintf("cp %q/* .; cp %q/instar-traffic-proxy .", harness.Built.Bin, releasedBinaries(t)))
	harness.FailOn(t, node.BuildPackage(t.Context(), harness.Built.Repository, "./e2e/apps/mirror",
		filepath.Join(artifact, "mirror")))
	c := harness.StartCluster(t, node.Options{Bin: bin}, func(string) {})
	release := func(status int) (code int, output string) {
		return c.Instar("apply", "-yes", harness.DeclarationFile(t, fmt.Sprintf(`service "shop" {
			artifact { source = %q }
			compute "process" { command = ["./mirror", "-status=%d", "-listen=127.0.0.1:${port.http}"] }
			port "http" {}
			health "http" { path = "/healthz" }
			route "shop" { listen = %q }
			rollout { bake = "6s" }
		}`, artifact, status, c.Listen)))
	}
	if code, out := release(http.StatusOK); code != 0 {
		t.Fatal(out)
	}

	var customers sync.WaitGroup
	t.Cleanup(customers.Wait)
	for range 3 {
		customers.Go(func() {
			browser := &http.Client{Timeout: 3 * time.Second}
			for tick := time.Tick(50 * time.Millisecond); t.Context().Err() == nil; <-tick {
				_, _ = harness.Visit(browser, "http://"+c.Listen) // the results of the releases are tested
			}
		})
	}

	if code, out := release(http.StatusInternalServerError); code != 1 || !strings.Contains(out, "revision 2 failed") {
		t.Errorf("a release that fails ends with %d:\n%s", code, out)
	}
	if _, out := release(0); strings.Contains(out, "✔") || !strings.Contains(out, "still in flight") {
		t.Errorf("a release that hangs:\n%s", out)
	}
}
