package rollouts

import (
	"context"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/e2e/lib/harness"
	"github.com/instarhq/instar/e2e/lib/load"
	"github.com/instarhq/instar/e2e/lib/node"
	"github.com/instarhq/instar/e2e/soak"
)

// metricsDrivers returns the folder with the metrics drivers. Only tests that need them build them, because that
// takes long.
var metricsDrivers = sync.OnceValues(func() (string, error) {
	dir := filepath.Join(filepath.Dir(harness.Built.Bin), "metrics")
	return dir, node.BuildMetrics(context.Background(), harness.Built.Repository, dir)
})

// withMetrics returns a folder with all binaries, like an installed package.
func withMetrics(t *testing.T) string {
	t.Helper()
	drivers, err := metricsDrivers()
	harness.FailOn(t, err)
	dir, err := node.TempDir()
	harness.FailOn(t, err)
	t.Cleanup(func() { harness.FailOn(t, os.RemoveAll(dir)) })
	harness.FailOn(t, node.Link(dir, harness.Built.Bin, drivers))
	return dir
}

// prometheus is a Prometheus server that collects the metrics of one page every second.
type prometheus struct {
	dir, address string
	process      *exec.Cmd
}

func newPrometheus(t *testing.T, page string) *prometheus {
	t.Helper()
	address, err := node.FreeAddress()
	harness.FailOn(t, err)
	p := &prometheus{dir: t.TempDir(), address: address}
	config := fmt.Sprintf(
		"global: { scrape_interval: 1s }\nscrape_configs:\n- job_name: mail\n  static_configs: [{ targets: [%q] }]\n", page)
	harness.FailOn(t, os.WriteFile(filepath.Join(p.dir, "prometheus.yml"), []byte(config), 0o600))
	p.start(t)
	t.Cleanup(p.kill)
	return p
}

func (p *prometheus) start(t *testing.T) {
	t.Helper()
	p.process = exec.Command("prometheus", "--config.file", filepath.Join(p.dir, "prometheus.yml"),
		"--storage.tsdb.path", filepath.Join(p.dir, "data"),
		"--web.listen-address", p.address, "--log.level", "error")
	harness.FailOn(t, p.process.Start())
}

func (p *prometheus) kill() {
	if p.process != nil {
		_ = p.process.Process.Kill()
		_ = p.process.Wait() // it was killed
		p.process = nil
	}
}

// explained returns the scaling decision for the shop at this moment.
func explained(c *harness.Cluster) core.ScaleDecision {
	c.Helper()
	explanation, err := c.Node.API.ExplainScaling(c.Context(), "shop")
	harness.FailOn(c.T, err)
	return explanation.Decision
}

// scaled waits until count instances of the shop serve.
func scaled(c *harness.Cluster, what string, count int) {
	c.Helper()
	c.Await(fmt.Sprintf("%d instances for %s", count, what), func() bool {
		view := c.Service()
		return view.Service.Count == count && view.Healthy == count
	})
}

// TestSourcesGoneAtThePeak: a service scales by its requests, by its own metric in the driver instar, and by one of a
// Prometheus server. At the peak the driver fails, then the server. The service does not scale in, it still scales out
// by the other metrics, and has the right number when the server is back.
func TestSourcesGoneAtThePeak(t *testing.T) {
	soak.Only(t)
	t.Parallel()
	var mails atomic.Int64
	page := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		_, _ = fmt.Fprintf(w, "# TYPE mails_waiting gauge\nmails_waiting %d\n", mails.Load())
	}))
	defer page.Close()
	mails.Store(47)
	server := newPrometheus(t, strings.TrimPrefix(page.URL, "http://"))
	config := filepath.Join(t.TempDir(), "instard.hcl")
	harness.FailOn(t, os.WriteFile(config, fmt.Appendf(nil, `node { name = "n1" }
compute "process" "local" {}
traffic "proxy" "local" {}
metrics "prometheus" "main" { url = "http://%s" }
`, server.address), 0o600))
	c := harness.StartCluster(t, node.Options{Bin: withMetrics(t), Config: config}, func(string) {})
	const quiet = 15 * time.Second
	c.Must("apply", "-yes", "testdata/sources.hcl", "-var", "artifact="+harness.Built.Shop, "-var", "births="+c.Births.URL,
		"-var", "listen="+c.Listen,
		"-var", "quiet="+quiet.String())
	scaled(c, "47 mails", 5)

	const target = "metrics_instar_local"
	killed := c.DriverPid(target)
	harness.FailOn(t, syscall.Kill(killed, syscall.SIGKILL))
	sessions := startVisitors(c, load.Stream{Kind: load.WebSocket, Rate: 20, Users: 20, Path: "/ws", Session: time.Hour})
	scaled(c, "20 sessions, which the driver's next process knows", 7)
	if c.DriverPid(target) == killed {
		t.Error("the driver was not killed")
	}

	server.kill()
	sessions.leave()
	requests := startVisitors(c, load.Stream{Kind: load.Fresh, Rate: 90, Path: "/"})
	scaled(c, "90 requests a second, without the server", 9)
	requests.leave()
	left := time.Now()
	var d core.ScaleDecision
	c.Await("a decision based only on missing data", func() bool {
		d = explained(c)
		return d.At.After(left.Add(2*quiet)) && d.Wanted < 9
	})
	if d.To != 9 || !strings.Contains(d.Text, "prometheus/main is not healthy") ||
		!slices.ContainsFunc(d.Limits, func(l core.ScaleLimit) bool { return l.By == core.BoundMissing }) {
		t.Errorf("without the server: %s", d.Text)
	}
	if now := c.Service().Service.Count; now != 9 {
		t.Errorf("%d instances are left without the server, 9 were there", now)
	}

	mails.Store(12)
	server.start(t)
	scaled(c, "12 mails", 2)
}

// visitors are customers who all send the same requests.
type visitors struct {
	*harness.Cluster
	run *load.Run
}

func startVisitors(c *harness.Cluster, stream load.Stream) *visitors {
	c.Helper()
	run, err := load.Start(c.Context(), load.Config{
		Target: c.Listen, Timeout: time.Minute, Streams: []load.Stream{stream},
	})
	harness.FailOn(c.T, err)
	c.Cleanup(func() { run.Stop() })
	return &visitors{c, run}
}

// leave stops them, and fails the test if a request failed.
func (v *visitors) leave() {
	v.Helper()
	result := v.run.Stop()
	if result.Failed() > 0 || result.Lost > 0 {
		v.Errorf("%d of %d requests failed, %d sessions were lost:\n%s",
			result.Failed(), len(result.Records), result.Lost, strings.Join(result.Failures(10), "\n"))
	}
}
