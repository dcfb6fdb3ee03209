package e2e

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
	"github.com/instarhq/instar/e2e/load"
	"github.com/instarhq/instar/e2e/node"
	"github.com/instarhq/instar/e2e/soak"
)

// metricsDrivers returns the folder with the metrics drivers. Only tests that need them build them, because that
// takes long.
var metricsDrivers = sync.OnceValues(func() (string, error) {
	dir := filepath.Join(filepath.Dir(built.bin), "metrics")
	return dir, node.BuildMetrics(context.Background(), built.repository, dir)
})

// withMetrics returns a folder with all binaries, like an installed package.
func withMetrics(t *testing.T) string {
	t.Helper()
	drivers, err := metricsDrivers()
	failOn(t, err)
	dir, err := node.TempDir()
	failOn(t, err)
	t.Cleanup(func() { failOn(t, os.RemoveAll(dir)) })
	failOn(t, node.Link(dir, built.bin, drivers))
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
	failOn(t, err)
	p := &prometheus{dir: t.TempDir(), address: address}
	config := fmt.Sprintf(
		"global: { scrape_interval: 1s }\nscrape_configs:\n- job_name: mail\n  static_configs: [{ targets: [%q] }]\n", page)
	failOn(t, os.WriteFile(filepath.Join(p.dir, "prometheus.yml"), []byte(config), 0o600))
	p.start(t)
	t.Cleanup(p.kill)
	return p
}

func (p *prometheus) start(t *testing.T) {
	t.Helper()
	p.process = exec.Command("prometheus", "--config.file", filepath.Join(p.dir, "prometheus.yml"),
		"--storage.tsdb.path", filepath.Join(p.dir, "data"),
		"--web.listen-address", p.address, "--log.level", "error")
	failOn(t, p.process.Start())
}

func (p *prometheus) kill() {
	if p.process != nil {
		_ = p.process.Process.Kill()
		_ = p.process.Wait() // it was killed
		p.process = nil
	}
}

// explained returns the scaling decision for the shop at this moment.
func (c *cluster) explained() core.ScaleDecision {
	c.Helper()
	explanation, err := c.node.API.ExplainScaling(c.Context(), "shop")
	if err != nil {
		c.Fatal(err)
	}
	return explanation.Decision
}

// scaled waits until count instances of the shop serve.
func (c *cluster) scaled(what string, count int) {
	c.Helper()
	c.await(fmt.Sprintf("%d instances for %s", count, what), func() bool {
		view := c.service()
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
	failOn(t, os.WriteFile(config, fmt.Appendf(nil, `node { name = "n1" }
compute "process" "local" {}
traffic "proxy" "local" {}
metrics "prometheus" "main" { url = "http://%s" }
`, server.address), 0o600))
	c := startCluster(t, node.Options{Bin: withMetrics(t), Config: config}, func(string) {})
	const quiet = 15 * time.Second
	c.must("apply", "-yes", "testdata/sources.hcl", "-var", "artifact="+built.shop, "-var", "births="+c.births.url,
		"-var", "listen="+c.listen,
		"-var", "quiet="+quiet.String())
	c.scaled("47 mails", 5)

	const target = "metrics_instar_local"
	killed := c.driverPid(target)
	failOn(t, syscall.Kill(killed, syscall.SIGKILL))
	sessions := c.visitors(load.Stream{Kind: load.WebSocket, Rate: 20, Users: 20, Path: "/ws", Session: time.Hour})
	c.scaled("20 sessions, which the driver's next process knows", 7)
	if c.driverPid(target) == killed {
		t.Error("the driver was not killed")
	}

	server.kill()
	sessions.leave()
	requests := c.visitors(load.Stream{Kind: load.Fresh, Rate: 90, Path: "/"})
	c.scaled("90 requests a second, without the server", 9)
	requests.leave()
	left := time.Now()
	var d core.ScaleDecision
	c.await("a decision based only on missing data", func() bool {
		d = c.explained()
		return d.At.After(left.Add(2*quiet)) && d.Wanted < 9
	})
	if d.To != 9 || !strings.Contains(d.Text, "prometheus/main is not healthy") ||
		!slices.ContainsFunc(d.Limits, func(l core.ScaleLimit) bool { return l.By == core.BoundMissing }) {
		t.Errorf("without the server: %s", d.Text)
	}
	if now := c.service().Service.Count; now != 9 {
		t.Errorf("%d instances are left without the server, 9 were there", now)
	}

	mails.Store(12)
	server.start(t)
	c.scaled("12 mails", 2)
}

// visitors are customers who all send the same requests.
type visitors struct {
	*cluster
	run *load.Run
}

func (c *cluster) visitors(stream load.Stream) *visitors {
	c.Helper()
	run, err := load.Start(c.Context(), load.Config{
		Target: c.listen, Timeout: time.Minute, Streams: []load.Stream{stream},
	})
	if err != nil {
		c.Fatal(err)
	}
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
