package console

import (
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	membership "github.com/instarhq/instar/core/cluster"
	"github.com/instarhq/instar/core/platform/git/gittest"
	"github.com/instarhq/instar/e2e/lib/clock"
	"github.com/instarhq/instar/e2e/lib/lab"
	"github.com/instarhq/instar/e2e/lib/need"
	"github.com/instarhq/instar/e2e/lib/node"
)

func oneNode(*testing.T) node.ClusterOptions     { return node.ClusterOptions{Voters: 1} }
func withWorker(*testing.T) node.ClusterOptions  { return node.ClusterOptions{Voters: 1, Workers: 1} }
func threeVoters(*testing.T) node.ClusterOptions { return node.ClusterOptions{Voters: 3} }

func withFailingUpdate(t *testing.T) node.ClusterOptions {
	root := t.TempDir()
	check(t, os.Mkdir(filepath.Join(root, "run"), 0o700))
	check(t, os.WriteFile(filepath.Join(root, "run/reboot-required"), nil, 0o600))
	return node.ClusterOptions{Voters: 1, Workers: 1, Config: fmt.Sprintf(`maintenance {
  command = ["/bin/sh", "-c", "echo dpkg was interrupted; exit 7"]
  root    = %q
}`, root)}
}

func withDeadAuthority(t *testing.T) node.ClusterOptions {
	return node.ClusterOptions{Voters: 1, Config: fmt.Sprintf(`acme {
  directory = "https://%s/directory"
  listen    = "127.0.0.1:%d"
}`, need.ClosedPort(t), freePort(t))}
}

func (c *cluster) orderCertificate(t *testing.T) {
	c.applyShop(t, "secure", fmt.Sprintf(`route "secure" {
    listen = "127.0.0.1:%d"
    host   = "shop.example.com"
    tls { acme = "ops@example.com" }
  }`, freePort(t)), "-detach")
}

func (c *cluster) loseNode(t *testing.T) { check(t, c.Nodes[2].Kill()) }

func (c *cluster) loseQuorum(t *testing.T) {
	c.loseNode(t)
	check(t, c.Nodes[1].Kill())
}

func twoHosts(t *testing.T) node.ClusterOptions {
	need.Root(t)
	hosts, err := lab.New(t.Context(), 2)
	check(t, err)
	t.Cleanup(func() { check(t, hosts.Close()) })
	return node.ClusterOptions{Voters: 1, Workers: 1, Host: hosts.Address, Port: 4748, Wrap: hosts.Wrap}
}

// closeFirewall blocks the relay of n2.
func (c *cluster) closeFirewall(t *testing.T) {
	c.apply(t, service{Name: "shop", Version: "1", Count: 2, Port: freePort(t)})
	status, err := c.api.Status(t.Context())
	check(t, err)
	_, port, err := net.SplitHostPort(status.Nodes[1].Relay)
	check(t, err)
	rules := "add table ip closed; add chain ip closed input { type filter hook input priority 0; }; " +
		"add rule ip closed input tcp dport " + port + " drop"
	command := c.wrap(2, []string{need.Program(t, "nft"), rules})
	_, err = output(".", command[0], command[1:]...)
	check(t, err)
}

func (c *cluster) takePort(t *testing.T) {
	other := httptest.NewServer(http.NotFoundHandler())
	t.Cleanup(other.Close)
	c.applyShop(t, "shop", fmt.Sprintf(`route "shop" { listen = %q }`, other.Listener.Addr()), "-detach")
}

func (c *cluster) failStream(t *testing.T) {
	receiver := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}))
	c.instar(t, "audit", "stream", "set", "siem", "-to", receiver.URL)
	receiver.Close()
	c.instar(t, "checkpoint", "create", "undelivered")
}

func (c *cluster) failUpdate(t *testing.T) {
	c.awaitScreen(t, []string{"status"}, "machine n2 needs a restart")
	c.instar(t, "patch", "run", "-yes", "-detach", "-nodes", "n2")
}

func (c *cluster) loseSecret(t *testing.T) {
	c.setSecret(t, "db", "password", "-service", "web")
	c.applyScript(t, "web", "exec sleep 3600", `env = { PASSWORD = secret.db }`)
	check(t, c.Nodes[0].Kill())
	check(t, os.Remove(filepath.Join(membership.IdentityDir(c.Nodes[0].DataDir()), "secrets.json")))
	check(t, c.Nodes[0].StartAgain(t.Context()))
	check(t, c.Nodes[0].AwaitReady(t.Context()))
}

func (c *cluster) loseRepository(t *testing.T) {
	check(t, os.RemoveAll(c.initBackups(t)))
	c.expectExit(t, 1, "repository", "backup", "create")
}

func (c *cluster) stopCopy(t *testing.T) {
	c.applyCopied(t, "n1", "n2")
	check(t, c.Nodes[1].Kill())
}

func (c *cluster) loseData(t *testing.T) {
	c.applyCopied(t, "n2", "n1")
	check(t, c.Nodes[1].Kill())
}

// applyCopied deploys the service db with a volume on one of two nodes, and waits for its copy on the other.
func (c *cluster) applyCopied(t *testing.T, on, other string) {
	need.Root(t)
	c.instar(t, "node", "drain", other)
	c.applyScript(t, "db", "exec sleep 3600", `volume "data" {
    path       = "data"
    copies     = 2
    copy_every = "1s"
    max_loss   = "10s"
  }`)
	c.instar(t, "node", "drain", "-undo", other)
	c.awaitScreen(t, []string{"volume", "show", "db/data"}, on, "copy on "+other+"   current")
}

func (c *cluster) breakSource(t *testing.T) {
	repository := gittest.New(t)
	repository.Push("Begin", gittest.Files{"idle.hcl": idleService})
	c.follow(t, repository.URL, repository.CA)
	repository.Push("Forget a brace", gittest.Files{"idle.hcl": strings.TrimSuffix(idleService, "}")})
	c.expectExit(t, 1, "refused", "source", "sync", "prod")
}

func withScanner(t *testing.T) node.ClusterOptions {
	return node.ClusterOptions{Voters: 1, Bin: binWith(t, node.BuildScanner)}
}

// withScannerAndClock keeps the setting of the clock beside the programs.
func withScannerAndClock(t *testing.T) node.ClusterOptions {
	if !clock.Supported() {
		t.Skip("the wall clock of a process can be set on linux with amd64 only")
	}
	repository, err := filepath.Abs("../..")
	check(t, err)
	bin := filepath.Join(t.TempDir(), "bin")
	check(t, clock.Build(t.Context(), repository, node.Variant{Bin: withScanner(t).Bin, Out: bin}))
	return node.ClusterOptions{Voters: 1, Bin: bin, Wrap: clock.New(bin).Wrap}
}

func (c *cluster) failAdvisories(t *testing.T) {
	var isDown atomic.Bool
	feed := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if isDown.Load() {
			w.WriteHeader(http.StatusServiceUnavailable)
			return
		}
		http.ServeFile(w, r, "testdata/advisory.json")
	}))
	t.Cleanup(feed.Close)
	c.instar(t, "advisories", "import", feed.URL+"/advisory.json", "-name", "osv", "-every", "10m")
	isDown.Store(true)
	check(t, c.Nodes[0].Kill())
	check(t, clock.New(c.Nodes[0].Binary("")).Set(1, 11*time.Minute))
	check(t, c.Nodes[0].StartAgain(t.Context()))
	check(t, c.Nodes[0].AwaitReady(t.Context()))
}

func (c *cluster) missDeadline(t *testing.T) {
	c.apply(t, service{Name: "shop", Version: "1", Count: 1})
	c.instar(t, "vulnerabilities", "deadlines", "-high", "1s")
	c.instar(t, "sbom", "import", "testdata/bill.cdx.json", "-of", "shop")
	c.instar(t, "advisories", "import", "testdata/advisory.json")
}
