package terraform_test

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/instarhq/instar/e2e/soak"
)

// TestUnusedProvidersAreRemoved prunes the caches while a module uses a real provider, and afterwards.
func TestUnusedProvidersAreRemoved(t *testing.T) {
	soak.Slow(t)
	t.Parallel()
	state := t.TempDir()
	d := open(t, state, map[string]any{"env": map[string]string{"TF_CLI_CONFIG_FILE": installProvider(t)}})
	s := spec(t, d, "file", "w-1")
	s.Config = []byte(`{"inputs": {"paths": {}}}`)
	run(t, d, s)
	must(t, os.MkdirAll(filepath.Join(state, "plugins", providerAddress, "0.9.0", "linux_amd64"), 0o700))
	prune := func(want int, keep ...string) {
		t.Helper()
		_, err := d.Prune(t.Context(), keep)
		must(t, err)
		cached, err := filepath.Glob(filepath.Join(state, "*", providerAddress, "*"))
		must(t, err)
		if len(cached) != want {
			t.Fatalf("the caches have %q, want %d versions", cached, want)
		}
	}
	prune(2) // version 1.0.0 in both caches
	must(t, d.Destroy(t.Context(), s.ID, 0))
	prune(2, s.Artifact.Digest)
	prune(0)
}
