package rollouts

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/instarhq/instar/core/api/client"
	"github.com/instarhq/instar/e2e/lib/harness"
	"github.com/instarhq/instar/e2e/lib/node"
	"github.com/instarhq/instar/e2e/soak"
)

// declareWeb writes a file with the service web.
func declareWeb(t *testing.T, body string) string {
	t.Helper()
	file := filepath.Join(t.TempDir(), "web.hcl")
	harness.FailOn(t, os.WriteFile(file, []byte("service \"web\" {\n"+body+"\n}\n"), 0o600))
	return file
}

func withSource(dir string) string {
	return fmt.Sprintf(
		"compute \"process\" { command = [\"true\"] }\nvolume \"data\" {\n  path = \"data\"\n  source = %q\n}", dir)
}

// A plan refuses what the configuration of the node forbids.
func TestPlanRefusesWhatTheTargetForbids(t *testing.T) {
	t.Parallel()
	dir, allowed := t.TempDir(), t.TempDir()
	config := filepath.Join(dir, "instard.hcl")
	text := fmt.Sprintf("node { name = \"n1\" }\ncompute \"process\" \"local\" {}\nvolumes { allow = [%q] }\n", allowed)
	harness.FailOn(t, os.WriteFile(config, []byte(text), 0o600))
	c := harness.StartCluster(t, node.Options{Config: config}, func(string) {})
	c.Await("the driver is published", func() bool {
		drivers, err := c.Node.API.Drivers(t.Context(), client.List{})
		return err == nil && len(drivers.Items) > 0
	})
	for body, refusal := range map[string]string{
		"compute \"process\" {\n  command = [\"true\"]\n  user = \"daemon\"\n}": "allowed_users",
		withSource(dir): "volumes { allow",
		withSource(filepath.Join(dir, "not", "there")): "volumes { allow",
		withSource(filepath.Join(allowed, "later")):    "",
	} {
		want := 1
		if refusal == "" {
			want = 2
		}
		if code, out := c.Instar("plan", declareWeb(t, body)); code != want || !strings.Contains(out, refusal) {
			t.Errorf("%s: exit code %d, want %d and %q\n%s", body, code, want, refusal, out)
		}
	}
}

// The leader asks the other nodes, because each has its own configuration.
func TestPlanAsksTheNodeThatWouldRunTheService(t *testing.T) {
	soak.Only(t)
	t.Parallel()
	dirs := []string{t.TempDir(), t.TempDir(), t.TempDir()}
	tr := harness.EmptyTrio(t, harness.Built.Bin, func(o *node.ClusterOptions) {
		o.NodeConfig = func(i int) string {
			return fmt.Sprintf("compute \"process\" \"local\" {}\nvolumes { allow = [%q] }\n", dirs[i-1])
		}
	})
	tr.Await(t, "all drivers are published", func() bool {
		drivers, err := tr.Nodes[0].API.Drivers(tr.Ctx, client.List{})
		return err == nil && len(drivers.Items) >= len(dirs)
	})
	for i, name := range tr.Names {
		for j, dir := range dirs {
			body := withSource(dir) + fmt.Sprintf("\nconstraint {\n  attribute = \"node.name\"\n  value = %q\n}", name)
			out, _ := tr.Nodes[0].CLI(tr.Ctx, "plan", declareWeb(t, body))
			want := "volumes { allow"
			if i == j {
				want = "will be created"
			}
			if !strings.Contains(out, want) {
				t.Errorf("the directory of %s on %s: want %q\n%s", tr.Names[j], name, want, out)
			}
		}
	}
}

// A plan ends with the exit code of the command that it plans.
func TestPlansFailLikeTheirCommands(t *testing.T) {
	t.Parallel()
	c := harness.NewCluster(t)
	c.Must("apply", "-yes", harness.DeclarationFile(t, harness.Greeter("app", `env = { SHOP_VERSION = "8" }`)))
	c.Must("checkpoint", "create", "before")
	c.Must("apply", "-yes", harness.DeclarationFile(t, harness.Greeter("app", "")))
	c.Must("policy", "apply", "-yes", harness.DeclarationFile(t, harness.BannedPolicy))
	canary := harness.DeclarationFile(t,
		strings.Replace(harness.Greeter("app", ""), `bake = "0s"`, `strategy = "canary"`, 1))
	for _, commands := range [][2][]string{
		{{"plan", canary}, {"apply", "-yes", canary}},
		{{"checkpoint", "restore", "before", "-plan"}, {"checkpoint", "restore", "before", "-yes"}},
	} {
		planned, out := c.Instar(commands[0]...)
		if applied, _ := c.Instar(commands[1]...); planned != applied || applied == 0 {
			t.Errorf("instar %v exits with %d, and its command with %d:\n%s", commands[0], planned, applied, out)
		}
	}
}
