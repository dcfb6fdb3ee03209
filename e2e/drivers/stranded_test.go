package drivers

import (
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/e2e/lib/harness"
	"github.com/instarhq/instar/e2e/lib/need"
	"github.com/instarhq/instar/e2e/lib/node"
	"github.com/instarhq/instar/e2e/soak"
)

const generousSettings = `data_dir = %q
node {
  name   = "n1"
  labels = { rack = "a", unused = "b" }
}
volumes { allow = [%q, "/unused"] }
compute "process" "local" { allowed_users = ["root", "nobody", "daemon"] }
`

// sleeper declares a service that runs as a user.
func sleeper(name, user, more string) string {
	return fmt.Sprintf(`service %q {
  compute "process" {
    command = ["sleep", "infinity"]
    user    = %q
  }
  rollout {
    strategy = "recreate"
    bake     = "0s"
  }
  %s
}
`, name, user, more)
}

func TestSettingsThatWouldStrandAServiceAreNamed(t *testing.T) {
	soak.Only(t)
	need.Root(t)
	t.Parallel()
	config, shared := filepath.Join(t.TempDir(), "instard.hcl"), t.TempDir()
	var original string
	c := harness.StartCluster(t, node.Options{Config: config}, func(dataDir string) {
		original = fmt.Sprintf(generousSettings, dataDir, shared)
		harness.FailOn(t, os.WriteFile(config, []byte(original), 0o600))
	})
	c.ApplyDeclarations(sleeper("web", "root", "constraint {\nattribute = \"node.labels.rack\"\nvalue = \"a\"\n}") +
		sleeper("db", "root", fmt.Sprintf("volume \"data\" {\npath = \"data\"\nsource = %q\n}", shared)) +
		sleeper("idle", "nobody", ""))
	c.Must("service", "scale", "idle", "0")
	c.AwaitOutput(`"running": 0`, "service", "show", "idle", "-o", "json")

	// This is what instar cluster configure runs on each machine.
	strandedWithout := func(text string) string {
		next := filepath.Join(t.TempDir(), "next.hcl")
		harness.FailOn(t, os.WriteFile(next, []byte(strings.Replace(original, text, "", 1)), 0o600))
		out, err := exec.Command(c.Node.Binary("instard"), "try", "-config", config, "-stranded", next).CombinedOutput()

		var problems []struct{ Setting, Message string }
		if err != nil || json.Unmarshal(out, &problems) != nil {
			t.Fatalf("without %s: %v\n%s", text, err, out)
		}
		var found []string
		for _, p := range problems {
			found = append(found, strings.Fields(p.Message)[1]+" by "+p.Setting)
		}
		return strings.Join(found, ", ")
	}
	for text, want := range map[string]string{
		`"root", `:                  "db by compute.process.local, web by compute.process.local",
		`"nobody", `:                "idle by compute.process.local",
		fmt.Sprintf("%q, ", shared): "db by volumes",
		`rack = "a", `:              "web by node.labels",
		`, "daemon"`:                "",
		`, "/unused"`:               "",
		`, unused = "b"`:            "",
	} {
		if got := strandedWithout(text); got != want {
			t.Errorf("without %s, these are stranded: %q, want %q", text, got, want)
		}
	}

	awaitProblems := func(want ...string) {
		c.Await(fmt.Sprint("the services that cannot start again are ", want), func() bool {
			page, err := c.Node.API.Problems(c.Context(), "")
			var got []string
			for _, risk := range page.Items {
				if risk.Code == core.ProblemIrreplaceable {
					got = append(got, risk.Service)
				}
			}
			slices.Sort(got)
			return err == nil && slices.Equal(got, want)
		})
	}
	editByHand := func(text string) {
		original = strings.Replace(original, text, "", 1)
		harness.FailOn(t, os.WriteFile(config, []byte(original), 0o600))
		c.Restart()
	}

	editByHand(fmt.Sprintf("%q, ", shared))
	awaitProblems("db")
	if got := strandedWithout(`, "daemon"`); got != "" {
		t.Errorf("a service that is stranded already prevents another change: %s", got)
	}

	editByHand(`"root", `)
	awaitProblems("db", "web")
	c.ApplyDeclarations(sleeper("web", "nobody", ""))
	awaitProblems("db")
}
