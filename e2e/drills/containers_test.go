package drills

import (
	"context"
	"fmt"
	"testing"

	"github.com/instarhq/instar/e2e/lib/harness"
	"github.com/instarhq/instar/e2e/soak"
	"github.com/instarhq/instar/plugins/compute/docker/dockertest"
)

// Containers that need their machine do not fail the drill of a good backup, and a volume of the engine is adopted.
func TestContainersThatNeedTheirMachine(t *testing.T) {
	soak.Only(t)
	t.Parallel()
	dir := directoryIn(t, "/var/tmp", "touch licence rows")
	engine, err := dockertest.StartSparing(context.Background())
	dockertest.Need(t, err)
	t.Cleanup(func() { harness.FailOn(t, engine.Stop()) })
	harness.LoadImage(t, engine, "app:1", nil)
	s := newSite(t, fmt.Sprintf(`volumes { allow = ["engine:pg"] }
		compute "docker" "local" {
		  endpoint           = %q
		  address            = %q
		  allowed_privileged = ["*"]
		}`, engine.Endpoint, engine.Address), "nsenter", "--net="+engine.Namespace())

	container := func(name, script, attribute, more string) string {
		return fmt.Sprintf(`service %q {
			artifact { source = "127.0.0.1:1/app:1" }
			compute "docker" {
			  command = ["sh", "-ec", "%s; exec busybox sleep 9999"]
			  %s
			}
			grace = "1s"
			rollout { bake = "0s" }
			%s
		}`+"\n", name, script, attribute, more)
	}
	file := func(entry string) string { return fmt.Sprintf("node_files = [%q]", dir+entry) }
	const volume = "volume \"data\" {\npath = \"/data\"\n%s = \"engine:pg\"\n}"

	s.Must("apply", "-yes", harness.Declare(t, container("agent", "true", `host_namespaces = ["uts"]`, "")+
		container("watcher", "true", file(":/host:ro"), "")+
		container("writer", "true", file("/rows:/rows"), "")+
		container("reader", "test -f /licence", file("/licence:/licence:ro"), "")+
		container("db", "echo >/data/real$INSTAR_DRILL", "", fmt.Sprintf(volume, "source"))))
	s.backUp("-exclude", "db/*")

	s.expect(0, "backup drill", "this machine: host_namespaces", "a directory in node_files",
		"no live data, such as "+dir+"/rows", "it reads "+dir+"/licence of this machine",
		"not checked: reader; not tested: agent, db, watcher, writer; with remarks: reader")

	adopting := harness.Declare(t, container("db", "test -f /data/real", "", fmt.Sprintf(volume, "adopt")))
	s.expect(0, "apply -rehearse "+adopting, "the change works", "a copy of engine:pg")
}

func TestDrillGoesOnWithoutItsEngine(t *testing.T) {
	soak.Only(t)
	t.Parallel()
	engine, err := dockertest.StartSparing(context.Background())
	dockertest.Need(t, err)
	t.Cleanup(func() { harness.FailOn(t, engine.Stop()) })
	harness.LoadImage(t, engine, "app:1", nil)
	s := newSite(t, processTarget+fmt.Sprintf(`compute "docker" "local" { endpoint = %q }`, engine.Endpoint),
		"env", harness.PathWithBroken(t, "dockerd"))

	s.ApplyDiary(harness.Diary{Name: "notes", Volume: "data", Word: "x"})
	s.ApplyDeclarations(`service "db" {
		artifact { source = "127.0.0.1:1/app:1" }
		compute "docker" { command = ["sh", "-ec", "echo >/data/rows; exec busybox sleep 9999"] }
		volume "data" { path = "/data" }
		grace = "1s"
		rollout { bake = "0s" }
	}`)
	s.backUp()

	s.expect(1, "backup drill", "notes: started", "db: failed: dockerd does not start in the sandbox: it is broken")
}
