package e2e

import (
	"bytes"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"testing"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/e2e/soak"
	"github.com/instarhq/instar/plugins/compute/docker/dockertest"
)

// writers send lines to a ledger, and remember the acknowledged ones.
type writers struct {
	url    string
	dial   dialer // nil: that of this machine
	stop   chan struct{}
	group  sync.WaitGroup
	mu     sync.Mutex
	acked  []string
	failed []string
}

// write sends lines one after the other, on one connection or on a new one for each.
func (w *writers) write(name string, keep bool) {
	client := &http.Client{Timeout: patience, Transport: &http.Transport{DisableKeepAlives: !keep, DialContext: w.dial}}
	defer client.CloseIdleConnections()
	for n := 0; ; n++ {
		select {
		case <-w.stop:
			return
		default:
		}
		line, status := fmt.Sprintf("%s-%d", name, n), ""
		res, err := client.Post(w.url, "text/plain", strings.NewReader(line))
		if err == nil {
			status = res.Status
			err = res.Body.Close()
		}
		w.mu.Lock()
		if err != nil || res.StatusCode != http.StatusOK {
			w.failed = append(w.failed, fmt.Sprintf("%s: %s %v", line, status, err))
		} else {
			w.acked = append(w.acked, line)
		}
		w.mu.Unlock()
	}
}

func (w *writers) count() int {
	w.mu.Lock()
	defer w.mu.Unlock()
	return len(w.acked)
}

// TestSingleInContainersLosesNothing upgrades and rolls back a database in a container during writes, while instard,
// dockerd and the driver are killed in each phase. No request fails, no acknowledged write is lost, and there are
// never two processes.
func TestSingleInContainersLosesNothing(t *testing.T) {
	soak.Only(t)
	t.Parallel()
	c := newDockerCluster(t)
	c.importLedger()
	file := filepath.Join(c.dir, "ledger.hcl")
	text := `variable "version" { default = "0" }
service "shop" {
  artifact { source = "instar/ledger:1" }
  compute "docker" { command = [":8080", "/data/ledger"] }
  port "http" { number = 8080 }
  env = { VERSION = var.version }
  volume "data" { path = "/data" }
  health "http" {
    interval = "500ms"
    timeout  = "2s"
    failures = 20
  }
  route "shop" { listen = "` + c.listen + `" }
  rollout {
    bake = "0s"
    hold = "3m"
  }
}`
	if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	c.must("apply", "-yes", file)
	w := &writers{url: "http://" + c.listen, stop: make(chan struct{})}
	for i := range 4 {
		w.group.Go(func() { w.write(fmt.Sprint("w", i), i%2 == 0) })
	}

	version := 0
	next := func() []string {
		version++
		return []string{"apply", "-yes", file, "-var", fmt.Sprint("version=", version)}
	}
	replaced := func(what string) {
		t.Helper()
		c.await("the rollout ends after "+what, func() bool { return c.rollout().Phase.Over() })
		if r := c.rollout(); r.Phase != core.RolloutSucceeded {
			t.Errorf("%s: rollout %s is %s: %+v", what, r.ID(), r.Phase, r.Failure)
		}
		before := w.count()
		c.await("writes continue after"+what, func() bool { return w.count() > before+20 })
	}
	for _, phase := range []core.RolloutPhase{core.RolloutProvisioning, core.RolloutVerifying, core.RolloutSwitching} {
		c.crash(phase.String(), enters(phase), next()...)
		replaced("instard was killed at " + phase.String())
	}
	for what, kill := range map[string]func(){
		"dockerd was killed": c.restartEngine,
		"the driver was killed": func() {
			if err := syscall.Kill(c.driverPid("compute_docker_local"), syscall.SIGKILL); err != nil {
				t.Fatal(err)
			}
		},
	} {
		done := c.start(next()...)
		c.await("the rollout verifies", func() bool {
			r := c.rollout()
			return r.Number > version && r.Phase >= core.RolloutVerifying
		})
		kill()
		<-done
		replaced(what)
	}
	c.must("rollback", "shop", "-to", "1")
	replaced("a rollback")
	close(w.stop)
	w.group.Wait()
	w.judge(t)
	if found, err := filepath.Glob(filepath.Join(c.node.DataDir(), "volumes/shop/data/*/ledger.twice")); err != nil ||
		len(found) > 0 {
		t.Errorf("two containers had the volume: %v %v", found, err)
	}
}

// judge compares the content of the ledger with the acknowledged lines.
func (w *writers) judge(t *testing.T) {
	t.Helper()
	data := w.read(t)
	kept, lost := map[string]bool{}, 0
	for line := range bytes.Lines(data) {
		kept[string(bytes.TrimSpace(line))] = true
	}
	for _, line := range w.acked {
		if !kept[line] {
			lost++
		}
	}
	t.Logf("%d writes, %d lost, %d requests failed", len(w.acked), lost, len(w.failed))
	if lost > 0 || len(w.failed) > 0 {
		t.Errorf("%d of %d acknowledged writes are lost; %d requests failed, the first: %s",
			lost, len(w.acked), len(w.failed), strings.Join(w.failed[:min(5, len(w.failed))], "\n"))
	}
}

// read returns the content of the ledger.
func (w *writers) read(t *testing.T) []byte {
	t.Helper()
	res, err := (&http.Client{Transport: &http.Transport{DisableKeepAlives: true, DialContext: w.dial}}).Get(w.url)
	if err != nil {
		t.Fatal(err)
	}
	data, err := io.ReadAll(res.Body)
	if err := res.Body.Close(); err != nil {
		t.Fatal(err)
	}
	if err != nil {
		t.Fatal(err)
	}
	return data
}

// importLedger creates an image of the ledger in the engine.
func (c *dockerCluster) importLedger() {
	c.Helper()
	program := filepath.Join(c.dir, "ledger")
	build := exec.CommandContext(c.Context(), "go", "build", "-trimpath", "-o", program, "./e2e/ledger")
	build.Dir, build.Env = built.repository, append(os.Environ(), "CGO_ENABLED=0")
	if out, err := build.CombinedOutput(); err != nil {
		c.Fatalf("build the ledger: %v\n%s", err, out)
	}
	data, err := os.ReadFile(program)
	if err != nil {
		c.Fatal(err)
	}
	if _, err := c.engine.Import(c.Context(), "instar/ledger:1",
		[]dockertest.File{{Path: "ledger", Data: data, Mode: 0o755}}, `ENTRYPOINT ["/ledger"]`); err != nil {
		c.Fatal(err)
	}
}
