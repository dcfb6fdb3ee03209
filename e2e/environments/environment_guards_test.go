package environments

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/instarhq/instar/e2e/lib/harness"
	"github.com/instarhq/instar/e2e/lib/node"
	"github.com/instarhq/instar/e2e/soak"
)

// I12: a copy gives nobody the secrets of its original, and takes no right from their owner.
func TestCopyNeedsTheRightToItsOriginal(t *testing.T) {
	t.Parallel()
	c := harness.NewCluster(t)
	c.Must("apply", "-yes",
		harness.DeclarationFile(t, harness.Greeter("pay", `env = { KEY = secret.key }`),
			`environment "money" { services = ["pay"] }
variable "key" {
  default   = "hunter2"
  sensitive = true
}
secret "key" {
  services = ["pay"]
  value    = var.key
}`))
	blog, owner := c.LimitedClient("blog", "blog*"), c.LimitedClient("money", "pay")
	refused := func(args ...string) {
		t.Helper()
		if out, err := blog(args...); err == nil || !strings.Contains(out, `may not change the service "pay"`) {
			t.Errorf("instar %v: %v\n%s", args, err, out)
		}
	}
	refused("environment", "copy", "money", "-as", "blog-x")

	c.Must("environment", "copy", "money", "-as", "blog-x") // like one that an earlier version has allowed
	refused("apply", "-yes", harness.DeclarationFile(t, harness.Greeter("blog-x-pay", `env = { STOLEN = secret.key }`)))
	refused("environment", "copy", "blog-x", "-as", "blog-y")
	refused("environment", "remove", "blog-x")
	if _, out := c.Instar("status"); !strings.Contains(out,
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
	c := harness.NewCluster(t)
	const volume = `volume "data" { path = "data" }`
	c.Must("apply", "-yes", harness.DeclarationFile(t, harness.Greeter("db", volume),
		harness.Greeter("app", `env = { DB = service.db.address }`), `environment "shop" { services = ["app"] }`))
	if out := c.Must("environment", "copy", "shop", "-as", "review", "-with", "db"); strings.Contains(out, "rename") {
		t.Errorf("the plan of the copy advises to take the data of its original:\n%s", out)
	}
	_, out := c.Instar("plan", harness.DeclarationFile(t, harness.Greeter("store", volume)))
	if !strings.Contains(out, "volume rename db/data store/data") || strings.Contains(out, "review-db") {
		t.Errorf("the plan of a new service must name the data of db, and not that of its copy:\n%s", out)
	}
}

// A pipeline makes the copy for a branch again and again, and removes what it has made.
func TestPipelineRepeatsACopyWithItsOwnSecret(t *testing.T) {
	t.Parallel()
	c := harness.NewCluster(t)
	c.Must("apply", "-yes",
		harness.DeclarationFile(t, harness.Greeter("pay", `env = { KEY = secret.key }`),
			`environment "money" { services = ["pay"] }
variable "key" {
  default   = "hunter2"
  sensitive = true
}
secret "key" {
  services = ["pay"]
  value    = var.key
}`))
	ci, other := c.LimitedClient("ci", "pay", "review-*"), c.LimitedClient("other", "blog")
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
		c.MustContain(c.Must("revision", "show", "review-pay", "1", "-o", "json"), "review-key")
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
	harness.FailOn(t, os.WriteFile(config, fmt.Appendf(nil, `compute "process" "local" {}
traffic "proxy" "local" {}
volumes { allow = [%q] }
`, source), 0o600))
	c := harness.StartCluster(t, node.Options{Config: config}, func(string) {})
	app := func(name, version, moment string) string {
		return harness.Greeter(name, fmt.Sprintf(`env = { DB = service.db.address, VERSION = %q }
  depends_on = ["db"]
  task "migrate" {
    %s
    command = ["/bin/sh", "-c", "echo migrates $DB"]
  }`, version, moment))
	}
	db := harness.Greeter("db", fmt.Sprintf(`volume "data" {
    path   = "data"
    source = %q
  }`, source))
	c.Must("apply", "-yes",
		harness.DeclarationFile(t, db, app("app", "1", `when = "before_start"`), `environment "shop" { services = ["app"] }`))
	migrated := func(service string) (address string) {
		c.Await("the output of the task", func() bool {
			_, address, _ = strings.Cut(c.Must("task", "logs", service, "migrate"), "migrates ")
			return address != ""
		})
		return strings.Fields(address)[0]
	}
	production := migrated("app")
	refused := func(args ...string) {
		t.Helper()
		if code, out := c.Instar(args...); code != 1 ||
			!strings.Contains(out, `against the service "db", which is outside the copy`) {
			t.Fatalf("instar %v: exit code %d\n%s", args, code, out)
		}
	}
	refused("environment", "copy", "shop", "-as", "review")
	if out := c.Must("environment", "copy", "shop", "-as", "review", "-with", "db", "-plan"); !strings.Contains(out,
		"migrate before the start") {
		t.Errorf("the plan does not name the task:\n%s", out)
	}
	if out := c.Must("service", "list"); strings.Contains(out, "review") {
		t.Fatalf("a refusal or a plan has made services:\n%s", out)
	}
	c.Must("environment", "copy", "shop", "-as", "review", "-with", "db")
	if got := migrated("review-app"); got == production {
		t.Errorf("the copy has migrated the database at %s", got)
	}
	if out := c.Must("revision", "show", "review-db", "1", "-o", "json"); strings.Contains(out, source) ||
		!strings.Contains(out, `"volumes"`) {
		t.Errorf("the copy of the database needs a volume of its own:\n%s", out)
	}
	refused("apply", "-yes", harness.DeclarationFile(t, app("review-app", "branch", `schedule = "@daily"`)))
	c.Must("apply", "-yes", harness.DeclarationFile(t, app("review-app", "branch", "")))
	refused("task", "run", "review-app", "migrate")
	c.Must("environment", "remove", "review", "-services", "-yes")
	c.Await("the database of the copy is gone", func() bool {
		return !strings.Contains(c.Must("service", "list"), "review-db")
	})

	c.Must("environment", "copy", "shop", "-as", "risky", "-share", "db")
	if got := migrated("risky-app"); got != production {
		t.Errorf("with -share the migration has used %s, want %s", got, production)
	}
}

// I13: the command that extends a copy leaves the version of its branch.
func TestExtendingACopyChangesOnlyItsTime(t *testing.T) {
	soak.Only(t)
	t.Parallel()
	c := harness.NewCluster(t)
	c.Must("apply", "-yes",
		harness.DeclarationFile(t, harness.Greeter("app", ""), `environment "shop" { services = ["app"] }`))
	c.Must("environment", "copy", "shop", "-as", "review", "-ttl", "1h")
	c.Must("apply", "-yes", harness.DeclarationFile(t, harness.Greeter("review-app", `env = { VERSION = "branch" }`)))
	repeat := func(flags ...string) (revision int, until string) {
		t.Helper()
		c.Must(append([]string{"environment", "copy", "shop", "-as", "review"}, flags...)...)
		var view struct {
			Environment struct{ Until string }
			Active      map[string]int
		}
		harness.FailOn(t, json.Unmarshal([]byte(c.Must("environment", "show", "review", "-o", "json")), &view))
		return view.Active["review-app"], view.Environment.Until
	}
	revision, first := repeat()
	if revision != 2 || first == "" {
		t.Fatalf("without flags, revision %d serves until %q", revision, first)
	}
	if revision, until := repeat("-ttl", "72h"); revision != 2 || until <= first {
		t.Errorf("revision %d serves until %s, and before until %s", revision, until, first)
	}
	if code, out := c.Instar("environment", "copy", "shop", "-as", "review", "-count", "2"); code != 1 ||
		!strings.Contains(out, "add -update") {
		t.Errorf("a count that has no effect: exit code %d\n%s", code, out)
	}
	if revision, until := repeat("-update", "-ttl", "0"); revision != 1 || until != "" {
		t.Errorf("after an update, revision %d serves until %q", revision, until)
	}
}
