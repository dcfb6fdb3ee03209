package environments

import (
	"context"
	"fmt"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/instarhq/instar/e2e/lib/harness"
	"github.com/instarhq/instar/e2e/lib/lab"
	"github.com/instarhq/instar/e2e/lib/need"
	"github.com/instarhq/instar/e2e/lib/node"
	"github.com/instarhq/instar/e2e/soak"
	"github.com/instarhq/instar/plugins/compute/docker/dockertest"
)

func newNamesNode(t *testing.T) *harness.NamesNode {
	t.Helper()
	need.Root(t)
	hosts, err := lab.New(t.Context(), 1)
	harness.FailOn(t, err)
	t.Cleanup(func() { harness.FailOn(t, hosts.Close()) })
	n := &harness.NamesNode{
		Wrap: func(command []string) []string { return hosts.Wrap(1, command) }, Address: hosts.Address(1),
		Visitor:      &http.Client{Timeout: harness.Patience, Transport: &http.Transport{DialContext: hosts.Dial}},
		CallsProgram: asProcess(t),
	}
	n.Cluster = harness.StartCluster(t, node.Options{Wrap: n.Wrap}, func(string) {})
	return n
}

func newNamesNodeWith(t *testing.T, engine *dockertest.Engine) *harness.NamesNode {
	t.Helper()
	t.Cleanup(func() { harness.FailOn(t, engine.Stop()) })
	config, image := prepareEngine(t, engine)
	n := &harness.NamesNode{
		Wrap: harness.BesideEngine(engine), Address: engine.Address,
		Visitor: &http.Client{Timeout: harness.Patience, Transport: &http.Transport{}},
		CallsProgram: harness.CallsProgram(fmt.Sprintf(`artifact { source = %q }
  compute "docker" { command = ["0.0.0.0:${port.%%s}"] }`, image)),
	}
	n.Cluster = harness.StartCluster(t, node.Options{Config: config, Wrap: n.Wrap}, func(string) {})
	n.OnNode("ip link add nowhere up type bridge") // no call that is not translated may leave the namespace
	n.OnNode("ip route replace default dev nowhere")
	return n
}

func asProcess(t *testing.T) harness.CallsProgram {
	t.Helper()
	program, err := harness.BuildCalls()
	harness.FailOn(t, err)
	return harness.CallsProgram(fmt.Sprintf(`artifact { source = %q }
  compute "process" { command = ["./calls", "127.0.0.1:${port.%%s}"] }`, program))
}

// declareCalls returns a service that listens at the given port, which its body must declare.
func declareCalls(p harness.CallsProgram, service, port string, body ...string) string {
	return fmt.Sprintf(`service %q {
  %s
  health "http" {
    port        = %q
    path        = "/health"
    interval    = "500ms"
    timeout     = "30s"
    healthy_for = "200ms"
  }
  rollout { bake = "0s" }
  %s
}
`, service, fmt.Sprintf(string(p), port), port, strings.Join(body, "\n  "))
}

// declareWeb returns a service with a route, which calls a URL for each request.
func declareWeb(p harness.CallsProgram, service string, listen int, url, more string) string {
	return declareCalls(p, service, "http", `port "http" {}`, more, `env = { CALLS = "`+url+`" }`,
		fmt.Sprintf(`route %q { listen = ":%d" }`, service, listen))
}

func namesFile(n *harness.NamesNode, declarations ...string) string {
	file := filepath.Join(n.Dir, "names.hcl")
	harness.FailOn(n.T, os.WriteFile(file, []byte(strings.Join(declarations, "\n")), 0o600))
	return file
}

func answer(n *harness.NamesNode, port int) string {
	text, err := harness.Visit(n.Visitor, "http://"+net.JoinHostPort(n.Address, fmt.Sprint(port)))
	if err != nil {
		return fmt.Sprint(err, ": ", strings.TrimSpace(text))
	}
	return strings.TrimSpace(text)
}

func wantAnswer(n *harness.NamesNode, port int, end string) {
	n.Helper()
	got := answer(n, port)
	if !strings.HasSuffix(got, end) {
		n.Errorf("port %d answers %q, want %q", port, got, end)
	}
}

// keepAsking sends requests to each port until stop, and checks each answer (I8). more waits for further ones.
func keepAsking(n *harness.NamesNode, patterns map[int]string) (more, stop func()) {
	ctx, cancel := context.WithCancel(n.Context())
	var group sync.WaitGroup
	var served atomic.Int64
	for port, pattern := range patterns {
		group.Go(func() {
			for want := regexp.MustCompile(pattern); ctx.Err() == nil; served.Add(1) {
				got := answer(n, port)
				if !want.MatchString(got) {
					n.Errorf("I8: port %d answers %q", port, got)
					cancel()
				}
			}
		})
	}
	stop = sync.OnceFunc(func() {
		cancel()
		group.Wait()
		n.Logf("%d requests", served.Load())
	})
	n.Cleanup(stop)
	return func() {
		before := served.Load()
		n.Await("200 more requests", func() bool { return ctx.Err() != nil || served.Load() > before+200 })
	}, stop
}

// TestI8Names runs two applications that both call db:5432.
func TestI8Names(t *testing.T) {
	soak.Only(t)
	t.Run("process", func(t *testing.T) { callOwnDatabases(newNamesNode(t)) })
	t.Run("dockerd", func(t *testing.T) {
		engine, err := dockertest.Start(context.Background())
		dockertest.Need(t, err)
		callOwnDatabases(newNamesNodeWith(t, engine))
	})
	t.Run("Podman", func(t *testing.T) {
		engine, err := dockertest.StartPodman(context.Background())
		dockertest.Need(t, err)
		callOwnDatabases(newNamesNodeWith(t, engine))
	})
}

func callOwnDatabases(n *harness.NamesNode) {
	const shop, blog, late, idle = 5432, 8080, 8081, 8082 // the route of the shop has the port that all call
	apply := func(port string, other ...string) {
		n.Helper()
		declared := fmt.Sprintf("port %q { called_at = 5432 }", port)
		n.Must("apply", "-yes", namesFile(n, append(other,
			declareCalls(n.CallsProgram, "shop-db", port, declared),
			declareWeb(n.CallsProgram, "shop", shop, "http://db:5432/"+port, `names = { db = "shop-db" }`),
			declareCalls(n.CallsProgram, "blog-db", port, declared),
			declareWeb(n.CallsProgram, "blog", blog, "http://db:5432", `names = { db = "blog-db" }`),
			`environment "store" { services = ["shop", "shop-db"] }`)...))
	}
	apply("sql", declareWeb(n.CallsProgram, "late", late, "http://db:8080", `names = { db = "blog-db" }`),
		declareWeb(n.CallsProgram, "idle", idle, "http://my_db.internal:5432", `names = { "my_db.internal" = "blog-db" }`))
	wantAnswer(n, late, "connection refused") // and not the route of the node at that port
	more, stop := keepAsking(n, map[int]string{
		shop: `^shop, revision (1, calls shop-db, revision 1|2, calls shop-db, revision 2)$`,
		blog: `^blog, revision 1, calls blog-db, revision [12]$`,
	})
	more()
	apply("renamed")
	wantAnswer(n, shop, "shop-db, revision 2")
	wantAnswer(n, blog, "blog-db, revision 2")
	harness.FailOn(n.T, n.Node.Stop(n.Context()))
	more()
	wantAnswer(n, idle, "blog-db, revision 2") // its first connection (I9)
	harness.FailOn(n.T, n.Node.Start(n.Context()))
	n.Must("rollback", "blog-db")
	more()
	stop()

	table := regexp.MustCompile(`table ip instar-\S+`).FindString(n.OnNode("nft list tables"))
	rules := n.OnNode("nft list " + table)
	n.OnNode("nft delete " + table)
	n.Await("the table is back", func() bool { return strings.Contains(n.OnNode("nft list ruleset"), rules) })
	n.Must("apply", "-yes",
		namesFile(n, declareCalls(n.CallsProgram, "blog-db", "sql", `port "sql" { called_at = 8080 }`)))
	n.Await("a running caller reaches a new port", func() bool {
		return answer(n, late) == "late, revision 1, calls blog-db, revision 3"
	})
	harness.FailOn(n.T, n.Node.Stop(n.Context()))
	n.OnNode(n.Node.Binary("instard") + " teardown -yes -data-dir " + n.Node.DataDir())
	if strings.Contains(n.OnNode("nft list tables"), table) {
		n.Errorf("%s has outlived the teardown", table)
	}
}

// TestI8HostAndPorts calls a service by the parts of its address, while it gets a second port.
func TestI8HostAndPorts(t *testing.T) {
	soak.Only(t)
	t.Parallel()
	n := newNamesNode(t)
	n.Must("apply", "-yes", namesFile(n, declareCalls(n.CallsProgram, "db", "sql", `port "sql" {}`),
		declareWeb(n.CallsProgram, "web", 80, "${local.db}", ""),
		`locals { db = "http://${service.db.host}:${service.db.port}" }`))
	more, stop := keepAsking(n, map[int]string{80: `^web, revision \d, calls db, revision \d$`})
	more()
	db := declareCalls(n.CallsProgram, "db", "sql", `port "sql" {}`, `port "admin" {}`)
	n.Must("apply", "-yes", namesFile(n, db,
		declareWeb(n.CallsProgram, "web", 80, "http://${service.db.host}:${service.db.ports.sql}", "")))
	wantAnswer(n, 80, "web, revision 2, calls db, revision 2")
	n.Must("rollback", "web")
	wantAnswer(n, 80, "web, revision 1, calls db, revision 2")
	stop()
	if strings.Contains(n.OnNode("nft list tables"), "instar-") {
		t.Error("a node without names has a table")
	}
}

// TestI8NamesBetweenNodes moves the only instance of a called service, and its callers, from node to node.
func TestI8NamesBetweenNodes(t *testing.T) {
	soak.Only(t)
	t.Parallel()
	m, ctx := harness.NewMembers(t)
	must := func(args ...string) {
		t.Helper()
		out, err := m.Nodes[0].CLI(ctx, args...)
		if err != nil {
			t.Fatalf("instar %s: %v\n%s", strings.Join(args, " "), err, out)
		}
	}
	run, file := asProcess(t), filepath.Join(t.TempDir(), "names.hcl")
	harness.FailOn(t, os.WriteFile(file, []byte(declareCalls(run, "api", "sql", `port "sql" { called_at = 5432 }`)+
		declareWeb(run, "web", 8080, "http://db:5432", "count = 2\nnames = { db = \"api\" }")), 0o600))
	must("apply", "-yes", file)
	count, stop := callers(t, m.Dial, m.Addresses()...)
	for _, name := range m.Names {
		must("node", "drain", name, "-wait")
		must("node", "drain", name, "-undo")
	}
	failed := stop()
	noneFailed(t, count(), failed)
}
