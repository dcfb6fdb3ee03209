package cluster

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"testing"

	"github.com/instarhq/instar/e2e/lib/harness"
	"github.com/instarhq/instar/e2e/lib/node"
	"github.com/instarhq/instar/e2e/soak"
	"github.com/instarhq/instar/plugins/compute/docker/dockertest"
)

// directPort matches a direct port in the output of docker ps.
var directPort = regexp.MustCompile(`:31\d{3}->81/tcp`)

// The images that an earlier version has built start on an empty engine, and a name leads to a direct port. The same
// source is no release, a rollback finds the older image, and an edit reaches the customer.
func TestBuildsAndDirectPortsOfEarlierVersions(t *testing.T) {
	soak.Only(t, soak.Upgrade)
	t.Parallel()
	eachRecorded(t, "built", func(t *testing.T, dir string) {
		engine, err := dockertest.StartSparing(context.Background())
		dockertest.Need(t, err)
		t.Cleanup(func() { harness.FailOn(t, engine.Stop()) })
		laptop, err := dockertest.StartSparing(context.Background())
		dockertest.Need(t, err)
		t.Cleanup(func() { harness.FailOn(t, laptop.Stop()) })

		config := harness.Declare(t, fmt.Sprintf(`node { name = "n1" }
			compute "docker" "local" { endpoint = %q }
			traffic "proxy" "local" {}
			volumes { allow = ["/usr/bin"] }`, engine.Endpoint))
		c := harness.StartCluster(t, node.Options{Config: config, Wrap: harness.BesideEngine(engine)},
			func(dataDir string) { harness.Execute(t, "cp", "-a", filepath.Join(dir, "data"), dataDir) })
		onLaptop := func(args ...string) {
			t.Helper()
			cmd := exec.CommandContext(t.Context(), filepath.Join(harness.Built.Bin, "instar"), args...)
			cmd.Dir, cmd.Env = dir, append(c.Node.Environment(), "DOCKER_HOST="+laptop.Endpoint)
			if out, err := cmd.CombinedOutput(); err != nil {
				t.Fatalf("instar %v: %v\n%s", args, err, out)
			}
		}

		page := "http://" + engine.Address + ":8080/cgi-bin/db/page"
		awaitPage(t, page, "second\n")
		if list := harness.Execute(t, "docker", "-H", engine.Endpoint, "ps"); !directPort.MatchString(list) {
			t.Errorf("db has no direct port:\n%s", list)
		}

		c.Must("wait", "db")
		c.Must("wait", "web")
		onLaptop("plan", "built.hcl") // a change would have the exit code 2

		c.Must("rollback", "db")
		awaitPage(t, page, "first\n")

		harness.FailOn(t, os.WriteFile(filepath.Join(dir, "image/www/page"), []byte("third\n"), 0o600))
		onLaptop("apply", "-yes", "built.hcl")
		awaitPage(t, page, "third\n")
	})
}
