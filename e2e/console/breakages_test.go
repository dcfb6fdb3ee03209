package console

import (
	"crypto/ed25519"
	"crypto/rand"
	"crypto/x509"
	"encoding/pem"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/instarhq/instar/e2e/lib/need"
	"github.com/instarhq/instar/e2e/lib/node"
	"github.com/instarhq/instar/e2e/soak"
)

// breakages are ways in which a running cluster breaks, with the cause and the next step that a user must see.
var breakages = []struct {
	name        string
	options     func(*testing.T) node.ClusterOptions
	happen      func(*cluster, *testing.T)
	cause, step string // " … " separates the parts of a cause
}{
	{"crash loop", oneNode, (*cluster).crash, "service w is down … FATAL: no database", "instar logs w"},
	{"memory", oneNode, (*cluster).exhaustMemory, "service hog … ran out of memory", "raise memory"},
	{"health check", oneNode, (*cluster).failCheck, "sick is down: its health check fails", "instar logs sick"},
	{"dead callee", oneNode, (*cluster).breakCallee, "front calls back, which is down", "instar status back"},
	{"errors", oneNode, (*cluster).failRequests, "got a 5xx answer", "instar rollback faulty"},
	{"rollout", oneNode, (*cluster).failRollout, "rollout mail/2 has failed … no database", "instar rollout show mail/2"},
	{"task", oneNode, (*cluster).failTask, "task report has failed … no mail server", "instar task run cron report"},
	{"certificate", oneNode, (*cluster).expireCertificate, "route secure has expired", "and its key on n1"},
	{
		"authority", withDeadAuthority, (*cluster).orderCertificate,
		"no certificate for shop.example.com … refused", "instar certificate renew",
	},
	{"route", oneNode, (*cluster).takePort, "route shop is not in effect … in use", "instar route show shop"},
	{
		"firewall", twoHosts, (*cluster).closeFirewall,
		"do not reach the instances on n2", "the rule that its firewall lacks",
	},
	{"full disk", oneNode, (*cluster).fillDisk, "volumes on n1 is full", "delete files, or enlarge it"},
	{"stale copy", withWorker, (*cluster).stopCopy, "its volumes on n2 is behind", "instar volume show db/data"},
	{"node with data", withWorker, (*cluster).loseData, "db can start from a copy … n2", "instar volume failover db"},
	{"snapshots", oneNode, (*cluster).failSnapshots, "not a directory", "instar snapshot schedule list"},
	{"backups", oneNode, (*cluster).loseRepository, "backups fail … repository", "instar backup create"},
	{"lost secret", oneNode, (*cluster).loseSecret, "secret db is lost: its key is missing", "instar secret recover"},
	{"audit stream", oneNode, (*cluster).failStream, "stream siem cannot deliver", "instar audit stream list"},
	{
		"advisories", withScannerAndClock, (*cluster).failAdvisories,
		"advisories osv cannot be updated … 503", "instar advisories list",
	},
	{
		"vulnerability", withScanner, (*cluster).missDeadline,
		"1 overdue (TEST-2026-0001), in shop", "instar vulnerabilities",
	},
	{"source", oneNode, (*cluster).breakSource, "source prod … idle.hcl", "instar source show prod"},
	{
		"machine", withFailingUpdate, (*cluster).failUpdate,
		"machine n2 has failed … dpkg was interrupted", "instar patch show",
	},
	{
		"node", threeVoters, (*cluster).loseNode,
		"node n3 is down … no further voter may fail", "instar cluster remove n3",
	},
	{
		"quorum", threeVoters, (*cluster).loseQuorum,
		"no leader since … n2 and n3 do not answer", "start instard on n2 and n3 again",
	},
}

// asIncident has what the console shows of the breakages with effects, most of which it folds away.
var asIncident = map[string][]string{
	"dead callee":    {"service back is down", "front calls back, which is down", "the logs of back"},
	"stale copy":     {"node n2 is", "remove n2"},
	"node with data": {"node n2 is", "db can start from a copy"},
	"node":           {"node n3 is down", "remove n3"},
}

func TestBreakages(t *testing.T) {
	soak.Only(t)
	t.Parallel()
	b := startBrowser(t)
	for _, breakage := range breakages {
		t.Run(breakage.name, func(t *testing.T) {
			t.Parallel()
			c := startCluster(t, breakage.options(t))
			breakage.happen(c, t)
			// The browser does not reach other hosts, so it uses the socket.
			p := b.open(t, c.consoleBehind(t, func(w http.ResponseWriter, r *http.Request, node http.Handler) {
				node.ServeHTTP(w, r)
			}))
			texts := append(strings.Split(breakage.cause, " … "), breakage.step)
			c.awaitScreen(t, []string{"status"}, texts...)
			p.visit("")
			if shown, isFolded := asIncident[breakage.name]; isFolded {
				texts = shown
			}
			p.seeFirst(texts...)
			p.saveToGallery()
			p.visit(p.eval(`document.querySelector('.concerns a.button')?.hash.slice(2) ?? ''`))
			p.checkLayouts()
		})
	}
}

// applyScript deploys a shell script as a service with further HCL.
func (c *cluster) applyScript(t *testing.T, name, script, more string, flags ...string) {
	t.Helper()
	file := declare(t, fmt.Sprintf(`service %q {
  compute "process" { command = ["/bin/sh", "-c", %q] }
  rollout { bake = "0s" }
  %s
}`, name, script, more))
	c.instar(t, append([]string{"apply", "-yes", file}, flags...)...)
}

// applyShop deploys the example shop with a route in HCL.
func (c *cluster) applyShop(t *testing.T, name, route string, flags ...string) {
	t.Helper()
	c.applyScript(t, name, "exec ./shop -listen 127.0.0.1:${port.http}",
		fmt.Sprintf("artifact { source = %q }\nport \"http\" {}\n%s", service{}.Program(), route), flags...)
}

// trigger returns the beginning of a script that waits, and the function that lets it go on.
func (c *cluster) trigger(t *testing.T, name string) (script string, pull func()) {
	path := filepath.Join(c.dir, name)
	return "until [ -e " + path + " ]; do sleep 0.2; done; ", func() { check(t, os.WriteFile(path, nil, 0o600)) }
}

func (c *cluster) crash(t *testing.T) {
	wait, pull := c.trigger(t, "w")
	c.applyScript(t, "w", wait+"echo FATAL: no database; seq 8; exit 1", "")
	pull()
}

func (c *cluster) failRollout(t *testing.T) {
	c.apply(t, service{Name: "mail", Version: "1", Count: 1})
	c.apply(t, service{
		Name: "mail", Version: "2", Count: 1, Env: `SHOP_CRASH = "no database"`, Rollout: `progress_deadline = "10s"`,
	}, "-detach")
}

func (c *cluster) exhaustMemory(t *testing.T) {
	need.Root(t)
	wait, pull := c.trigger(t, "hog")
	c.applyScript(t, "hog", wait+"exec dd if=/dev/zero of=/dev/null bs=200M count=1", `resources { memory = "32MiB" }`)
	pull()
}

func (c *cluster) failCheck(t *testing.T) {
	path := filepath.Join(c.dir, "sick")
	c.applyScript(t, "sick", "exec sleep 3600", fmt.Sprintf(`health "command" {
    command     = ["/usr/bin/test", "!", "-e", %q]
    interval    = "1s"
    timeout     = "1s"
    healthy_for = "100ms"
  }`, path))
	check(t, os.WriteFile(path, nil, 0o600))
}

func (c *cluster) breakCallee(t *testing.T) {
	wait, pull := c.trigger(t, "back")
	c.applyScript(t, "back", "./shop -listen 127.0.0.1:${port.http} & "+wait+"exit 1",
		fmt.Sprintf("artifact { source = %q }\nport \"http\" {}", service{}.Program()))
	c.applyScript(t, "front", "exec sleep 3600", `env = { BACK = service.back.address }`)
	pull()
}

func (c *cluster) failRequests(t *testing.T) {
	faulty := service{Name: "faulty", Version: "1", Count: 1, Port: freePort(t)}
	c.apply(t, faulty) // without it, there is nothing to roll back to
	faulty.Version, faulty.Env = "2", `SHOP_ERRORS = "0.4"`
	c.apply(t, faulty)
	startLoad(t, faulty, 20)
}

func (c *cluster) expireCertificate(t *testing.T) {
	public, private, err := ed25519.GenerateKey(rand.Reader)
	check(t, err)
	template := &x509.Certificate{DNSNames: []string{"secure.example"}, NotAfter: time.Now().Add(5 * time.Second)}
	certificate, err := x509.CreateCertificate(rand.Reader, template, template, public, private)
	check(t, err)
	key, err := x509.MarshalPKCS8PrivateKey(private)
	check(t, err)
	write := func(name, kind string, data []byte) string {
		path := filepath.Join(c.dir, name)
		check(t, os.WriteFile(path, pem.EncodeToMemory(&pem.Block{Type: kind, Bytes: data}), 0o600))
		return path
	}
	c.applyShop(t, "secure", fmt.Sprintf(`route "secure" {
    listen = "127.0.0.1:%d"
    tls {
      certificate = %q
      key         = %q
    }
  }`, freePort(t), write("crt", "CERTIFICATE", certificate), write("key", "PRIVATE KEY", key)))
}

func (c *cluster) failTask(t *testing.T) {
	c.applyScript(t, "cron", "exec sleep 3600", reportTask)
	c.instar(t, "task", "run", "-detach", "cron", "report")
}

func (c *cluster) fillDisk(t *testing.T) {
	need.Root(t)
	dir := filepath.Join(c.Nodes[0].DataDir(), "volumes")
	check(t, os.MkdirAll(dir, 0o700))
	check(t, unix.Mount("volumes", dir, "tmpfs", 0, "size=1m"))
	t.Cleanup(func() { check(t, unix.Unmount(dir, unix.MNT_DETACH)) })
	check(t, os.WriteFile(filepath.Join(dir, "data"), make([]byte, 1<<20), 0o600))
}

func (c *cluster) failSnapshots(t *testing.T) {
	c.instar(t, "snapshot", "schedule", "set", "often", "-every", "10s", "-to", filepath.Join(declare(t, ""), "below"))
}
