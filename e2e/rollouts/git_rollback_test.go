package rollouts

import (
	"fmt"
	"testing"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/api/client"
	"github.com/instarhq/instar/core/platform/git/gittest"
	"github.com/instarhq/instar/e2e/lib/harness"
	"github.com/instarhq/instar/e2e/soak"
)

// I13: a commit that changes only another service does not undo a rollback.
func TestRollbackOutlastsACommit(t *testing.T) {
	soak.Only(t)
	t.Parallel()
	c, server := harness.NewCluster(t), gittest.New(t)
	push := func(shop, api string) {
		version := func(name, v string) string { return harness.Greeter(name, fmt.Sprintf("env = { VERSION = %q }", v)) }
		server.Push("Change the versions", gittest.Files{"all.hcl": version("shop", shop) + version("api", api)})
	}
	awaitRevision := func(service string, revision int) {
		c.Await(fmt.Sprintf("revision %d of %s serves", revision, service), func() bool {
			view, err := c.Node.API.Service(t.Context(), service, 0)
			return err == nil && view.Service.Active == revision && view.Rollout.Rollout.Phase.Done()
		})
	}
	push("good", "1")
	_, err := c.Node.API.SetSecret(t.Context(), client.Write{}, "git-token",
		core.NewSecretValue{Value: []byte(gittest.Token)})
	harness.FailOn(t, err)
	c.Must("source", "apply", "-yes", harness.DeclarationFile(t, fmt.Sprintf(`source "git" "infra" {
  url         = %q
  ca          = %q
  credentials = "git-token"
  interval    = "1s"
}`, server.URL, server.CA)))
	awaitRevision("shop", 1)
	push("bad", "1")
	c.Must("source", "sync", "infra", "-wait")
	awaitRevision("shop", 2)
	c.Must("rollback", "shop")

	push("bad", "2") // the source finds it by itself: sync would apply all services
	awaitRevision("api", 2)
	if svc := c.Service().Service; svc.Revision != 1 || svc.Active != 1 {
		t.Errorf("after the commit, revision %d of shop is desired and %d serves; want 1", svc.Revision, svc.Active)
	}
	c.Await("the source has noted the difference", func() bool {
		view, err := c.Node.API.Source(t.Context(), "infra")
		return err == nil && len(view.Differences) > 0 || t.Failed()
	})
	_, status := c.Instar("status")
	c.MustContain(status, "service shop differs from source infra")
}
