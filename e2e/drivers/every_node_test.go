package drivers

import (
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/api/client"
	"github.com/instarhq/instar/e2e/lib/harness"
	"github.com/instarhq/instar/e2e/lib/node"
	"github.com/instarhq/instar/e2e/soak"
	"github.com/instarhq/instar/sdk/kit/waittest"
)

// awaitWatchers waits until the service watch has exactly one healthy instance of a revision on each of the nodes. It
// returns their ids by node.
func (l *laptop) awaitWatchers(revision int, nodes ...string) (ids map[string]string) {
	l.Helper()
	waittest.For(l, "the instances", func() error {
		page, err := l.Nodes[l.at].API.Instances(l.Context(), client.List{Service: "watch"})
		ids = map[string]string{}
		var got []string
		for _, v := range page.Items {
			if i := v.Instance; i.Revision == revision && i.Desired == core.DesiredRun && v.Status != nil && v.Status.Healthy {
				got, ids[i.Node] = append(got, i.Node), i.ID
			}
		}
		if slices.Sort(got); err == nil && !slices.Equal(got, nodes) {
			return fmt.Errorf("revision %d runs on %v, want %v", revision, got, nodes)
		}
		return err
	})
	return ids
}

func TestEveryNodeFollowsTheCluster(t *testing.T) {
	soak.Only(t)
	t.Parallel()
	var dir string
	l := newLaptop(t, func(o *node.ClusterOptions) { dir = o.Dir })
	declare := func(program, seconds string) {
		l.write("watch.hcl", fmt.Sprintf(`service "watch" {
  instances = "every_node"
  compute "process" { command = [%q, %q] }
  constraint {
    attribute = "quiet"
    operator  = "!="
    value     = "yes"
  }
  rollout { bake = "0s" }
}`, program, seconds))
	}
	declare("/bin/sleep", "3600")
	l.run(0, "apply -yes -timeout 2m watch.hcl")
	first := l.awaitWatchers(1, "n1", "n2", "n3")
	l.write("exported.hcl", l.run(0, "export watch", "every_node"))
	l.run(0, "apply -yes exported.hcl", "othing to change")
	l.run(1, "service scale watch 5", "every node")

	joined, err := l.Add(t.Context())
	harness.FailOn(t, err)
	token, err := l.Nodes[0].API.CreateJoinToken(t.Context(), client.Write{}, core.JoinTokenRequest{Role: core.RoleWorker})
	harness.FailOn(t, err)
	harness.FailOn(t, joined.Join(t.Context(), token.Text))
	l.awaitWatchers(1, "n1", "n2", "n3", "n4")
	l.run(0, "node drain n4 -wait")
	l.awaitWatchers(1, "n1", "n2", "n3")
	l.run(0, "node drain -undo n4")
	l.awaitWatchers(1, "n1", "n2", "n3", "n4")

	file := filepath.Join(dir, "n4.hcl")
	text, err := os.ReadFile(file)
	harness.FailOn(t, err)
	labelled := strings.Replace(string(text), "node {", "node {\n  labels = { quiet = \"yes\" }", 1)
	harness.FailOn(t, os.WriteFile(file, []byte(labelled), 0o600))
	harness.FailOn(t, joined.Restart(t.Context()))
	if now := l.awaitWatchers(1, "n1", "n2", "n3"); !maps.Equal(now, first) {
		t.Errorf("the other nodes had %v, and have %v", first, now)
	}
	l.run(0, "service restart watch -wait")

	harness.FailOn(t, l.Nodes[2].Kill())
	declare("/bin/sleep", "3601")
	l.run(0, "apply -yes -timeout 2m watch.hcl")
	l.awaitWatchers(2, "n1", "n2")
	l.awaitOutput("status", "2/2")
	harness.FailOn(t, l.Nodes[2].Start(t.Context()))
	good := l.awaitWatchers(2, "n1", "n2", "n3")

	declare("/no/such/program", "1")
	l.run(1, "apply -yes -timeout 2m watch.hcl")
	if now := l.awaitWatchers(2, "n1", "n2", "n3"); now["n2"] != good["n2"] || now["n3"] != good["n3"] {
		t.Errorf("a broken revision has gone beyond the first node: %v, then %v", good, now)
	}
	l.run(0, "rollback watch -yes -to 1")
	l.awaitWatchers(1, "n1", "n2", "n3")
}

// An exporter with a fixed port and the processes of its node rolls over three engines.
func TestEveryNodeRollsWithPublishedPort(t *testing.T) {
	soak.Only(t)
	t.Parallel()
	engines := startEngines(t, 3)
	l := newLaptop(t, func(o *node.ClusterOptions) {
		o.NodeConfig = func(i int) string {
			return fmt.Sprintf(`compute "docker" "local" {
  endpoint           = %q
  allowed_publish    = ["9100"]
  allowed_privileged = ["watch", "only-n%d"]
}
`, engines[i-1].Endpoint, i)
		}
	})
	declare := func(name, version string) {
		l.write("watch.hcl", fmt.Sprintf(`service %q {
  instances = "every_node"
  artifact { source = %q }
  compute "docker" {
    publish         = ["9100:9100"]
    host_namespaces = ["pid"]
  }
  rollout { bake = "0s" }
}`, name, buildVersion(t, engines[0], "watch:"+version, version, 1)))
	}

	declare("only-n1", "0")
	l.run(1, "plan watch.hcl", `allowed_privileged = ["only-n1"] } (node n2)`)
	for _, version := range []string{"1", "2"} {
		declare("watch", version)
		l.run(0, "apply -yes -timeout 2m watch.hcl")
		for _, e := range engines {
			l.awaitVersions(version, e)
		}
	}
	if events := l.run(0, "events"); strings.Contains(events, "already") {
		t.Error("two instances have competed for the port")
	}
	l.run(0, fmt.Sprintf("exec watch -- cat /proc/%d/comm", l.Nodes[0].Pid()), "instard")
}
