package e2e

import (
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/instarhq/instar/e2e/node"
	"github.com/instarhq/instar/e2e/soak"
)

// limitedClient returns a function that runs the client with a deployer's token, and with a value on its standard
// input.
func (c *cluster) limitedClient(name string, services ...string) func(args ...string) (string, error) {
	c.Helper()
	create := []string{"token", "create", name, "-role", "deployer", "-o", "json"}
	for _, service := range services {
		create = append(create, "-service", service)
	}
	var created struct{ Text string }
	if err := json.Unmarshal([]byte(c.must(create...)), &created); err != nil || created.Text == "" {
		c.Fatalf("no token: %v", err)
	}
	return func(args ...string) (string, error) {
		cmd := exec.CommandContext(c.Context(), c.node.Binary("instar"), args...)
		cmd.Env, cmd.Stdin = append(c.node.Environment(), "INSTAR_TOKEN="+created.Text), strings.NewReader("set by "+name)
		out, err := cmd.CombinedOutput()
		return string(out), err
	}
}

// I12: a copy gives nobody the secrets of its original, and takes no right from their owner.
func TestCopyNeedsTheRightToItsOriginal(t *testing.T) {
	t.Parallel()
	c := newCluster(t)
	c.must("apply", "-yes",
		declarationFile(t, greeter("pay", `env = { KEY = secret.key }`), `environment "money" { services = ["pay"] }
variable "key" {
  default   = "hunter2"
  sensitive = true
}
secret "key" {
  services = ["pay"]
  value    = var.key
}`))
	blog, owner := c.limitedClient("blog", "blog*"), c.limitedClient("money", "pay")
	refused := func(args ...string) {
		t.Helper()
		if out, err := blog(args...); err == nil || !strings.Contains(out, `may not change the service "pay"`) {
			t.Errorf("instar %v: %v\n%s", args, err, out)
		}
	}
	refused("environment", "copy", "money", "-as", "blog-x")

	c.must("environment", "copy", "money", "-as", "blog-x") // like one that an earlier version has allowed
	refused("apply", "-yes", declarationFile(t, greeter("blog-x-pay", `env = { STOLEN = secret.key }`)))
	refused("environment", "copy", "blog-x", "-as", "blog-y")
	refused("environment", "remove", "blog-x")
	if _, out := c.instar("status"); !strings.Contains(out,
		"has the secret key of service pay, and token:blog may change only the copy") {
		t.Errorf("the status does not name the copy:\n%s", out)
	}
	for _, args := range [][]string{{"secret", "set", "key"}, {"environment", "remove", "blog-x", "-services", "-yes"}} {
		if out, err := owner(args...); err != nil {
			t.Errorf("the owner runs instar %v: %v\n%s", args, err, out)
		}
	}
}

// I11: a copy is no successor of its original, and the data of a copy is no predecessor's.
func TestPlanAdvisesNoRenameAcrossACopy(t *testing.T) {
	t.Parallel()
	c := newCluster(t)
	const volume = `volume "data" { path = "data" }`
	c.must("apply", "-yes", declarationFile(t, greeter("db", volume), greeter("app", `env = { DB = service.db.address }`),
		`environment "shop" { services = ["app"] }`))
	if out := c.must("environment", "copy", "shop", "-as", "review", "-with", "db"); strings.Contains(out, "rename") {
		t.Errorf("the plan of the copy advises to take the data of its original:\n%s", out)
	}
	_, out := c.instar("plan", declarationFile(t, greeter("store", volume)))
	if !strings.Contains(out, "volume rename db/data store/data") || strings.Contains(out, "review-db") {
		t.Errorf("the plan of a new service must name the data of db, and not that of its copy:\n%s", out)
	}
}

// A pipeline makes the copy for a branch again and again, and removes what it has made.
func TestPipelineRepeatsACopyWithItsOwnSecret(t *testing.T) {
	t.Parallel()
	c := newCluster(t)
	c.must("apply", "-yes",
		declarationFile(t, greeter("pay", `env = { KEY = secret.key }`), `environment "money" { services = ["pay"] }
variable "key" {
  default   = "hunter2"
  sensitive = true
}
secret "key" {
  services = ["pay"]
  value    = var.key
}`))
	ci, other := c.limitedClient("ci", "pay", "review-*"), c.limitedClient("other", "blog")
	must := func(args ...string) {
		t.Helper()
		if out, err := ci(args...); err != nil {
			t.Fatalf("instar %v: %v\n%s", args, err, out)
		}
	}
	for _, setsSecret := range []bool{true, true, false} {
		if setsSecret {
			must("secret", "set", "review-key", "-service", "review-pay")
		}
		must("environment", "copy", "money", "-as", "review")
		c.mustContain(c.must("revision", "show", "review-pay", "1", "-o", "json"), "review-key")
		must("environment", "remove", "review", "-services", "-yes", "-wait")
	}
	if out, err := other("secret", "remove", "review-key", "-yes"); err == nil || !strings.Contains(out, "may not") {
		t.Errorf("another team removes the secret: %v\n%s", err, out)
	}
	if out, err := ci("secret", "remove", "key", "-yes"); err == nil || !strings.Contains(out, "may not") {
		t.Errorf("the pipeline removes a secret that an administrator has set: %v\n%s", err, out)
	}
	must("secret", "remove", "review-key", "-yes")
}

// I11: the tasks of a copy use no service outside it, and its own database has its own volume.
func TestCopyKeepsAwayFromTheDatabase(t *testing.T) {
	t.Parallel()
	source, config := t.TempDir(), filepath.Join(t.TempDir(), "instard.hcl")
	failOn(t, os.WriteFile(config, fmt.Appendf(nil, `compute "process" "local" {}
traffic "proxy" "local" {}
volumes { allow = [%q] }
`, source), 0o600))
	c := startCluster(t, node.Options{Config: config}, func(string) {})
	app := func(name, version, moment string) string {
		return greeter(name, fmt.Sprintf(`env = { DB = service.db.address, VERSION = %q }
  depends_on = ["db"]
  task "migrate" {
    %s
    command = ["/bin/sh", "-c", "echo migrates $DB"]
  }`, version, moment))
	}
	db := greeter("db", fmt.Sprintf(`volume "data" {
    path   = "data"
    source = %q
  }`, source))
	c.must("apply", "-yes",
		declarationFile(t, db, app("app", "1", `when = "before_start"`), `environment "shop" { services = ["app"] }`))
	migrated := func(service string) (address string) {
		c.await("the output of the task", func() bool {
			_, address, _ = strings.Cut(c.must("task", "logs", service, "migrate"), "migrates ")
			return address != ""
		})
		return strings.Fields(address)[0]
	}
	production := migrated("app")
	refused := func(args ...string) {
		t.Helper()
		if code, out := c.instar(args...); code != 1 ||
			!strings.Contains(out, `against the service "db", which is outside the copy`) {
			t.Fatalf("instar %v: exit code %d\n%s", args, code, out)
		}
	}
	refused("environment", "copy", "shop", "-as", "review")
	if out := c.must("environment", "copy", "shop", "-as", "review", "-with", "db", "-plan"); !strings.Contains(out,
		"migrate before the start") {
		t.Errorf("the plan does not name the task:\n%s", out)
	}
	if out := c.must("service", "list"); strings.Contains(out, "review") {
		t.Fatalf("a refusal or a plan has made services:\n%s", out)
	}
	c.must("environment", "copy", "shop", "-as", "review", "-with", "db")
	if got := migrated("review-app"); got == production {
		t.Errorf("the copy has migrated the database at %s", got)
	}
	if out := c.must("revision", "show", "review-db", "1", "-o", "json"); strings.Contains(out, source) ||
		!strings.Contains(out, `"volumes"`) {
		t.Errorf("the copy of the database needs a volume of its own:\n%s", out)
	}
	refused("apply", "-yes", declarationFile(t, app("review-app", "branch", `schedule = "@daily"`)))
	c.must("apply", "-yes", declarationFile(t, app("review-app", "branch", "")))
	refused("task", "run", "review-app", "migrate")
	c.must("environment", "remove", "review", "-services", "-yes")
	c.await("the database of the copy is gone", func() bool {
		return !strings.Contains(c.must("service", "list"), "review-db")
	})

	c.must("environment", "copy", "shop", "-as", "risky", "-share", "db")
	if got := migrated("risky-app"); got != production {
		t.Errorf("with -share the migration has used %s, want %s", got, production)
	}
}

// I13: the command that extends a copy leaves the version of its branch.
func TestExtendingACopyChangesOnlyItsTime(t *testing.T) {
	soak.Only(t)
	t.Parallel()
	c := newCluster(t)
	c.must("apply", "-yes", declarationFile(t, greeter("app", ""), `environment "shop" { services = ["app"] }`))
	c.must("environment", "copy", "shop", "-as", "review", "-ttl", "1h")
	c.must("apply", "-yes", declarationFile(t, greeter("review-app", `env = { VERSION = "branch" }`)))
	repeat := func(flags ...string) (revision int, until string) {
		t.Helper()
		c.must(append([]string{"environment", "copy", "shop", "-as", "review"}, flags...)...)
		var view struct {
			Environment struct{ Until string }
			Active      map[string]int
		}
		failOn(t, json.Unmarshal([]byte(c.must("environment", "show", "review", "-o", "json")), &view))
		return view.Active["review-app"], view.Environment.Until
	}
	revision, first := repeat()
	if revision != 2 || first == "" {
		t.Fatalf("without flags, revision %d serves until %q", revision, first)
	}
	if revision, until := repeat("-ttl", "72h"); revision != 2 || until <= first {
		t.Errorf("revision %d serves until %s, and before until %s", revision, until, first)
	}
	if code, out := c.instar("environment", "copy", "shop", "-as", "review", "-count", "2"); code != 1 ||
		!strings.Contains(out, "add -update") {
		t.Errorf("a count that has no effect: exit code %d\n%s", code, out)
	}
	if revision, until := repeat("-update", "-ttl", "0"); revision != 1 || until != "" {
		t.Errorf("after an update, revision %d serves until %q", revision, until)
	}
}
