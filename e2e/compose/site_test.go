package compose

import (
	"context"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/instarhq/instar/e2e/lib/harness"
	"github.com/instarhq/instar/e2e/lib/need"
	"github.com/instarhq/instar/e2e/lib/node"
	"github.com/instarhq/instar/plugins/compute/docker/dockertest"
	"github.com/instarhq/instar/sdk/kit/waittest"
)

// site is a cluster whose nodes each have an engine and its network namespace, with the folder of the project shop.
type site struct {
	*testing.T
	*harness.Members
	engines []*dockertest.Engine
	dir     string
	at      int      // the machine on which commands run
	env     []string // of the client, beside that of the node
}

type siteOptions struct {
	target string // further attributes of the driver
	// setUp is a script for the mount namespace of machine $N, with the folder in $0; empty: it has none of its own.
	setUp string
}

func newSite(t *testing.T, machines int) *site {
	need.Program(t, "docker-compose")
	return newSiteWith(t, machines, siteOptions{})
}

func newSiteWith(t *testing.T, machines int, options siteOptions) *site {
	s := &site{T: t, dir: filepath.Join(t.TempDir(), "shop")}
	harness.FailOn(t, os.Mkdir(s.dir, 0o755))
	onDisk := func(i int) []string {
		if options.setUp == "" {
			return nil
		}
		return []string{
			"unshare", "--mount", "--propagation=slave", "sh", "-ec",
			fmt.Sprintf("N=%d\n%s\nexec \"$@\"", i, options.setUp), s.dir,
		}
	}

	for i := range machines {
		engine, err := dockertest.StartThrough(context.Background(), onDisk(i+1))
		dockertest.Need(t, err)
		t.Cleanup(func() { harness.FailOn(t, engine.Stop()) })
		s.engines = append(s.engines, engine)
	}
	s.connect()

	s.Members, _ = harness.Neighbours(t, func(o *node.ClusterOptions) {
		o.Voters, o.Port, o.Member = machines, 4748, `node_grace = "30s"`
		o.Host = func(i int) string { return s.engines[i-1].Address }
		o.Wrap = func(i int, command []string) []string {
			return harness.BesideEngine(s.engines[i-1])(append(onDisk(i), command...))
		}
		o.NodeConfig = func(i int) string {
			return fmt.Sprintf(`compute "docker" "local" {
endpoint = %q
%s
}
traffic "proxy" "local" {}
volumes { allow = ["engine:*", %q] }
`, s.engines[i-1].Endpoint, options.target, s.dir)
		}
	})
	return s
}

// connect gives each pair of machines a cable, and none a way out.
func (s *site) connect() {
	ip := func(i int, format string, args ...any) {
		s.shell("ip -n " + filepath.Base(s.engines[i].Namespace()) + " " + fmt.Sprintf(format, args...))
	}
	for i, own := range s.engines {
		ip(i, "link add nowhere up type bridge")
		ip(i, "route replace default dev nowhere")
		for j, other := range s.engines {
			if i < j {
				ip(i, "link add to%d type veth peer name to%d netns %s", j, i, filepath.Base(other.Namespace()))
			}
			if i != j {
				ip(i, "link set to%d up", j)
				ip(i, "route add %s dev to%d src %s", other.Address, j, own.Address)
			}
		}
	}
}

// shell runs a script in the project's folder, with the engine of the current machine.
func (s *site) shell(script string) string {
	s.Helper()
	return harness.ScriptIn(s.T, s.dir, "export DOCKER_CONTEXT= DOCKER_HOST="+s.engines[s.at].Endpoint+"\n"+script)
}

func (s *site) write(file, text string) {
	s.Helper()
	harness.FailOn(s.T, os.WriteFile(filepath.Join(s.dir, file), []byte(text), 0o644))
}

func (s *site) try(line string) (code int, output string) {
	ctx, cancel := context.WithTimeout(s.Context(), harness.Patience)
	defer cancel()
	n := s.Nodes[s.at]
	command := exec.CommandContext(ctx, n.Binary("instar"), strings.Fields(line)...)
	command.Dir, command.Env = s.dir, append(n.Environment(), s.env...)
	out, _ := command.CombinedOutput() // the code tells
	return command.ProcessState.ExitCode(), string(out)
}

// instar runs the client, which must end with a code, print some texts, and print no password.
func (s *site) instar(code int, line string, texts ...string) string {
	s.Helper()
	got, out := s.try(line)
	s.Logf("%s instar %s\n%s", time.Now().Format(time.TimeOnly), line, out)
	if got != code {
		s.Fatalf("exit code %d, want %d", got, code)
	}

	for _, text := range texts {
		if !strings.Contains(out, text) {
			s.Errorf("the output lacks %q", text)
		}
	}
	if strings.Contains(out, "hunter") {
		s.Error("the output has a password")
	}
	return out
}

func (s *site) awaitOutput(line, text string) {
	s.Helper()
	waittest.For(s, "instar "+line+" says "+text, func() error {
		if _, out := s.try(line); !strings.Contains(out, text) {
			return fmt.Errorf("it says %s", out)
		}
		return nil
	})
}

// awaitPage waits for an answer at port 8080 of the current machine.
func (s *site) awaitPage(path, want string) {
	s.Helper()
	visitor := &http.Client{Timeout: 20 * time.Second, Transport: &http.Transport{DisableKeepAlives: true}}
	waittest.For(s, path+" answers "+want, func() error {
		got, err := harness.Visit(visitor, "http://"+s.engines[s.at].Address+":8080"+path)
		if err == nil && strings.Join(strings.Fields(got), " ") != want {
			return fmt.Errorf("it answers %q", got)
		}
		return err
	})
}

// quickly returns a block of an overlay whose rollouts do not bake.
func quickly(service, more string) string {
	return fmt.Sprintf("service %q {\ngrace = \"2s\"\nrollout { bake = \"0s\" }\n%s\n}\n", service, more)
}
