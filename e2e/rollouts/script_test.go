package rollouts

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/rogpeppe/go-internal/testscript"

	"github.com/instarhq/instar/core/api/client"
	"github.com/instarhq/instar/e2e/lib/harness"
	"github.com/instarhq/instar/e2e/soak"
)

// TestScripts runs the scripts of testdata/script, each with its own daemon. TERRAFORM is the path of OpenTofu or
// Terraform, SPEC is the declaration of the shop, w.hcl a smaller one, and crash.sh SERVICE ROLLOUT kills the instances
// that bake. "exits N command…" expects an exit code.
func TestScripts(t *testing.T) {
	t.Parallel()
	scripts, err := filepath.Glob("testdata/script/*.txtar")
	if err != nil || len(scripts) == 0 {
		t.Fatalf("scripts %v, error %v", scripts, err)
	}
	terraform := harness.DevelopmentTool(t, "tofu")
	for _, script := range scripts {
		name := strings.TrimSuffix(filepath.Base(script), ".txtar")
		t.Run(name, func(t *testing.T) {
			if name == "day_two" {
				soak.Only(t)
			}
			t.Parallel()
			c := harness.NewCluster(t)
			spec, err := filepath.Abs("testdata/shop.hcl")
			harness.FailOn(t, err)
			testscript.Run(t, testscript.Params{
				Files: []string{script}, RequireExplicitExec: true,
				Setup: func(e *testscript.Env) error {
					e.Setenv("PATH", harness.Built.Bin+string(os.PathListSeparator)+os.Getenv("PATH"))
					e.Setenv(client.EnvAddress, c.Node.Address)
					e.Setenv("GORACE", os.Getenv("GORACE"))
					e.Setenv("SPEC", spec)
					e.Setenv("BIN", harness.Built.Bin)
					e.Setenv("TERRAFORM", terraform)
					for _, file := range []string{"w.hcl", "crash.sh"} {
						data, err := os.ReadFile(filepath.Join("testdata/script", file))
						if err == nil {
							err = os.WriteFile(filepath.Join(e.WorkDir, file), data, 0o600)
						}
						if err != nil {
							return err
						}
					}
					for name, value := range map[string]string{
						"artifact": harness.Built.Shop, "births": c.Births.URL, "listen": c.Listen,
					} {
						e.Setenv("INSTAR_VAR_"+name, value)
					}
					return nil
				},
				Cmds: map[string]func(*testscript.TestScript, bool, []string){"exits": exits},
			})
		})
	}
}

// exits runs a command and checks its exit code: exits 2 instar plan …
func exits(ts *testscript.TestScript, neg bool, args []string) {
	if neg || len(args) < 2 {
		ts.Fatalf("usage: exits CODE COMMAND…")
	}
	got := "0"
	if err := ts.Exec(args[1], args[2:]...); err != nil {
		got = strings.TrimPrefix(fmt.Sprint(err), "exit status ")
	}
	if got != args[0] {
		ts.Fatalf("exit code %s, want %s", got, args[0])
	}
}
