package console

import (
	"cmp"
	"context"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"text/template"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/api/client"
	"github.com/instarhq/instar/e2e/lib/load"
	"github.com/instarhq/instar/e2e/lib/need"
	"github.com/instarhq/instar/e2e/lib/node"
)

// cluster is a running cluster whose nodes serve the console over TLS.
type cluster struct {
	*node.Cluster
	api   *client.Client // at the socket of the first node
	dir   string
	port  int                                    // of the API on each node
	admin string                                 // a token
	wrap  func(i int, command []string) []string // runs a command on the host of node i; nil: all are on this one
}

func startCluster(t *testing.T, options node.ClusterOptions) *cluster {
	t.Helper()
	need.Processor(t)
	dir, err := node.TempDir()
	check(t, err)
	c := &cluster{dir: dir, port: freePort(t), wrap: options.Wrap}
	options.Bin, options.Dir, options.API = cmp.Or(options.Bin, built.bin), dir, c.port
	options.NodeConfig = func(i int) string {
		targets := "compute \"process\" \"local\" {}\n"
		if i == 1 { // the nodes share the ports of one machine
			targets += "traffic \"proxy\" \"local\" {}\n"
		}
		return targets + options.Config
	}
	c.Cluster, err = node.StartCluster(t.Context(), options)
	t.Cleanup(func() {
		ctx, cancel := context.WithTimeout(context.WithoutCancel(t.Context()), patience)
		defer cancel()
		node.KeepLogs(t, c.Nodes...)
		check(t, c.Teardown(ctx))
		_ = os.RemoveAll(dir)
	})
	check(t, err)
	c.api = c.Nodes[0].API
	c.admin = c.token(t, "ops", core.AccessAdmin)
	c.awaitDrivers(t)
	return c
}

// awaitDrivers waits until all nodes have published healthy targets, which they may do after they are ready.
func (c *cluster) awaitDrivers(t *testing.T) {
	t.Helper()
	isStarting := func(n core.Node) bool {
		return len(n.Targets) == 0 || slices.ContainsFunc(n.Targets, func(target core.Target) bool { return !target.Healthy })
	}
	if !eventually(func() bool {
		status, err := c.api.Status(t.Context())
		return err == nil && len(status.Nodes) == len(c.Nodes) && !slices.ContainsFunc(status.Nodes, isStarting)
	}) {
		t.Fatalf("the drivers have not started\n%s", c.Nodes[0].Log(20))
	}
}

func freePort(t *testing.T) int {
	t.Helper()
	port, err := node.FreePort()
	check(t, err)
	return port
}

// console returns the address of the console of Nodes[i].
func (c *cluster) console(i int) string {
	return fmt.Sprintf("https://127.0.0.%d:%d/console/", i+1, c.port)
}

// consoleBehind returns the address of a console that needs no sign-in. Each request goes to intercept, which may pass
// it to the node.
func (c *cluster) consoleBehind(
	t *testing.T, intercept func(w http.ResponseWriter, r *http.Request, node http.Handler),
) string {
	proxy := c.api.Proxy()
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		ctx, cancel := context.WithCancel(r.Context())
		defer cancel()
		defer context.AfterFunc(t.Context(), cancel)()
		intercept(w, r.WithContext(ctx), proxy)
	}))
	t.Cleanup(server.Close)
	return server.URL + "/console/"
}

func (c *cluster) token(t *testing.T, name string, role core.AccessRole) string {
	t.Helper()
	created, err := c.api.CreateToken(t.Context(), client.Write{}, client.NewToken{Name: name, Role: role})
	check(t, err)
	return created.Text
}

// instar runs a command that must succeed.
func (c *cluster) instar(t *testing.T, args ...string) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	defer cancel()
	if out, err := c.Nodes[0].CLI(ctx, args...); err != nil {
		t.Fatalf("instar %v: %v\n%s", args, err, out)
	}
}

func (c *cluster) setSecret(t *testing.T, name, value string, flags ...string) {
	t.Helper()
	set := exec.CommandContext(t.Context(), c.Nodes[0].Binary("instar"), "secret", "set", name)
	set.Args = append(set.Args, flags...)
	set.Env, set.Stdin = c.Nodes[0].Environment(), strings.NewReader(value)
	check(t, set.Run())
}

// binWith returns a folder with the usual programs, and those of another module.
func binWith(t *testing.T, build func(ctx context.Context, repository, out string) error) string {
	t.Helper()
	bin, err := node.TempDir()
	check(t, err)
	t.Cleanup(func() { _ = os.RemoveAll(bin) })
	check(t, node.Link(bin, built.bin))
	check(t, build(t.Context(), "../..", bin))
	return bin
}

// records returns the records with a verb, newest first.
func (c *cluster) records(t *testing.T, verb string) []core.Record {
	t.Helper()
	page, err := c.api.Records(t.Context(), client.Records{Verb: verb})
	check(t, err)
	return page.Items
}

// service is a service that runs the example shop.
type service struct {
	Name, Version       string
	Count               int
	Port                int    // of its route; 0: it has none
	Env, Rollout, Scale string // HCL
}

// Program is for the template.
func (service) Program() string { return filepath.Join(built.bin, "shop") }

// file writes the declaration, and returns its path.
func (s service) file(t *testing.T) string {
	t.Helper()
	var text strings.Builder
	check(t, template.Must(template.ParseFiles("testdata/service.hcl.tmpl")).Execute(&text, s))
	path := filepath.Join(t.TempDir(), s.Name+".hcl")
	check(t, os.WriteFile(path, []byte(text.String()), 0o600))
	return path
}

// apply declares a service, and waits for its rollout unless a flag says otherwise.
func (c *cluster) apply(t *testing.T, s service, flags ...string) {
	t.Helper()
	c.instar(t, append([]string{"apply", s.file(t), "-yes", "-reason", "release " + s.Version}, flags...)...)
}

// startLoad sends requests to the route of a service, at most until the test ends.
func startLoad(t *testing.T, s service, rate float64) *load.Run {
	t.Helper()
	run, err := load.Start(t.Context(), load.Config{
		Target: fmt.Sprint("127.0.0.1:", s.Port), Host: s.Name + ".example", Timeout: patience,
		Streams: []load.Stream{{Kind: load.KeepAlive, Rate: rate, Users: 8, Path: "/api/products"}},
	})
	check(t, err)
	return run
}
