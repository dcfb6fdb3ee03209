package rollouts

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

	"github.com/instarhq/instar/e2e/lib/harness"
	"github.com/instarhq/instar/e2e/soak"
	"github.com/instarhq/instar/sdk/kit/waittest"
)

// brokenServer resets each connection, so that the text of the client's error has another port each time. It counts the
// requests.
type brokenServer struct {
	url      string
	requests atomic.Int64
}

func newBrokenServer(t *testing.T) *brokenServer {
	s := &brokenServer{}
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		s.requests.Add(1)
		if conn, _, err := http.NewResponseController(w).Hijack(); err == nil {
			_ = conn.(*net.TCPConn).SetLinger(0) // otherwise the client only sees the end of the connection
			_ = conn.Close()
		}
	}))
	t.Cleanup(server.Close)
	s.url = server.URL
	return s
}

// awaitAttempts waits for further requests.
func (s *brokenServer) awaitAttempts(c *harness.Cluster, count int64) {
	goal := s.requests.Load() + count
	c.Await("further attempts at "+s.url, func() bool { return s.requests.Load() >= goal })
}

// waitingServices leaves services in states that last.
func waitingServices(c *harness.Cluster) {
	approved := func(name string, version int) string {
		declared := harness.Greeter(name, fmt.Sprintf(`env = { VERSION = "%d" }
  task "report" {
    schedule = "0 0 1 1 *"
    command  = ["/bin/true"]
  }`, version))
		if version == 1 {
			return declared
		}
		return strings.Replace(declared, `rollout { bake = "0s" }`, "rollout {\n approval {}\n}", 1)
	}
	apply := func(declarations ...string) {
		c.Must("apply", "-yes", "-detach", harness.DeclarationFile(c.T, declarations...))
	}
	c.Must("apply", "-yes",
		harness.DeclarationFile(c.T, approved("api", 1), approved("web", 1),
			`environment "shop" { services = ["api", "web"] }`))
	apply(approved("api", 2), approved("web", 2))
	c.AwaitOutput("approving", "rollout", "list", "api")
	c.Must("rollout", "approve", "api/2")

	apply(strings.Replace(harness.Greeter("broken", ""), "./environment", "./missing", 1),
		harness.Greeter("dependent", `depends_on = ["broken"]`))
	c.AwaitOutput("failed", "rollout", "list", "broken")
	c.Must("task", "pause", "web", "report")
}

// I14: the log does not grow while states last. The attempts of the daemon are the clock of this test. It looks for a
// series of attempts without a record, so a late record of a slow machine only delays it, and one that repeats lets it
// fail.
func TestLogRestsWhileStatesLast(t *testing.T) {
	soak.Only(t)
	t.Parallel()
	c := harness.NewCluster(t)
	waitingServices(c)
	git, receiver, file := newBrokenServer(t), newBrokenServer(t), filepath.Join(c.Dir, "file")
	harness.FailOn(t, os.WriteFile(file, nil, 0o600))
	c.Must("policy", "apply", "-yes", harness.DeclarationFile(t, `policy "two" {
  level   = "warn"
  require = "service.count >= 2"
}`))
	c.Instar("source", "apply", "-yes", "-detach", harness.DeclarationFile(t, fmt.Sprintf(`source "git" "prod" {
  url      = "%s/infra.git"
  interval = "1s"
}`, git.url)))
	c.Must("snapshot", "schedule", "set", "often", "-every", "10s", "-to", filepath.Join(file, "snapshots"))
	c.Instar("audit", "stream", "set", "siem", "-to", receiver.url)
	c.AwaitOutput("two", "policy", "violations")
	c.AwaitOutput("unreachable", "source", "list")
	c.AwaitOutput("not a directory", "snapshot", "schedule", "list")
	c.AwaitOutput(`"failing"`, "audit", "stream", "list", "-o", "json")

	waittest.For(t, "attempts without a record", func() error {
		before := len(c.Records())
		receiver.awaitAttempts(c, 1)
		git.awaitAttempts(c, 4)
		if added := c.Records()[before:]; len(added) > 0 {
			return fmt.Errorf("%d records were written, the last one is %+v", len(added), added[len(added)-1].Txn.Meta)
		}
		return nil
	})
	c.AwaitOutput("approving", "rollout", "list", "web")
}
