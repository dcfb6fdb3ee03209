package backups

import (
	"encoding/pem"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/instarhq/instar/e2e/lib/harness"
	"github.com/instarhq/instar/e2e/lib/need"
	"github.com/instarhq/instar/e2e/lib/node"
	"github.com/instarhq/instar/e2e/soak"
)

// outside has a receiver of each kind that a cluster sends to. A port counts connections, and a folder its files.
type outside struct {
	t      *testing.T
	counts map[string]func() int
}

func (o *outside) port(name string) string {
	listener, err := (&net.ListenConfig{}).Listen(o.t.Context(), "tcp", "127.0.0.1:0")
	harness.FailOn(o.t, err)
	o.t.Cleanup(func() { _ = listener.Close() })

	var calls atomic.Int64
	o.counts[name] = func() int { return int(calls.Load()) }
	go func() {
		for conn, err := listener.Accept(); err == nil; conn, err = listener.Accept() {
			calls.Add(1)
			_ = conn.Close()
		}
	}()
	return listener.Addr().String()
}

func (o *outside) folder(name string) string {
	dir := o.t.TempDir()
	o.counts[name] = func() int {
		files, _ := filepath.Glob(dir + "/*")
		return len(files)
	}
	return dir
}

// authority returns the block acme of a node. Its authority asks for a DNS record, and the command that sets the record
// only counts its calls. So no order gets further.
func (o *outside) authority() string {
	var calls atomic.Int64
	o.counts["the certificate authority"] = func() int { return int(calls.Load()) }
	const host = `{"type": "dns", "value": "shop.example.com"}`
	answers := map[string]string{
		"/directory": `{"newNonce": "URL/nonce", "newAccount": "URL/account", "newOrder": "URL/order"}`,
		"/account":   `{"status": "valid"}`,
		"/order":     `{"status": "pending", "identifiers": [` + host + `], "authorizations": ["URL/proof"]}`,
		"/proof": `{"status": "pending", "identifier": ` + host + `,
			"challenges": [{"type": "dns-01", "status": "pending", "url": "URL/challenge", "token": "token"}]}`,
	}
	server := httptest.NewTLSServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Replay-Nonce", strconv.FormatInt(calls.Add(1), 10))
		w.Header().Set("Location", "https://"+r.Host+r.URL.Path)
		w.Header().Set("Content-Type", "application/json")
		_, _ = io.WriteString(w, strings.ReplaceAll(answers[r.URL.Path], "URL", "https://"+r.Host)) // it is asked again
	}))
	o.t.Cleanup(server.Close)

	root := filepath.Join(o.t.TempDir(), "root.pem")
	certificate := pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: server.Certificate().Raw})
	harness.FailOn(o.t, os.WriteFile(root, certificate, 0o600))
	return fmt.Sprintf(`acme {
		  directory = "%s/directory"
		  root      = %q
		  dns "command" {
		    zones   = ["example.com"]
		    command = ["sh", "-c", "mktemp -p %s; false"]
		  }
		}`, server.URL, root, o.folder("the name server"))
}

// withoutResolvers runs a command that finds no name server, so that it asks none for the aliases of a DNS record.
func withoutResolvers(command []string) []string {
	const script = `[ ! -e /etc/resolv.conf ] || mount --bind /dev/null /etc/resolv.conf && exec "$@"`
	return append([]string{"unshare", "--mount", "sh", "-c", script, "sh"}, command...)
}

func (o *outside) count() map[string]int {
	now := map[string]int{}
	for name, count := range o.counts {
		now[name] = count()
	}
	return now
}

// awaitAll waits until each receiver has heard something since a count.
func (o *outside) awaitAll(c *harness.Cluster, before map[string]int) {
	for name, count := range o.counts {
		c.Await(name+" hears from the cluster", func() bool { return count() > before[name] })
	}
}

// A trial restore beside the real cluster sends nothing to its receivers, and a later real restore has another origin.
// TestSharedStoryStandIn in e2e/drivers makes such a trial beside a cluster that has machines in a cloud.
func TestTrialTouchesNothingOfTheRealCluster(t *testing.T) {
	soak.Only(t)
	need.Root(t)
	t.Parallel()
	o := &outside{t: t, counts: map[string]func() int{}}
	config := harness.Declare(t, `compute "process" "local" {}
		traffic "proxy" "local" {}
		`+o.authority())
	start := func() *harness.Cluster {
		return harness.StartCluster(t, node.Options{Config: config, Wrap: withoutResolvers}, func(string) {})
	}

	original := start()
	original.ApplyDiary(harness.Diary{Name: "db", Volume: "data", Word: "one"})
	archive := o.folder("the archive")
	for name, flags := range map[string][]string{
		"archive":     {"-to", archive, "-every", "1s"},
		"checkpoints": {"-to", o.folder("the auditor"), "-every", "1s", "-checkpoints"},
		"webhook":     {"-to", "https://" + o.port("the webhook")},
		"syslog":      {"-to", "syslog://" + o.port("syslog")},
		"chat":        {"-to", "https://" + o.port("the chat"), "-notices"},
		"mail":        {"-to", "smtp://" + o.port("the mail server") + "?from=a@example.com&to=b@example.com", "-notices"},
	} {
		original.Must(append([]string{"audit", "stream", "set", name}, flags...)...)
	}
	original.Must("snapshot", "schedule", "set", "often", "-every", "10s", "-to", o.folder("the place of snapshots"))

	original.SetSecretValue("git", "a token")
	// The source is stored, although its forge does not answer.
	original.Instar("source", "apply", "-yes", harness.Declare(t, fmt.Sprintf(`source "git" "infra" {
		  url         = "https://%s/team/infra.git"
		  services    = ["git-*"]
		  credentials = "git"
		  forge "gitlab" {}
		}`, o.port("the forge"))))

	https, err := node.FreeAddress()
	harness.FailOn(t, err)
	original.Must("apply", "-yes", "-detach", harness.Declare(t, fmt.Sprintf(`
		service "web" {
		  count = 0
		  compute "process" { command = ["/bin/true"] }
		  port "http" {}
		  route "web" {
		    listen = %q
		    hosts  = ["shop.example.com"]
		    tls { acme = "ops@example.com" }
		  }
		}`, https)))

	repository, password := harness.ResticPlace(t)
	original.Must("backup", "init", repository, "-password-file", password)
	original.Must("backup", "create")
	o.awaitAll(original, nil)

	// While the real cluster is paused, whatever a receiver hears is from the trial.
	harness.FailOn(t, original.Node.Pause())
	defer func() { harness.FailOn(t, original.Node.Continue()) }()
	restore := func() *harness.Cluster {
		c := start()
		c.Instar("backup", "restore", "-all", "-yes", "-repository", repository, "-password-file", password,
			"-timeout", "10s") // the service web never gets its certificate
		c.Must("wait", "db")
		return c
	}
	before := o.count()
	trial := restore()
	trial.Must("service", "restart", "db")
	for name, count := range o.count() {
		if count != before[name] {
			t.Errorf("%s has heard from the trial", name)
		}
	}
	trial.AwaitOutput("instar backup resume", "status")
	trialHead, err := trial.Node.API.Head(t.Context(), 0)
	harness.FailOn(t, err)
	harness.FailOn(t, trial.Node.Stop(t.Context()))

	harness.FailOn(t, original.Node.Continue())
	original.Must("audit", "verify", "-against", archive)
	harness.FailOn(t, original.Node.Teardown(t.Context()))

	// The site is lost, and the same backup is restored for good.
	successor := restore()
	before = o.count()
	successor.Must("backup", "resume")
	o.awaitAll(successor, before)
	if head, err := successor.Node.API.Head(t.Context(), 0); err != nil || head.Origin == trialHead.Origin {
		t.Errorf("two restores have the origin %s, %v", head.Origin, err)
	}
	successor.Must("audit", "verify", "-against", archive)
}
