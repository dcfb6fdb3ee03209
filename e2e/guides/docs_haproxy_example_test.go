package guides

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/instarhq/instar/core/api/client"
	"github.com/instarhq/instar/e2e/lib/harness"
	"github.com/instarhq/instar/e2e/lib/judge"
	"github.com/instarhq/instar/e2e/lib/load"
	"github.com/instarhq/instar/e2e/soak"
	"github.com/instarhq/instar/plugins/compute/docker/dockertest"
)

// exampleREADME is the page that this test follows.
const exampleREADME = "examples/docker-haproxy/README.md"

// goodCount has the two wordings that the page's count may have: no request has failed, but a few may still be open.
var goodCount = regexp.MustCompile(
	`revision 2 (answered \d+ requests, and none failed|served [1-9]\d* of \d+ requests \([1-9] still waiting\))\n`)

// TestDockerHAProxyExample runs the commands of the example's README on a machine with Docker, HAProxy and the result
// of make build. Clients send requests during the second rollout.
func TestDockerHAProxyExample(t *testing.T) {
	soak.Only(t)
	t.Parallel()
	commands := harness.StepsOf(t, exampleREADME, "Five commands")
	if len(commands) != 5 {
		t.Fatalf("%s has %d commands, not five", exampleREADME, len(commands))
	}
	m := newMachine(t)
	for _, s := range commands[:4] {
		m.do(s)
	}
	customers, err := load.Start(t.Context(), load.Config{
		Timeout: time.Minute, Target: m.relay("127.0.0.1:8080"), RevisionHeader: load.ShopRevisionHeader,
		Streams: load.ShopStreams(0.3),
	})
	harness.FailOn(t, err)
	t.Cleanup(func() { customers.Stop() })
	if out := m.do(commands[4]); !goodCount.MatchString(out) {
		t.Errorf("the rollout does not report that revision 2 has served its customers:\n%s", out)
	}
	for _, s := range harness.StepsOf(t, exampleREADME, "What has happened") {
		m.do(s)
	}
	m.judge(customers.Stop())
	m.StopDaemon()
	for _, s := range harness.StepsOf(t, exampleREADME, "Cleaning up") {
		m.do(s)
	}
	if status, out := m.Type("ls -A /tmp; docker ps -aq; docker images -q"); status != "0" || out != "" {
		t.Errorf("at the end there still is:\n%s", out)
	}
}

// machine simulates a Debian machine with Docker and HAProxy. It has its own network, /tmp and /run, and a private
// Docker engine.
type machine struct {
	*harness.Shell
	pid string // of the shell; identifies the namespaces of the machine
}

func newMachine(t *testing.T) *machine {
	t.Helper()
	engine, err := dockertest.Start(t.Context())
	dockertest.Need(t, err)
	t.Cleanup(func() {
		if err := engine.Stop(); err != nil {
			t.Error(err)
		}
	})
	dockerd, err := os.ReadFile(filepath.Join(engine.Dir, "dockerd.pid"))
	harness.FailOn(t, err)
	cmd := exec.Command("nsenter", "--net=/proc/"+strings.TrimSpace(string(dockerd))+"/ns/net",
		"unshare", "--mount", "--propagation", "private", "bash", "-euc", emptyMachine)
	cmd.Env = append(os.Environ(), "CHECKOUT="+checkout(t), "BIN="+harness.Built.Bin, "ENGINE="+engine.Dir,
		"HOME=/run/home")
	m := &machine{Shell: harness.StartShell(t, cmd)}
	_, pid := m.Type("echo $$")
	m.pid = strings.TrimSpace(pid)
	t.Cleanup(func() { // also if the test stops early
		m.StopDaemon()
		_, out := m.Type("test ! -e /tmp/instar-shop/instar || build/bin/instard teardown -yes -data-dir " +
			"/tmp/instar-shop/instar; " +
			"test ! -e /tmp/instar-shop/haproxy.pid || kill $(cat /tmp/instar-shop/haproxy.pid)")
		if t.Failed() {
			t.Log(out)
		}
	})
	return m
}

// emptyMachine prepares the machine, and then runs a shell in the root of the repository.
const emptyMachine = `
mount -t tmpfs none /run
mkdir -p /run/home /run/checkout /run/engine
mount --bind "$CHECKOUT" /run/checkout
mount --bind "$BIN" /run/checkout/build/bin
mount --bind "$ENGINE" /run/engine
ln -s /run/engine/docker.sock /run/docker.sock
mount -t tmpfs none /tmp
cd /run/checkout
unset CHECKOUT BIN ENGINE
exec bash
`

// checkout returns a directory with the files that the example needs, including the result of make build.
func checkout(t *testing.T) string {
	t.Helper()
	root := t.TempDir()
	example := filepath.Dir(exampleREADME)
	if err := os.CopyFS(filepath.Join(root, example),
		os.DirFS(filepath.Join(harness.Built.Repository, example))); err != nil {
		t.Fatal(err)
	}
	harness.FailOn(t, os.MkdirAll(filepath.Join(root, "build", "bin"), 0o755))
	for _, version := range []string{"1", "2"} {
		build := exec.CommandContext(t.Context(), "go", "build", "-trimpath", "-ldflags", "-X main.version="+version,
			"-o", filepath.Join(root, "build", "shop", version, "shop"), "./examples/shop")
		build.Dir, build.Env = harness.Built.Repository, append(os.Environ(), "CGO_ENABLED=0")
		if out, err := build.CombinedOutput(); err != nil {
			t.Fatalf("build the shop: %v\n%s", err, out)
		}
	}
	return root
}

// do runs a command, and returns its output after comparing it with the page.
func (m *machine) do(s harness.Step) string {
	m.Helper()
	if strings.HasPrefix(s.Command, "build/bin/instard -config") {
		await(m.Shell, s, exec.Command("nsenter", "--target", m.pid, "--net", "--mount", "bash",
			"-c", "cd /run/checkout && exec "+s.Command))
		return ""
	}
	status, out := m.Type(s.Command)
	if status != "0" {
		m.Fatalf("$ %s\nexit status %s\n%s", s.Command, status, out)
	}
	if !s.Pattern().MatchString(out) {
		m.Errorf("$ %s\nprinted\n%s\nthe page promises\n%s", s.Command, out, strings.Join(s.Output, "\n"))
	}
	return out
}

// judge compares the responses with the log.
func (m *machine) judge(result *load.Result) {
	m.Helper()
	api, err := client.New(fmt.Sprintf("unix:///proc/%s/root/tmp/instar-shop/instar.sock", m.pid))
	harness.FailOn(m.T, err)
	defer api.Close()
	records, err := judge.Read(m.Context(), api)
	harness.FailOn(m.T, err)
	switches, err := judge.Switches(records, "shop")
	harness.FailOn(m.T, err)
	if len(switches) != 3 || switches[1].To != 2 || switches[2].To != 1 {
		m.Errorf("the route was switched %+v, want to 1, to 2 and back", switches)
	}
	for _, line := range result.Failures(10) {
		m.Errorf("I8: failed: %s", line)
	}
	for i, line := range result.WrongRevision(judge.Timeline(switches)) {
		if i < 10 {
			m.Errorf("I8: wrong revision: %s", line)
		}
	}
	if result.Lost != 0 || len(result.Records) < 100 {
		m.Errorf("%d of %d WebSocket sessions were lost, %d requests", result.Lost, result.Sessions, len(result.Records))
	}
	if broken, err := judge.All(records); err != nil || len(broken) > 0 {
		m.Errorf("%v, %v", broken, err)
	}
}
