package e2e

import (
	"context"
	"fmt"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/instarhq/instar/e2e/lab"
	"github.com/instarhq/instar/e2e/need"
	"github.com/instarhq/instar/e2e/node"
	"github.com/instarhq/instar/e2e/soak"
	"github.com/instarhq/instar/plugins/compute/docker/dockertest"
)

// namesNode is a node in a network namespace of its own, whose services run the program of examples/calls.
type namesNode struct {
	*cluster
	callsProgram
	wrap    func([]string) []string
	address string
	visitor *http.Client
}

func newNamesNode(t *testing.T) *namesNode {
	t.Helper()
	need.Root(t)
	hosts, err := lab.New(t.Context(), 1)
	failOn(t, err)
	t.Cleanup(func() { failOn(t, hosts.Close()) })
	n := &namesNode{
		wrap: func(command []string) []string { return hosts.Wrap(1, command) }, address: hosts.Address(1),
		visitor:      &http.Client{Timeout: patience, Transport: &http.Transport{DialContext: hosts.Dial}},
		callsProgram: asProcess(t),
	}
	n.cluster = startCluster(t, node.Options{Wrap: n.wrap}, func(string) {})
	return n
}

func newNamesNodeWith(t *testing.T, engine *dockertest.Engine) *namesNode {
	t.Helper()
	t.Cleanup(func() { failOn(t, engine.Stop()) })
	config, image := prepareEngine(t, engine)
	n := &namesNode{
		wrap: besideEngine(engine), address: engine.Address,
		visitor: &http.Client{Timeout: patience, Transport: &http.Transport{}},
		callsProgram: callsProgram(fmt.Sprintf(`artifact { source = %q }
  compute "docker" { command = ["0.0.0.0:${port.%%s}"] }`, image)),
	}
	n.cluster = startCluster(t, node.Options{Config: config, Wrap: n.wrap}, func(string) {})
	n.onNode("ip link add nowhere up type bridge") // no call that is not translated may leave the namespace
	n.onNode("ip route replace default dev nowhere")
	return n
}

func (n *namesNode) onNode(line string) string {
	n.Helper()
	command := n.wrap(strings.Fields(line))
	out, err := exec.Command(command[0], command[1:]...).CombinedOutput()
	if err != nil {
		n.Fatalf("%s: %v\n%s", line, err, out)
	}
	return string(out)
}

// callsProgram has the artifact and compute blocks that run examples/calls, with %s for the name of its port.
type callsProgram string

func asProcess(t *testing.T) callsProgram {
	t.Helper()
	program, err := buildCalls()
	failOn(t, err)
	return callsProgram(fmt.Sprintf(`artifact { source = %q }
  compute "process" { command = ["./calls", "127.0.0.1:${port.%%s}"] }`, program))
}

// declare returns a service that listens at the given port, which its body must declare.
func (p callsProgram) declare(service, port string, body ...string) string {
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

// web returns a service with a route, which calls a URL for each request.
func (p callsProgram) web(service string, listen int, url, more string) string {
	return p.declare(service, "http", `port "http" {}`, more, `env = { CALLS = "`+url+`" }`,
		fmt.Sprintf(`route %q { listen = ":%d" }`, service, listen))
}

func (n *namesNode) file(declarations ...string) string {
	file := filepath.Join(n.dir, "names.hcl")
	failOn(n.T, os.WriteFile(file, []byte(strings.Join(declarations, "\n")), 0o600))
	return file
}

func (n *namesNode) answer(port int) string {
	text, err := visit(n.visitor, "http://"+net.JoinHostPort(n.address, fmt.Sprint(port)))
	if err != nil {
		return fmt.Sprint(err, ": ", strings.TrimSpace(text))
	}
	return strings.TrimSpace(text)
}

func (n *namesNode) wantAnswer(port int, end string) {
	n.Helper()
	got := n.answer(port)
	if !strings.HasSuffix(got, end) {
		n.Errorf("port %d answers %q, want %q", port, got, end)
	}
}

// keepAsking sends requests to each port until stop, and checks each answer (I8). more waits for further ones.
func (n *namesNode) keepAsking(patterns map[int]string) (more, stop func()) {
	ctx, cancel := context.WithCancel(n.Context())
	var group sync.WaitGroup
	var served atomic.Int64
	for port, pattern := range patterns {
		group.Go(func() {
			for want := regexp.MustCompile(pattern); ctx.Err() == nil; served.Add(1) {
				got := n.answer(port)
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
		n.await("200 more requests", func() bool { return ctx.Err() != nil || served.Load() > before+200 })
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

func callOwnDatabases(n *namesNode) {
	const shop, blog, late, idle = 5432, 8080, 8081, 8082 // the route of the shop has the port that all call
	apply := func(port string, other ...string) {
		n.Helper()
		declared := fmt.Sprintf("port %q { called_at = 5432 }", port)
		n.must("apply", "-yes", n.file(append(other,
			n.declare("shop-db", port, declared), n.web("shop", shop, "http://db:5432/"+port, `names = { db = "shop-db" }`),
			n.declare("blog-db", port, declared), n.web("blog", blog, "http://db:5432", `names = { db = "blog-db" }`),
			`environment "store" { services = ["shop", "shop-db"] }`)...))
	}
	apply("sql", n.web("late", late, "http://db:8080", `names = { db = "blog-db" }`),
		n.web("idle", idle, "http://my_db.internal:5432", `names = { "my_db.internal" = "blog-db" }`))
	n.wantAnswer(late, "connection refused") // and not the route of the node at that port
	more, stop := n.keepAsking(map[int]string{
		shop: `^shop, revision (1, calls shop-db, revision 1|2, calls shop-db, revision 2)$`,
		blog: `^blog, revision 1, calls blog-db, revision [12]$`,
	})
	more()
	apply("renamed")
	n.wantAnswer(shop, "shop-db, revision 2")
	n.wantAnswer(blog, "blog-db, revision 2")
	failOn(n.T, n.node.Stop(n.Context()))
	more()
	n.wantAnswer(idle, "blog-db, revision 2") // its first connection (I9)
	failOn(n.T, n.node.Start(n.Context()))
	n.must("rollback", "blog-db")
	more()
	stop()

	table := regexp.MustCompile(`table ip instar-\S+`).FindString(n.onNode("nft list tables"))
	rules := n.onNode("nft list " + table)
	n.onNode("nft delete " + table)
	n.await("the table is back", func() bool { return strings.Contains(n.onNode("nft list ruleset"), rules) })
	n.must("apply", "-yes", n.file(n.declare("blog-db", "sql", `port "sql" { called_at = 8080 }`)))
	n.await("a running caller reaches a new port", func() bool {
		return n.answer(late) == "late, revision 1, calls blog-db, revision 3"
	})
	failOn(n.T, n.node.Stop(n.Context()))
	n.onNode(n.node.Binary("instard") + " teardown -yes -data-dir " + n.node.DataDir())
	if strings.Contains(n.onNode("nft list tables"), table) {
		n.Errorf("%s has outlived the teardown", table)
	}
}

// TestI8HostAndPorts calls a service by the parts of its address, while it gets a second port.
func TestI8HostAndPorts(t *testing.T) {
	soak.Only(t)
	t.Parallel()
	n := newNamesNode(t)
	n.must("apply", "-yes", n.file(n.declare("db", "sql", `port "sql" {}`), n.web("web", 80, "${local.db}", ""),
		`locals { db = "http://${service.db.host}:${service.db.port}" }`))
	more, stop := n.keepAsking(map[int]string{80: `^web, revision \d, calls db, revision \d$`})
	more()
	db := n.declare("db", "sql", `port "sql" {}`, `port "admin" {}`)
	n.must("apply", "-yes", n.file(db, n.web("web", 80, "http://${service.db.host}:${service.db.ports.sql}", "")))
	n.wantAnswer(80, "web, revision 2, calls db, revision 2")
	n.must("rollback", "web")
	n.wantAnswer(80, "web, revision 1, calls db, revision 2")
	stop()
	if strings.Contains(n.onNode("nft list tables"), "instar-") {
		t.Error("a node without names has a table")
	}
}

// TestI8NamesBetweenNodes moves the only instance of a called service, and its callers, from node to node.
func TestI8NamesBetweenNodes(t *testing.T) {
	soak.Only(t)
	t.Parallel()
	m, ctx := newMembers(t)
	must := func(args ...string) {
		t.Helper()
		out, err := m.Nodes[0].CLI(ctx, args...)
		if err != nil {
			t.Fatalf("instar %s: %v\n%s", strings.Join(args, " "), err, out)
		}
	}
	run, file := asProcess(t), filepath.Join(t.TempDir(), "names.hcl")
	failOn(t, os.WriteFile(file, []byte(run.declare("api", "sql", `port "sql" { called_at = 5432 }`)+
		run.web("web", 8080, "http://db:5432", "count = 2\nnames = { db = \"api\" }")), 0o600))
	must("apply", "-yes", file)
	count, stop := callers(t, m.dial, m.addresses()...)
	for _, name := range m.Names {
		must("node", "drain", name, "-wait")
		must("node", "drain", name, "-undo")
	}
	failed := stop()
	noneFailed(t, count(), failed)
}
