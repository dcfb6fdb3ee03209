package drivers

import (
	"context"
	"crypto/rand"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/instarhq/instar/e2e/lib/harness"
	"github.com/instarhq/instar/e2e/lib/need"
	"github.com/instarhq/instar/e2e/lib/node"
	"github.com/instarhq/instar/e2e/soak"
	"github.com/instarhq/instar/plugins/compute/docker/dockertest"
	"github.com/instarhq/instar/sdk/kit/waittest"
)

// laptop is a client of a cluster, with a directory that no node sees.
type laptop struct {
	*testing.T
	*node.Cluster
	dir string
	at  int      // the index of the node that it uses
	env []string // added to the client's
}

func newLaptop(t *testing.T, change func(*node.ClusterOptions)) *laptop {
	need.Root(t)
	dir, err := node.TempDir()
	harness.FailOn(t, err)
	t.Cleanup(func() { harness.FailOn(t, os.RemoveAll(dir)) })
	m, _ := harness.Neighbours(t, func(o *node.ClusterOptions) {
		o.Member = `node_grace = "5s"`
		o.Wrap = func(_ int, command []string) []string {
			return append([]string{"unshare", "-m", "sh", "-c", `mount -t tmpfs none "$0" && exec "$@"`, dir}, command...)
		}
	}, change)
	return &laptop{T: t, Cluster: m.Cluster, dir: dir}
}

func (l *laptop) write(name, content string) {
	path := filepath.Join(l.dir, name)
	harness.FailOn(l.T, os.MkdirAll(filepath.Dir(path), 0o755))
	harness.FailOn(l.T, os.WriteFile(path, []byte(content), 0o755))
}

func (l *laptop) command(line string) *exec.Cmd {
	cmd := exec.CommandContext(l.Context(), l.Nodes[l.at].Binary("instar"), strings.Fields(line)...)
	cmd.Dir, cmd.Env = l.dir, append(l.Nodes[l.at].Environment(), l.env...)
	return cmd
}

// run runs the client, and checks its exit code and parts of its output.
func (l *laptop) run(code int, line string, says ...string) string {
	l.Helper()
	cmd := l.command(line)
	out, err := cmd.CombinedOutput()
	l.Logf("instar %s\n%s", line, out)
	if cmd.ProcessState.ExitCode() != code {
		l.Fatalf("%v, want the exit code %d", err, code)
	}
	for _, part := range says {
		if !strings.Contains(string(out), part) {
			l.Fatalf("the output lacks %q", part)
		}
	}
	return string(out)
}

// awaitOutput repeats a command until it prints a text.
func (l *laptop) awaitOutput(line, says string) {
	l.Helper()
	waittest.For(l, says, func() error {
		if out, _ := l.command(line).CombinedOutput(); !strings.Contains(string(out), says) {
			return fmt.Errorf("instar %s prints:\n%s", line, out)
		}
		return nil
	})
}

// awaitCopies waits until each of the nodes has verified a number of artifacts.
func (l *laptop) awaitCopies(number int, nodes ...string) {
	l.Helper()
	waittest.For(l, "the copies", func() error {
		status, err := l.Nodes[l.at].API.ClusterStatus(l.Context())
		has := map[string]int{}
		for _, m := range status.Members {
			if m.Replica != nil {
				has[m.Member.Name] = len(strings.Fields(m.Replica.Artifacts))
			}
		}
		for _, name := range nodes {
			if err == nil && has[name] != number {
				err = fmt.Errorf("the nodes have %v, want %d on %s", has, number, name)
			}
		}
		return err
	})
}

// intercept puts a proxy before the node, which refuses a request unless passes returns true. It counts the bytes of
// the pieces that pass.
func (l *laptop) intercept(passes func(*http.Request) bool) *atomic.Int64 {
	socket, sent := strings.TrimPrefix(l.Nodes[l.at].Address, "unix://"), &atomic.Int64{}
	proxy := httputil.NewSingleHostReverseProxy(&url.URL{Scheme: "http", Host: "localhost"})
	proxy.Transport = &http.Transport{DialContext: func(ctx context.Context, _, _ string) (net.Conn, error) {
		return (&net.Dialer{}).DialContext(ctx, "unix", socket)
	}}
	listener, err := net.Listen("unix", filepath.Join(l.dir, rand.Text()[:6]))
	harness.FailOn(l.T, err)
	handler := http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if !passes(r) {
			http.Error(w, "interrupted", http.StatusBadRequest)
			return
		}
		if r.Method == http.MethodPut {
			sent.Add(r.ContentLength)
		}
		proxy.ServeHTTP(w, r)
	})
	server := &httptest.Server{Listener: listener, Config: &http.Server{Handler: handler}}
	server.Start()
	l.Cleanup(server.Close)
	l.env = append(l.env, "INSTAR_ADDR=unix://"+listener.Addr().String())
	return sent
}

func randomBytes(size int) []byte {
	data := make([]byte, size)
	rand.Read(data)
	return data
}

const sleepingScript = "#!/bin/sh\nexec sleep 3600\n"

// declare writes job.hcl.
func (l *laptop) declare(source, compute string) {
	l.write("job.hcl", fmt.Sprintf(`service "job" {
  artifact { source = %q }
  %s
  rollout {
    strategy = "rolling"
    bake     = "1s"
  }
}`, source, compute))
}

const runsScript = `compute "process" { command = ["./run"] }`

// A limited token deploys a folder through a follower. The upload is interrupted, and then the leader is lost.
func TestUploadOfFolder(t *testing.T) {
	soak.Only(t)
	t.Parallel()
	l := newLaptop(t, func(o *node.ClusterOptions) { o.Workers = 1 })
	const size = 20 << 20
	l.write("app/run", sleepingScript)
	l.write("app/data", string(randomBytes(size)))
	l.declare("./app", runsScript)
	tokenFor := func(service string) []string {
		var created struct{ Text string }
		out := l.run(0, "token create "+service+" -role deployer -o json -service "+service)
		harness.FailOn(t, json.Unmarshal([]byte(out), &created))
		return []string{"INSTAR_TOKEN=" + created.Text}
	}
	own, other := tokenFor("job"), tokenFor("other")
	l.at, l.env = 3, other
	l.run(4, "apply -yes -upload job.hcl", "other")

	l.env = own
	var pieces atomic.Int32
	first := l.intercept(func(r *http.Request) bool { return r.Method != http.MethodPut || pieces.Add(1) <= 3 })
	l.run(1, "apply -yes job.hcl")
	rest := l.intercept(func(*http.Request) bool { return true })
	l.run(2, "plan -o markdown job.hcl", "# the artifact is uploaded from "+l.dir)
	if total := first.Load() + rest.Load(); first.Load() == 0 || total < size || total > size+64<<10 {
		t.Errorf("%d and then %d bytes were sent of %d", first.Load(), rest.Load(), size)
	}

	leader, err := l.Leader(t.Context())
	harness.FailOn(t, err)
	kill := sync.OnceValue(l.Nodes[leader].Kill)
	l.intercept(func(r *http.Request) bool { return !strings.HasSuffix(r.URL.Path, "/apply") || kill() == nil })
	l.run(0, "apply -yes job.hcl", "uploaded "+l.dir, "/uploaded/job/folder")
	harness.FailOn(t, kill())
	l.env = own
	l.awaitCopies(1, l.Names[(leader+1)%3], l.Names[(leader+2)%3], "n4")

	harness.FailOn(t, os.Rename(filepath.Join(l.dir, "app"), filepath.Join(l.dir, "checkout")))
	l.declare("./checkout", runsScript)
	l.run(0, "plan job.hcl")
}

// A file that the node has is uploaded only with -upload, and its signature goes with it.
func TestUploadOfSignedFile(t *testing.T) {
	soak.Only(t)
	t.Parallel()
	l := newLaptop(t, func(o *node.ClusterOptions) { o.Voters, o.Wrap = 1, nil })
	l.write("run", sleepingScript)
	l.declare("./run", runsScript)
	if strings.Contains(l.run(2, "plan job.hcl"), "upload") {
		t.Error("a file of the node is uploaded")
	}
	key := l.requireSignatures()
	l.run(1, "apply -yes -upload job.hcl", "is not signed")
	signature, err := key.Sign([]byte(sleepingScript))
	harness.FailOn(t, err)
	l.write("run.sig", base64.StdEncoding.EncodeToString(signature))
	l.run(0, "apply -yes -upload job.hcl", "/uploaded/job/run")
	l.write("exported.hcl", l.run(0, "export job"))
	l.run(0, "plan exported.hcl")
	l.awaitOutput("cluster check", "only verified copy of /uploaded/job/run")
}

func (l *laptop) requireSignatures() *dockertest.Key {
	key, err := dockertest.NewKey()
	harness.FailOn(l.T, err)
	l.write("ours.pub", key.Public())
	l.write("policy.hcl", harness.SignedPolicy)
	l.run(0, "policy apply -yes policy.hcl")
	return key
}
