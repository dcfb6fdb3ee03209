package routes

import (
	"context"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/instarhq/instar/core/node/hostcheck"
	"github.com/instarhq/instar/e2e/lib/harness"
	"github.com/instarhq/instar/e2e/lib/lab"
	"github.com/instarhq/instar/e2e/lib/need"
	"github.com/instarhq/instar/e2e/lib/node"
	"github.com/instarhq/instar/e2e/soak"
	"github.com/instarhq/instar/plugins/compute/docker/dockertest"
)

// walledHost is a network namespace of a test, with a configuration of ufw of its own.
type walledHost struct {
	*testing.T
	enter func(command []string) []string
	dir   string
}

func newWalledHost(t *testing.T, enter func([]string) []string) walledHost {
	t.Helper()
	need.Program(t, "ufw")
	h := walledHost{t, enter, t.TempDir()}
	harness.Execute(t, "cp", "-a", "/etc/ufw", h.dir)
	return h
}

func (h walledHost) shell(script string) {
	h.Helper()
	command := h.enter([]string{
		"unshare", "--mount", "sh", "-ec", `PATH=$PATH:/usr/sbin; mount --bind "$0/ufw" /etc/ufw; ` + script, h.dir,
	})
	harness.Execute(h.T, command[0], command[1:]...)
}

// findings returns what a check of instard does not find in order.
func (h walledHost) findings(config, check string) []hostcheck.Finding {
	h.Helper()
	command := h.enter([]string{filepath.Join(harness.Built.Bin, "instard"), "check", "-config", config, "-o", "json"})
	out, _ := exec.Command(command[0], command[1:]...).Output() // it fails for problems
	var report struct{ Findings []hostcheck.Finding }
	harness.FailOn(h.T, json.Unmarshal(out, &report))
	return slices.DeleteFunc(report.Findings, func(f hostcheck.Finding) bool {
		return f.Check != check || f.Status == hostcheck.OK
	})
}

// TestCheckAgreesWithTheFirewall compares the findings with real connections, before and after their commands.
func TestCheckAgreesWithTheFirewall(t *testing.T) {
	soak.Only(t)
	t.Parallel()
	need.Root(t)
	const nft = "nft 'add table inet t; add chain inet t in { type filter hook input priority 0; policy %s; }; add " +
		"chain inet t more; %s'"
	for name, test := range map[string]struct {
		rules   string
		blocked int // of the two ports
	}{
		"ufw":            {"ufw --force enable", 2},
		"ufw denies one": {"ufw --force enable; ufw deny 4749/tcp; ufw allow from 10.177.0.0/24", 1},
		"iptables": {
			"iptables -A INPUT -p tcp -m multiport --dports 22,4740:4748 -j ACCEPT; iptables -A INPUT ! -i lo -j REJECT", 1,
		},
		"nftables": {
			fmt.Sprintf(nft, "drop",
				"add rule inet t in ct state vmap { established : accept, invalid : drop }; add rule inet t in iif lo accept"), 2,
		},
		"nftables with sets": {
			fmt.Sprintf(nft, "drop",
				"add set inet t s { type ipv4_addr; elements = { 10.177.0.2 }; }; add rule inet t in ip saddr @s "+
					"goto more; add rule inet t more tcp dport { 22, 4700-4748 } accept"), 1,
		},
		"dormant table": {fmt.Sprintf(nft, "drop", "") + "; nft 'add table inet t { flags dormant; }'", 0},
		"prerouting": {
			"nft 'add table inet t { chain early { type filter hook prerouting priority raw; tcp dport 4749 drop; }; }'", 1,
		},
		"raw table": {"iptables -t raw -A PREROUTING -p tcp --dport 4748:4749 -j DROP", 2},
		"nftables for udp": {
			fmt.Sprintf(nft, "accept",
				"add rule inet t in udp dport 4748 drop; add rule inet t in ip saddr != 10.177.0.0/24 drop"), 0,
		},
	} {
		t.Run(name, func(t *testing.T) {
			hosts, err := lab.New(t.Context(), 2)
			harness.FailOn(t, err)
			t.Cleanup(func() { harness.FailOn(t, hosts.Close()) })
			h := newWalledHost(t, func(command []string) []string { return hosts.Wrap(1, command) })
			config := filepath.Join(h.dir, "instard.hcl")
			text := "data_dir = %q\nnode { name = \"n1\" }\ncluster {\nlisten = \"%s:4748\"\npeers = [\"%s:4748\"]\n}\n"
			harness.FailOn(t, os.WriteFile(config,
				fmt.Appendf(nil, text, filepath.Join(h.dir, "data"), hosts.Address(1), hosts.Address(2)), 0o600))
			addresses := []string{hosts.Address(1) + ":4748", hosts.Address(1) + ":4749"}
			for _, address := range addresses {
				listener, err := hosts.Listen(t.Context(), 1, "tcp", address)
				harness.FailOn(t, err)
				t.Cleanup(func() { _ = listener.Close() })
			}
			h.shell(test.rules)
			found := h.findings(config, "firewall")
			if len(found) != test.blocked {
				t.Fatalf("want %d findings: %+v", test.blocked, found)
			}
			connect := func(address string, limit time.Duration) error {
				ctx, cancel := context.WithTimeout(t.Context(), limit)
				defer cancel()
				conn, err := hosts.DialFrom(ctx, 2, "tcp", address)
				if err != nil {
					return err
				}
				return conn.Close()
			}
			for i, f := range found {
				if address := addresses[2-len(found)+i]; f.Status != hostcheck.Problem ||
					!strings.Contains(f.Message, address) || connect(address, 100*time.Millisecond) == nil {
					t.Errorf("for %s: %+v", address, f)
				}
				h.shell(f.Command)
			}
			for _, address := range addresses {
				harness.FailOn(t, connect(address, harness.Patience))
			}
			if found := h.findings(config, "firewall"); len(found) > 0 {
				t.Errorf("after the commands: %+v", found)
			}
		})
	}
}

// TestBlockedCallsAreExplained: with ufw's defaults a container cannot call a service. The rollout, the status and the
// check name the same rule, and it works.
func TestBlockedCallsAreExplained(t *testing.T) {
	soak.Only(t)
	t.Parallel()
	engine, err := dockertest.Start(context.Background(), "--bip", "10.178.2.1/24")
	dockertest.Need(t, err)
	t.Cleanup(func() { harness.FailOn(t, engine.Stop()) })
	busybox, err := os.ReadFile(need.Program(t, "busybox"))
	harness.FailOn(t, err)
	files := []dockertest.File{
		{Path: "busybox", Data: busybox, Mode: 0o755}, {Path: "index.html", Data: []byte("up"), Mode: 0o644},
	}
	_, err = engine.Import(t.Context(), "instar/box:1", files, `ENTRYPOINT ["/busybox", "sh", "-c"]`)
	harness.FailOn(t, err)
	pid, err := os.ReadFile(filepath.Join(engine.Dir, "dockerd.pid"))
	harness.FailOn(t, err)
	h := newWalledHost(t, func(command []string) []string {
		return slices.Concat([]string{"nsenter", "--net", "--target", strings.TrimSpace(string(pid))}, command)
	})
	h.shell("ufw --force enable")
	config, file := filepath.Join(h.dir, "instard.hcl"), filepath.Join(h.dir, "services.hcl")
	text := "data_dir = %q\nnode { name = \"n1\" }\napi { listen = \"127.0.0.1:4747\" }\n" +
		"compute \"docker\" \"local\" { endpoint = %q }\n"
	harness.FailOn(t, os.WriteFile(config, fmt.Appendf(nil, text, filepath.Join(h.dir, "data"), engine.Endpoint), 0o600))
	const rule = "ufw prepend allow in on docker0 from 10.178.2.0/24 to any port 20000:31999 proto tcp"
	blocked := h.findings(config, "firewall")
	if len(blocked) != 2 || blocked[0].Command != rule {
		t.Fatalf("before the first start: %+v", blocked)
	}
	h.shell(blocked[1].Command) // for projects
	if found := h.findings(config, "docker"); len(found) != 1 ||
		!strings.Contains(found[0].Message, "live-restore is off") {
		t.Errorf("about the engine: %+v", found)
	}
	c := harness.StartCluster(t, node.Options{Config: config, Wrap: h.enter}, func(string) {})
	//nolint:lll // the lines are data
	harness.FailOn(t, os.WriteFile(file, []byte(`service "api" {
  artifact { source = "instar/box:1" }
  compute "docker" { command = ["exec /busybox httpd -f -p ${port.http}"] }
  grace = "1s"
  port "http" {}
  health "http" {
    path        = "/"
    healthy_for = "200ms"
  }
  rollout { bake = "0s" }
}
service "web" {
  depends_on = ["api"]
  artifact { source = "instar/box:1" }
  compute "docker" { command = ["/busybox timeout 1 /busybox wget -O - $API && exec /busybox httpd -f -p ${port.http}"] }
  grace = "1s"
  port "http" {}
  env = { API = service.api.url }
  health "http" {
    path        = "/"
    healthy_for = "200ms"
  }
  rollout {
    bake              = "0s"
    progress_deadline = "12s"
  }
}`), 0o600))
	c.MustContain(c.MustFail("apply", "-yes", file), rule)
	c.Await("the rule in the status", func() bool {
		_, out := c.Instar("status")
		return strings.Contains(out, `"local" on n1: ufw on node n1 blocks`)
	})
	h.shell(rule)
	c.Must("apply", "-yes", file)
	if found := h.findings(config, "firewall"); len(found) > 0 {
		t.Errorf("with the rule: %+v", found)
	}
}
