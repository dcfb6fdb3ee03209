package access

import (
	"fmt"
	"testing"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/api/client"
	"github.com/instarhq/instar/e2e/lib/harness"
	"github.com/instarhq/instar/e2e/soak"
)

// A checkpoint is restored after a password was changed and its old value removed.
func TestCheckpointAfterAValueWasRemoved(t *testing.T) {
	soak.Only(t)
	t.Parallel()
	c := harness.NewCluster(t)
	deploy := func(version string) {
		const service = `service %q {
  artifact { source = %q }
  compute "process" { command = ["/bin/sleep", "3600"] }
  env = { VERSION = %q, PASSWORD = %q }
  rollout {
    bake          = "0s"
    keep_previous = "0s"
  }
}
`
		c.ApplyDeclarations(fmt.Sprintf(service, "web", harness.Built.Hello, version, "${secret.db}") +
			fmt.Sprintf(service, "other", harness.Built.Hello, version, ""))
	}
	active := func(service string) core.Spec {
		view, err := c.Node.API.Service(t.Context(), service, 0)
		harness.FailOn(t, err)
		revision, err := c.Node.API.Revision(t.Context(), service, view.Service.Active)
		harness.FailOn(t, err)
		return revision.Spec
	}
	c.SetSecretValue("db", "old", "web")
	deploy("1")
	c.Must("checkpoint", "create", "good")
	c.SetSecretValue("db", "new")
	c.Await("web has the new value", func() bool { return active("web").Secrets[0].Number == 2 })
	deploy("2")
	c.Await("the old value is removed", func() bool {
		code, _ := c.Instar("secret", "remove", "db", "-value", "1", "-yes")
		return code == 0
	})

	_, err := c.Node.API.Return(t.Context(), client.Write{}, core.Point{Checkpoint: "good"}, false)
	c.MustContain(fmt.Sprint(err), `service "web"`)
	code, out := c.Instar("checkpoint", "restore", "good")
	c.MustContain(out, "web: value 1 of secret db is destroyed", "with the current values of these secrets?")
	if code == 0 || active("other").Env["VERSION"] != "2" {
		t.Fatalf("without an answer: exit code %d\n%s", code, out)
	}
	c.Must("checkpoint", "restore", "good", "-yes")
	if web, other := active("web"), active("other"); web.Env["VERSION"] != "1" || web.Secrets[0].Number != 2 ||
		other.Env["VERSION"] != "1" {
		t.Errorf("web has %v and %v, other has %v", web.Env, web.Secrets, other.Env)
	}
}
