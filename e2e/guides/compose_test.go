package guides

import (
	"context"
	"fmt"
	"net/http"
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

// composeStack is a project of testdata/compose. NODE in its URLs is the address of the node.
type composeStack struct {
	name   string
	flags  []string
	write  string            // requested once under Compose
	page   string            // requested under load
	pages  map[string]string // the answers under Compose and under instar
	routed map[string]string // the answers of routes that replace Traefik
}

var composeStacks = []composeStack{
	{
		name: "shop", page: "NODE:8080/cgi-bin/page?stock",
		pages: map[string]string{
			"NODE:8080/cgi-bin/page?stock": "v1 42", "NODE:8083/settings": "box 500 777 /dev/modem /release",
		},
	},
	{
		name: "site", page: "NODE:8081/cgi-bin/page?motto",
		pages: map[string]string{
			"NODE:8081/cgi-bin/page?motto": "v1 hello", "NODE:8081/static/logo": "mug", "NODE:8081/static/state": "prepared",
		},
	},
	{
		name: "wiki", flags: []string{"-keep-volumes"},
		write: "NODE:8082/cgi-bin/page?write", page: "NODE:8082/cgi-bin/page?read",
		pages:  map[string]string{"NODE:8082/cgi-bin/page?read": "v1 kept", "NODE:8082/static/notice": "welcome"},
		routed: map[string]string{"NODE/wiki/version": "401 Unauthorized", "ann:hunter5@NODE/wiki/version": "v1"},
	},
}

// TestI8Compose runs each stack with docker-compose, then imports it without an edit, and upgrades it under load.
func TestI8Compose(t *testing.T) {
	soak.Only(t)
	compose := need.Program(t, "docker-compose")
	engine, err := dockertest.Start(context.Background())
	dockertest.Need(t, err)
	t.Cleanup(func() { harness.FailOn(t, engine.Stop()) })
	loadComposeImages(t, engine)
	config := filepath.Join(t.TempDir(), "instard.hcl")
	harness.FailOn(t, os.WriteFile(config, fmt.Appendf(nil, `compute "docker" "local" {
  endpoint = %q
  address  = %q

  allowed_sysctls    = ["net.core.somaxconn"]
  allowed_devices    = ["/dev/zero"]
  allowed_node_files = ["/etc/os-release:ro"]
  allowed_publish    = ["8083/tcp"]
}
traffic "proxy" "local" {}
volumes { allow = ["engine:*"] }
`, engine.Endpoint, engine.Address), 0o600))
	n := &harness.NamesNode{Wrap: harness.BesideEngine(engine)}
	n.Cluster = harness.StartCluster(t, node.Options{Config: config, Wrap: n.Wrap}, func(string) {})
	n.OnNode("ip link add nowhere up type bridge") // nothing may leave the namespace
	n.OnNode("ip route replace default dev nowhere")
	visitor := &http.Client{Timeout: harness.Patience, Transport: &http.Transport{}}
	ask := func(url string) string {
		text, err := harness.Visit(visitor, "http://"+strings.Replace(url, "NODE", engine.Address, 1))
		if err != nil {
			return err.Error()
		}
		return strings.TrimSpace(text)
	}
	for _, s := range composeStacks {
		n.Subtest(s.name, func(c *harness.Cluster) {
			dir, err := filepath.Abs(filepath.Join("testdata", "compose", s.name))
			harness.FailOn(c.T, err)
			run := func(args ...string) {
				command := exec.Command(compose, args...)
				command.Dir, command.Env = dir, []string{"DOCKER_HOST=" + engine.Endpoint, "HOME=" + c.TempDir()}
				out, err := command.CombinedOutput()
				if err != nil {
					c.Fatalf("docker-compose %v: %v\n%s", args, err, out)
				}
			}
			run("up", "-d")
			if s.write != "" {
				waittest.For(c, "the write", func() error { return hasAnswers(ask, map[string]string{s.write: "v1 SELECT 1"}) })
			}
			waittest.For(c, "the answers under Compose", func() error { return hasAnswers(ask, s.pages) })
			run("down")

			out := c.TempDir()
			c.Log(c.Must(append([]string{"import", "compose", dir, "-out", out, "-set-secrets"}, s.flags...)...))
			c.Must("apply", out, "-yes")
			harness.FailOn(c.T, hasAnswers(ask, s.pages))
			harness.FailOn(c.T, hasAnswers(ask, s.routed))
			s.upgrade(c, out, ask)
		})
	}
}

func hasAnswers(ask func(string) string, pages map[string]string) error {
	for url, want := range pages {
		got := ask(url)
		if got != want {
			return fmt.Errorf("%s answers %q, want %q", url, got, want)
		}
	}
	return nil
}

func (s composeStack) upgrade(c *harness.Cluster, declaration string, ask func(string) string) {
	before := s.pages[s.page]
	after := strings.Replace(before, "v1", "v2", 1)
	ctx, cancel := context.WithCancel(c.Context())
	var clients sync.WaitGroup
	var served atomic.Int64
	defer clients.Wait()
	defer cancel()
	for range 2 {
		clients.Go(func() {
			for ; ctx.Err() == nil; served.Add(1) {
				got := ask(s.page)
				if got != before && got != after {
					c.Errorf("I8: %s answers %q", s.page, got)
					cancel()
				}
			}
		})
	}
	c.Must("apply", declaration, "-yes", "-var", "tag=2")
	harness.FailOn(c.T, hasAnswers(ask, map[string]string{s.page: after}))
	c.Logf("%d requests", served.Load())
}
