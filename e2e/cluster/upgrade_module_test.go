package cluster

import (
	"encoding/json"
	"path/filepath"
	"testing"

	"github.com/instarhq/instar/core/spec"
	"github.com/instarhq/instar/e2e/lib/harness"
	"github.com/instarhq/instar/e2e/lib/node"
	"github.com/instarhq/instar/e2e/soak"
)

// The folder of a module that an earlier version has written still declares the revisions that this version has stored,
// so an upgrade releases no database. The client also knows the folder as unchanged, and can update it.
func TestModulesOfEarlierVersions(t *testing.T) {
	soak.Only(t, soak.Upgrade)
	t.Parallel()
	eachRecorded(t, "module", func(t *testing.T, dir string) {
		// A restored cluster starts nothing until an operator approves. It makes no plans, either.
		c := harness.StartCluster(t, node.Options{Args: []string{"-node", "n1"}}, func(dataDir string) {
			harness.Execute(t, filepath.Join(harness.Built.Bin, "instard"), "restore", "-data-dir", dataDir,
				filepath.Join(dir, "fixture.instar"))
		})

		declarations := filepath.Join(dir, "declarations")
		sources, diags := spec.Load([]string{declarations})
		set, more := sources.Evaluate(spec.Options{})
		if diags.Extend(more).HasErrors() || len(set.Services) == 0 {
			t.Fatalf("the module declares %d services: %v", len(set.Services), diags.Extend(more))
		}
		for _, declared := range set.Services {
			stored, err := c.Node.API.Revision(c.Context(), declared.Name, 1)
			harness.FailOn(t, err)
			then, err := json.Marshal(stored.Spec)
			harness.FailOn(t, err)
			now, err := json.Marshal(declared.Spec)
			harness.FailOn(t, err)

			// The stored revision also has the versions of secrets, and the defaults of its drivers.
			if changed := lacks(decoded(t, string(then)), decoded(t, string(now))); changed != "" {
				t.Errorf("the declaration of %s differs from its revision at %s", declared.Name, changed)
			}
		}

		c.Must("module", "get", "postgres", filepath.Join(declarations, "modules", "postgres"))
	})
}
