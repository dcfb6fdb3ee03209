package console

import (
	"crypto/ed25519"
	"crypto/rand"
	"crypto/x509"
	"encoding/pem"
	"fmt"
	"os"
	"path/filepath"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/instarhq/instar/e2e/need"
	"github.com/instarhq/instar/e2e/node"
	"github.com/instarhq/instar/e2e/soak"
)

// breakages are ways in which a running cluster breaks, with the cause and the next step that a user must see.
var breakages = []struct {
	name  string
	cause func(*cluster, *testing.T)
	texts []string
}{
	{"memory", (*cluster).exhaustMemory, []string{"service hog", "ran out of memory", "raise memory"}},
	{"health check", (*cluster).failCheck, []string{"sick is down: its health check fails", "instar logs sick"}},
	{"dead callee", (*cluster).breakCallee, []string{"front calls back, which is down", "instar status back"}},
	{"errors", (*cluster).failRequests, []string{"got a 5xx answer", "instar rollback faulty"}},
	{"certificate", (*cluster).expireCertificate, []string{"route secure has expired", "and its key on n1"}},
	{"task", (*cluster).failTask, []string{"task report has failed", "no mail server", "instar task run cron report"}},
	{"full disk", (*cluster).fillDisk, []string{"volumes on n1 is full", "delete files, or enlarge it"}},
	{"snapshots", (*cluster).failSnapshots, []string{"not a directory", "instar snapshot schedule list"}},
}

func TestBreakages(t *testing.T) {
	soak.Only(t)
	t.Parallel()
	c, b := startCluster(t, node.ClusterOptions{Voters: 1}), startBrowser(t)
	for _, breakage := range breakages {
		t.Run(breakage.name, func(t *testing.T) {
			status, err := c.api.Status(t.Context())
			check(t, err)
			for _, v := range status.Services {
				_, _ = c.Nodes[0].CLI(t.Context(), "service", "scale", v.Service.Name, "0") // clears the first screen
			}
			breakage.cause(c, t)
			c.seeProblem(b.open(t, c.console(0)+"#token="+c.admin), breakage.texts...)
		})
	}
}

// applyScript deploys a shell script as a service with further HCL.
func (c *cluster) applyScript(t *testing.T, name, script, more string) {
	t.Helper()
	c.instar(t, "apply", "-yes", declare(t, fmt.Sprintf(`service %q {
  compute "process" { command = ["/bin/sh", "-c", %q] }
  rollout { bake = "0s" }
  %s
}`, name, script, more)))
}

// trigger returns the beginning of a script that waits, and the function that lets it go on.
func (c *cluster) trigger(t *testing.T, name string) (script string, pull func()) {
	path := filepath.Join(c.dir, name)
	return "until [ -e " + path + " ]; do sleep 0.2; done; ", func() { check(t, os.WriteFile(path, nil, 0o600)) }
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
	faulty := service{Name: "faulty", Version: "1", Count: 1, Port: freePort(t), Env: `SHOP_ERRORS = "0.4"`}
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
	c.applyScript(t, "secure", "exec ./shop -listen 127.0.0.1:${port.http}", fmt.Sprintf(`artifact { source = %q }
  port "http" {}
  route "secure" {
    listen = "127.0.0.1:%d"
    tls {
      certificate = %q
      key         = %q
    }
  }`, service{}.Program(), freePort(t), write("crt", "CERTIFICATE", certificate), write("key", "PRIVATE KEY", key)))
}

func (c *cluster) failTask(t *testing.T) {
	c.applyScript(t, "cron", "exec sleep 3600", `task "report" {
    schedule = "0 0 1 1 *"
    command  = ["/bin/sh", "-c", "echo no mail server; exit 1"]
  }`)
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
