package guides

import (
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/instarhq/instar/e2e/lib/harness"
	"github.com/instarhq/instar/e2e/lib/node"
	"github.com/instarhq/instar/e2e/soak"
)

// TestTourNamesTheMissingClouds replaces instard by that of the tour, in a cluster with a schedule to S3.
func TestTourNamesTheMissingClouds(t *testing.T) {
	soak.Only(t)
	t.Parallel()
	const cause = "built for the tour, without S3 and Azure"
	bin, err := node.TempDir()
	harness.FailOn(t, err)
	t.Cleanup(func() { harness.FailOn(t, os.RemoveAll(bin)) })
	for _, name := range []string{"instard", "instar", "instar-compute-process", "instar-traffic-proxy"} {
		harness.Execute(t, "cp", filepath.Join(harness.Built.Bin, name), bin)
	}
	tour := filepath.Join(t.TempDir(), "instard")
	compile := exec.Command("go", "build", "-trimpath", "-tags", "nocloud", "-ldflags=-s -w", "-o", tour, "./cmd/instard")
	compile.Dir, compile.Env = harness.Built.Repository, append(os.Environ(), "CGO_ENABLED=0")
	if out, err := compile.CombinedOutput(); err != nil {
		t.Fatalf("go build: %v\n%s", err, out)
	}
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		w.WriteHeader(http.StatusForbidden)
	}))
	defer server.Close()
	bucket := "s3://backup?region=test&anonymous=true&use_path_style=true&endpoint=" + server.URL

	c := harness.StartCluster(t, node.Options{Bin: bin}, func(string) {})
	c.Must("snapshot", "schedule", "set", "nightly", "-every", "24h", "-to", bucket)
	harness.FailOn(t, c.Node.Stop(t.Context()))
	harness.Execute(t, "mv", tour, bin)
	harness.FailOn(t, c.Node.Start(t.Context()))
	c.Await("the status names the cause", func() bool {
		_, out := c.Instar("status")
		return strings.Contains(strings.Join(strings.Fields(out), " "), cause)
	})
	for _, args := range [][]string{
		{"snapshot", "schedule", "set", "other", "-every", "24h", "-to", "azblob://backup"},
		{"snapshot", "save", "-to", bucket},
	} {
		if code, out := c.Instar(args...); code == 0 || !strings.Contains(out, cause) {
			t.Errorf("instar %v: exit code %d\n%s", args, code, out)
		}
	}
	c.Must("snapshot", "save", "-to", filepath.Join(c.Dir, "backup"))
}
