package cluster

import (
	"context"
	"fmt"
	"net/http"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/instarhq/instar/e2e/lib/harness"
	"github.com/instarhq/instar/e2e/lib/node"
	"github.com/instarhq/instar/e2e/soak"
	"github.com/instarhq/instar/plugins/compute/docker/dockertest"
	"github.com/instarhq/instar/sdk/kit/waittest"
)

// A compose project of an earlier version starts with its data, its password and its names, and keeps them in its next
// release.
func TestComposeProjectsOfEarlierVersions(t *testing.T) {
	soak.Only(t, soak.Upgrade)
	t.Parallel()
	eachRecorded(t, "compose", func(t *testing.T, dir string) {
		engine, err := dockertest.StartSparing(context.Background())
		dockertest.Need(t, err)
		t.Cleanup(func() { harness.FailOn(t, engine.Stop()) })
		harness.ScriptIn(t, dir, "docker -H "+engine.Endpoint+" load -i image.tar")

		config := harness.Declare(t, fmt.Sprintf(`node { name = "n1" }
			compute "docker" "local" { endpoint = %q }
			traffic "proxy" "local" {}
			volumes { allow = ["/usr/bin"] }`, engine.Endpoint))
		c := harness.StartCluster(t, node.Options{Config: config, Wrap: harness.BesideEngine(engine)},
			func(dataDir string) { harness.Execute(t, "cp", "-a", filepath.Join(dir, "data"), dataDir) })
		files := "http://" + engine.Address + ":8080/cgi-bin/db/"
		awaitPage(t, files+"rows", recordedRows)

		describeDB := func() string {
			return harness.ScriptIn(t, dir, "export DOCKER_HOST="+engine.Endpoint+`
				docker inspect $(docker ps -qf label=instar.service=shop-db) -f '{{.Config.Hostname}}
					{{index .Config.Labels "instar.node"}} {{range .Mounts}}{{if .RW}}{{.Source}}{{end}}{{end}}'`)
		}
		before := describeDB()
		code, plan := c.Instar("plan", filepath.Join(dir, "shop/compose.yaml"))
		if strings.Contains(t.Name(), releaseOfLevel11) { // the plan shows each correction of the converter since then
			c.MustContain(plan, strings.Fields(before)[0], "in_order", "keep_unhealthy", "response_timeout", "shop-db-1")
		} else if code != 0 {
			t.Errorf("the same file is a change:\n%s", plan)
		}

		c.Must("apply", "-yes", "-var", "RELEASE=2", filepath.Join(dir, "shop/compose.yaml"))
		awaitPage(t, files+"start", "2 a-password-of-this-fixture\n")
		awaitPage(t, files+"rows", recordedRows)
		if after := describeDB(); after != before {
			t.Errorf("host name, node and directory were %q, and are %q", before, after)
		}
	})
}

func awaitPage(t *testing.T, url, want string) {
	t.Helper()
	visitor := &http.Client{Timeout: 20 * time.Second, Transport: &http.Transport{DisableKeepAlives: true}}
	waittest.For(t, url+" answers "+want, func() error {
		got, err := harness.Visit(visitor, url)
		if err == nil && got != want {
			return fmt.Errorf("it answers %q", got)
		}
		return err
	})
}
