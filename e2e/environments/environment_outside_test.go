package environments

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/instarhq/instar/e2e/lib/harness"
	"github.com/instarhq/instar/e2e/lib/node"
)

// refusesTask fails unless a command is refused with all the given texts.
func refusesTask(c *harness.Cluster, args []string, want ...string) {
	c.Helper()
	code, out := c.Instar(args...)
	for _, text := range want {
		if code != 1 || !strings.Contains(out, text) {
			c.Fatalf("instar %v: exit code %d, want 1 and %q\n%s", args, code, text, out)
		}
	}
}

// I11: a secret of the original counts as state outside the copy.
func TestCopyKeepsAwayFromInheritedSecrets(t *testing.T) {
	t.Parallel()
	c := harness.NewCluster(t)
	setSecret := func(name, value string, services ...string) {
		c.Must("apply", "-yes", harness.DeclarationFile(t, fmt.Sprintf(`variable "value" {
  default   = %q
  sensitive = true
}
secret %q {
  services = ["%s"]
  value    = var.value
}`, value, name, strings.Join(services, `", "`))))
	}
	setSecret("url", "postgres://production", "app")
	c.Must("apply", "-yes", harness.DeclarationFile(t, harness.Greeter("app", `env = { DATABASE_URL = secret.url }
  task "migrate" {
    when    = "before_start"
    command = ["/bin/sh", "-c", "echo migrates $(echo $DATABASE_URL | cut -d/ -f3)"]
  }`), `environment "shop" { services = ["app"] }`))
	awaitMigration := func(service, database string) {
		c.Await(service+" has migrated "+database, func() bool {
			return strings.Contains(c.Must("task", "logs", service, "migrate"), "migrates "+database)
		})
	}
	for _, flag := range []string{"-plan", "-yes"} {
		refusesTask(c, strings.Fields("environment copy shop -as review "+flag),
			`the secret "url" of service "app"`, "instar secret set review-url -service review-app", "-share secret.url")
	}
	refusesTask(c, strings.Fields("environment copy shop -as review -share url"), "write -share secret.url")
	plan := c.Must("environment", "copy", "shop", "-as", "review", "-share", "secret.url", "-plan")
	if !strings.Contains(plan, "instances and tasks run against") {
		t.Errorf("the plan does not warn:\n%s", plan)
	}
	setSecret("review-url", "postgres://scratch", "review-app")
	c.Must("environment", "copy", "shop", "-as", "review")
	awaitMigration("review-app", "scratch")

	// Like a copy that an earlier version has made: it runs, and has a secret of the original that nobody has shared.
	setSecret("review-url", "postgres://scratch", "app", "review-app")
	if _, out := c.Instar("status"); !strings.Contains(out, `the secret "review-url" of service "app"`) {
		t.Errorf("the status does not name the copy:\n%s", out)
	}
	refusesTask(c, strings.Fields("task run review-app migrate"), "-share secret.review-url")
	refusesTask(c, strings.Fields("run review-app -- true"), "-share secret.review-url")
	if out, err := c.LimitedClient("owner", "app")("secret", "set", "review-url"); err != nil {
		t.Errorf("the copy keeps the owner from changing the secret: %v\n%s", err, out)
	}
	c.Must("environment", "copy", "shop", "-as", "review", "-share", "secret.review-url")
	c.Must("task", "run", "review-app", "migrate")
}

// I11: a branch reaches neither the route nor the files of the original with a task, also not from a service that it
// adds to the copy.
func TestCopyKeepsAwayFromRoutesAndFiles(t *testing.T) {
	t.Parallel()
	source, config := t.TempDir(), filepath.Join(t.TempDir(), "instard.hcl")
	harness.FailOn(t, os.WriteFile(config, fmt.Appendf(nil, `compute "process" "local" {}
traffic "proxy" "local" {}
volumes { allow = [%q] }
`, source), 0o600))
	c := harness.StartCluster(t, node.Options{Config: config}, func(string) {})
	uploads := fmt.Sprintf(`volume "uploads" {
    path   = "uploads"
    source = %q
    shared = true
  }`, source)
	route := fmt.Sprintf(`route "app" {
    listen = %q
    host   = "shop.example"
  }`, c.Listen)
	files := harness.Greeter("files", uploads)
	c.Must("apply", "-yes", harness.DeclarationFile(t, files, harness.Greeter("app", route),
		`environment "shop" { services = ["app"] }`))
	c.Must("environment", "copy", "shop", "-as", "review")
	branch := func(verb, service, more string, others ...string) []string {
		seeding := harness.Greeter(service, more+`
  task "seed" {
    when    = "before_start"
    command = ["/bin/true"]
  }`)
		return []string{verb, harness.DeclarationFile(t, append(others, seeding)...)}
	}
	url := `env = { API = "https://shop.example/api" }`
	refusesTask(c, branch("plan", "review-app", url), `the route "app" of service "app"`, "-share app")
	refusesTask(c, branch("plan", "review-app", uploads), "the files of volume files/uploads", "-share files")
	refusesTask(c, branch("plan", "review-app", `env = { API = service.app.address }`), "use service.review-app.address")
	refusesTask(c, branch("plan", "review-new", url, `environment "review" { services = ["review-app", "review-new"] }`),
		"-share app")
	if code, out := c.Instar(branch("plan", "review-app",
		`env = { HOSTS = "shop.example", API = "http://review.shop.example" }`)...); code != 2 {
		t.Errorf("a name that is not an address, and the copy's own address: exit code %d\n%s", code, out)
	}
	c.Must("environment", "copy", "shop", "-as", "review", "-share", "app")
	if code, out := c.Instar(branch("plan", "review-app", url)...); code != 2 {
		t.Errorf("after -share: exit code %d\n%s", code, out)
	}
}
