package rollouts

import (
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/api/client"
	"github.com/instarhq/instar/e2e/lib/harness"
	"github.com/instarhq/instar/e2e/lib/node"
	"github.com/instarhq/instar/e2e/soak"
)

const onlyBegun = "this has only begun"

func freeListener(t *testing.T) string {
	t.Helper()
	address, err := node.FreeAddress()
	harness.FailOn(t, err)
	return address
}

// routeAt declares the route of a greeter.
func routeAt(name, address string) string {
	return fmt.Sprintf("route %q {\n  listen = %q\n  drain = \"1s\"\n}\n", name, address)
}

// mustAnswer sends one request, without a retry.
func mustAnswer(c *harness.Cluster, address string) {
	c.Helper()
	request, err := http.NewRequestWithContext(c.Context(), http.MethodGet, "http://"+address+"/healthz", nil)
	harness.FailOn(c.T, err)
	request.Close = true
	response, err := http.DefaultClient.Do(request)
	harness.FailOn(c.T, err)
	harness.FailOn(c.T, response.Body.Close())
	if response.StatusCode != http.StatusOK {
		c.Errorf("%s answers %s", address, response.Status)
	}
}

// I13: after -wait, the next step works at once.
func TestWaitEndsWhenTheNextStepWorks(t *testing.T) {
	t.Parallel()
	t.Run("a service with a volume", func(t *testing.T) {
		t.Parallel()
		c := harness.NewCluster(t)
		c.Must("apply", "-yes", harness.DeclarationFile(t, strings.NewReplacer( // it is slow to start and to stop
			`["./environment", "127.0.0.1:${port.http}"]`,
			`["/bin/sh", "-c", "trap 'sleep 1' TERM; ./environment 127.0.0.1:${port.http} & wait"]`, `"1ms"`, `"2s"`,
		).Replace(harness.Greeter("db", `volume "data" { path = "data" }`))))
		page, err := c.Node.API.Instances(t.Context(), client.List{Service: "db"})
		harness.FailOn(t, err)
		c.Must("instance", "replace", page.Items[0].Instance.ID, "-wait")
		c.MustContain(c.Must("service", "list"), "1/1")
		c.Must("service", "scale", "db", "0", "-wait")
		c.Must("volume", "rename", "db/data", "store/data")
	})
	t.Run("a service with a warm revision", func(t *testing.T) {
		t.Parallel()
		c, address := harness.NewCluster(t), freeListener(t)
		web := func(more string) string {
			return harness.DeclarationFile(t, harness.Greeter("web", routeAt("web", address)+more))
		}
		c.Must("apply", "-yes", web(""))
		c.Must("apply", "-yes", web(`env = { VERSION = "2" }`))
		c.MustContain(c.Must("service", "restart", "web", "-wait", "-timeout", "1m"), "replacing 1 instance ")
		c.MustContain(c.Must("service", "restart", "web"), onlyBegun)
		c.Must("service", "scale", "web", "0", "-wait", "-timeout", "1m")
		c.Must("apply", "-yes", "-wait", web("env = { VERSION = \"2\" }\ncount = 1"))
		mustAnswer(c, address)
		c.MustContain(c.Must("apply", "-yes", web("env = { VERSION = \"2\" }\ncount = 2")), onlyBegun)
	})
	t.Run("a task", func(t *testing.T) {
		t.Parallel()
		c := harness.NewCluster(t)
		c.Must("apply", "-yes", harness.DeclarationFile(t, harness.Greeter("app",
			`task "report" { command = ["/bin/sh", "-c", "trap 'sleep 1' TERM; echo begun; sleep 3600 & wait"] }`)))
		c.Must("task", "run", "app", "report", "-detach")
		c.Await("the task runs", func() bool {
			_, out := c.Instar("task", "logs", "app", "report")
			return strings.Contains(out, "begun")
		})
		c.Must("task", "cancel", "app", "report", "-wait")
		c.Must("task", "run", "app", "report", "-detach")
	})
	t.Run("a copy", func(t *testing.T) {
		t.Parallel()
		c := harness.NewCluster(t)
		c.Must("apply", "-yes",
			harness.DeclarationFile(t, harness.Greeter("app", ""), `environment "shop" { services = ["app"] }`))
		c.Must("checkpoint", "create", "before")
		c.Must("environment", "copy", "shop", "-as", "review")
		c.Must("environment", "remove", "review", "-services", "-yes", "-wait")
		c.Must("environment", "copy", "shop", "-as", "review")
		c.Must("checkpoint", "restore", "before", "-delete-newer", "-yes", "-wait")
		c.Must("environment", "copy", "shop", "-as", "review")
		c.MustContain(c.Must("environment", "remove", "review", "-services", "-yes"), onlyBegun)
	})
}

func TestWaitForCertificatesOfMembers(t *testing.T) {
	soak.Only(t)
	t.Parallel()
	tr := harness.EmptyTrio(t, harness.Built.Bin, func(*node.ClusterOptions) {})
	newest := func() core.Certificate {
		status, err := tr.Nodes[0].API.ClusterStatus(tr.Ctx)
		harness.FailOn(t, err)
		if status.ReplacingCA {
			t.Error("the CA is being replaced")
		}
		all := status.Members[1].Member.Certificates
		return all[len(all)-1]
	}
	first := newest()
	tr.Must(t, 0, "cluster", "certificate", "renew", tr.Names[1], "-wait")
	if newest().Serial == first.Serial {
		t.Error("the node has no new certificate")
	}
	tr.Must(t, 0, "cluster", "certificate", "renew", "-ca", "-wait")
	if newest().CA == first.CA {
		t.Error("the node has no certificate of a new CA")
	}
}

// The desired revision uses nothing of what its warm predecessor has used, so another apply would not help.
func TestRefusalsNameTheWarmRevision(t *testing.T) {
	t.Parallel()
	source, config := t.TempDir(), filepath.Join(t.TempDir(), "instard.hcl")
	harness.FailOn(t, os.WriteFile(config, fmt.Appendf(nil, `compute "process" "local" {}
traffic "proxy" "local" {}
volumes { allow = [%q] }
`, source), 0o600))
	c := harness.StartCluster(t, node.Options{Config: config}, func(string) {})
	address, old := freeListener(t), freeListener(t)
	secret := func(value string) string {
		return fmt.Sprintf("variable \"key\" {\n default = %q\n sensitive = true\n}\n"+
			"secret \"key\" {\n services = [\"web\"]\n value = var.key\n}", value)
	}
	files := "volume \"files\" {\n path = \"files\"\n shared = true\n}\n" +
		fmt.Sprintf("volume \"host\" {\n path = \"host\"\n source = %q\n shared = true\n}\n", source)
	c.Must("apply", "-yes", harness.DeclarationFile(t, harness.Greeter("db1", ""), secret("first"), harness.Greeter("web",
		routeAt("web", address)+routeAt("old", old)+files+`env = { DB = service.db1.address, KEY = secret.key }`)))
	c.Must("apply", "-yes",
		harness.DeclarationFile(t, secret("second"),
			harness.Greeter("web", routeAt("web", address)+`env = { KEY = secret.key }
  start_without = ["*"]`)))
	steps := [][]string{
		{"service", "delete", "db1", "-yes"},
		{"volume", "remove", "web/files", "-yes"},
		{"secret", "remove", "key", "-value", "1", "-yes"},
		{"apply", "-yes", harness.DeclarationFile(t, harness.Greeter("heir", routeAt("old", old)))},
		{"apply", "-yes", harness.DeclarationFile(t,
			harness.Greeter("writer", fmt.Sprintf("volume \"host\" {\n path = \"host\"\n source = %q\n}", source)))},
	}
	for _, step := range steps {
		c.MustContain(c.MustFail(step...), `revision 1 of service "web" is warm until`, "instar service retire web -wait")
	}
	c.Must("service", "retire", "web", "-wait")
	for _, step := range steps {
		c.Must(step...)
		mustAnswer(c, address)
	}
	c.MustContain(c.Must("service", "retire", "web"), "nothing to change")
}
