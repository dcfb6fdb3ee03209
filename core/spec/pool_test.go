package spec_test

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/instarhq/instar/core/spec"
)

func TestPoolsAndTheirServicesAreChecked(t *testing.T) {
	const (
		pool    = "node_pool = true\n"
		inPool  = "constraint {\n attribute = \"instar.pool\"\n value = \"workers\"\n}\n"
		fitting = "scale {\n min = %d\n max = 3\n target \"fit\" { %s }\n}\n"
	)
	for text, fault := range map[string]string{
		pool + fmt.Sprintf(fitting, 1, ""):           "",
		inPool:                                       "",
		pool + `volume "d" { path = "d" }`:           "hold no data",
		pool + `task "t" { command = ["t"] }`:        "cannot have this task",
		pool + `instances = "single"`:                "cannot have this instances",
		pool + `rollout { strategy = "blue_green" }`: `must be "rolling"`,
		pool + inPool:                                "cannot run in a pool",
		inPool + `volume "d" { path = "d" }`:         "would be lost",
		fmt.Sprintf(fitting, 1, ""):                  "only for a service with node_pool",
		pool + fmt.Sprintf(fitting, 0, ""):           "at least 1",
		pool + fmt.Sprintf(fitting, 1, "value = 2"):  "takes no value",
	} {
		file := filepath.Join(t.TempDir(), "a.hcl")
		service := "service \"a\" {\nartifact { source = \"/a\" }\ncompute \"process\" { command = [\"a\"] }\n%s\n}"
		if err := os.WriteFile(file, fmt.Appendf(nil, service, text), 0o600); err != nil {
			t.Fatal(err)
		}

		sources, _ := spec.Load([]string{file})
		_, diagnostics := sources.Evaluate(spec.Options{Schemas: testDrivers})
		said := fmt.Sprint(diagnostics.Errs())
		if diagnostics.HasErrors() != (fault != "") || !strings.Contains(said, fault) {
			t.Errorf("%s\nwant %q, got %s", text, fault, said)
		}
	}
}
