package postgres

import (
	"context"
	"fmt"
	"net/netip"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/instarhq/instar/core/node/links"
	"github.com/instarhq/instar/e2e/lib/images"
	"github.com/instarhq/instar/e2e/lib/machine"
	"github.com/instarhq/instar/e2e/lib/patroni"
	"github.com/instarhq/instar/e2e/soak"
	"github.com/instarhq/instar/sdk/kit/waittest"
)

// directSet has Redis with a direct port as a process, as a container, and on every node, and two callers on each node.
// Its second release puts the containers into a project.
const directSet = `
variable "release" { default = "1" }
locals {
  image = "` + images.Registry + `/redis:1"
  redis = ["/usr/bin/redis-server", "--protected-mode", "no", "--save", "", "--port"]
  names = { plain = "plain", boxed = "boxed", own = "own", near = "near" }
}
service "plain" {
  compute "process" { command = concat(local.redis, ["6400"]) }
  volume "data" { path = "data" }
  port "redis" {
    number    = 6400
    called_at = 6379
    direct    = true
  }
  CHECKED
}
service "boxed" {
  project   = var.release == "1" ? null : "shop"
  instances = "single"
  artifact { source = local.image }
  compute "docker" { command = concat(local.redis, ["6379"]) }
  port "redis" {
    number = 6379
    direct = true
  }
  CHECKED
}
service "own" {
  instances = "every_node"
  env       = { RELEASE = var.release }
  compute "process" { command = concat(local.redis, [port.redis, "--bind", instance.node_address]) }
  port "redis" {
    called_at = 6379
    direct    = true
  }
  route "own" {
    listen   = ":7001"
    protocol = "tcp"
    prefer   = "node"
  }
  CHECKED
}
service "near" {
  instances = "every_node"
  compute "process" { command = concat(local.redis, [port.redis, "--bind", "127.0.0.1"]) }
  port "redis" {
    called_at = 6379
    prefer    = "node"
  }
  route "near" {
    listen   = ":7000"
    protocol = "tcp"
    prefer   = "node"
  }
  CHECKED
}
service "caller" {
  instances = "every_node"
  names     = local.names
  compute "process" { command = ["sleep", "86400"] }
  rollout { bake = "0s" }
}
service "boxed-caller" {
  project   = var.release == "1" ? null : "shop"
  instances = "every_node"
  names     = local.names
  grace     = "1s"
  artifact { source = local.image }
  compute "docker" { command = ["sleep", "86400"] }
  rollout { bake = "0s" }
}
`

const checkedQuickly = `health "tcp" { healthy_for = "1s" }
  rollout { bake = "0s" }`

// Redis tells who has called it, and ss tells which program has the connection.
func TestDirectPorts(t *testing.T) {
	soak.Only(t)
	s := openSite(t, patroni.Options{Docker: true, Config: `compute "process" "local" {}`})
	files, err := images.InstalledFiles([]string{"/usr/bin/redis-server", "/usr/bin/redis-cli"})
	s.must(err)
	nodes := s.Machines[:patroni.Size]
	for _, m := range nodes {
		s.must(images.Load(t.Context(), m.Engine, "redis:1", files))
	}

	defer s.knockAsOutsider()()
	s.must(s.Write("direct.hcl", strings.ReplaceAll(directSet, "CHECKED", checkedQuickly)))
	out := s.shell("instar apply direct.hcl -yes")
	if !strings.Contains(out, "does not encrypt") || strings.Count(out, "its clients' own addresses") != 1 {
		t.Error("the plan does not say what a direct port gives up")
	}
	s.wantDirectCalls(nodes)

	s.step("prefer", (*site).wantOwnNodePreferred)
	s.step("route", (*site).wantDirectRoute)
	s.step("a node is no router", (*site).wantNoDetour)
	s.step("firewall", (*site).followFirewallHint)
	s.step("flush", func(s *site) {
		const warning = "another program has changed the table"
		if strings.Contains(s.Logs(), warning) {
			s.Error("a node has written its table again without a cause")
		}
		s.on(s.idleMachine(), "nft list tables | grep 'ip instar-' | sed 's/^/delete /' | nft -f -")
		s.wantDirectCalls(nodes)
	})
	s.step("release and move", func(s *site) {
		from, to := s.machineOf("plain"), s.idleMachine()
		s.shell("instar apply direct.hcl -yes -var release=2; instar volume move plain -yes -to " + to.Name)
		s.wantDirectRoute()
		s.wantDirectCalls(nodes)
		waittest.For(s, "the guard ends with its port", func() error {
			return lacksText(s.on(from, "nft list ruleset"), "dport 6400 goto")
		})
	})
	s.step("without instard and proxies", func(s *site) {
		for _, m := range nodes {
			s.must(s.Cluster.Node(m.Name).Kill())
		}
		for _, m := range nodes {
			s.on(m, `kill -9 $(ss -Hltnp | grep instar-traffic | grep -oP 'pid=\K\d+' | sort -u)`)
		}
		s.wantDirectCalls(nodes)
	})
}

func lacksText(text, part string) error {
	if strings.Contains(text, part) {
		return fmt.Errorf("%q is in:\n%s", part, text)
	}
	return nil
}

// on runs a script on a machine.
func (s *site) on(m *machine.Machine, script string) string {
	s.Helper()
	out, err := machine.Execute(s.Context(), m.Wrap("bash", "-ec", script)...)
	s.must(err)
	return strings.TrimSpace(out)
}

// idleMachine returns a node that does not run the service plain.
func (s *site) idleMachine() *machine.Machine {
	return s.Machines[s.machineOf("plain").Host%patroni.Size]
}

// callers returns the beginnings of commands that run in the process and in the container that call from a machine.
func (s *site) callers(m *machine.Machine) (process, container string) {
	s.Helper()
	pids, err := s.Lab.ProcessesOf(s.Context(), m.Host, "sleep")
	if len(pids) == 0 {
		s.Fatalf("%s has no caller: %v", m.Name, err)
	}
	docker := "docker -H " + m.Engine.Endpoint
	id := s.on(m, docker+" ps -q --latest --filter label=instar.service=boxed-caller")
	return fmt.Sprintf("nsenter -m -t %d ", pids[0]), docker + " exec " + id + " "
}

// wantDirectCalls wants that each Redis sees the node of each caller.
func (s *site) wantDirectCalls(from []*machine.Machine) {
	s.Helper()
	for _, m := range from {
		process, container := s.callers(m)
		node := regexp.QuoteMeta(s.Lab.Address(m.Host))
		for name, want := range map[string]string{"plain": "", "boxed": "", "own": " laddr=" + node + ":"} {
			for _, caller := range []string{process, container} {
				call := "timeout 10 " + caller + "/usr/bin/redis-cli -h " + name + " client info"
				waittest.For(s, call+" on "+m.Name, func() error {
					out, err := machine.Execute(s.Context(), m.Wrap("sh", "-c", call)...)
					if err == nil && !regexp.MustCompile(" addr="+node+`:\d+`+want).MatchString(out) {
						return fmt.Errorf("it sees %s", out)
					}
					return err
				})
			}
		}
	}
}

func (s *site) wantOwnNodePreferred() {
	const pid = " info server | grep -oP 'process_id:\\K\\d+'"
	for _, m := range s.Machines[:patroni.Size] {
		process, _ := s.callers(m)
		own := s.on(m, `ss -Hltnp src 127.0.0.1 | grep -oP '"redis-server",pid=\K\d+'`)
		ask := "for i in 1 2 3 4; do redis-cli -p 7000" + pid + "; " + process + "redis-cli -h near" + pid + "; done"
		if got := slices.Compact(strings.Fields(s.on(m, ask))); !slices.Equal(got, []string{own}) {
			s.Errorf("the processes %v answer on %s, want only %s", got, m.Name, own)
		}

		if m.Host == patroni.Size { // the others take over without a failed call
			s.on(m, fmt.Sprintf("kill -9 %s; while ss -Hltnp | grep -q pid=%[1]s,; do :; done; %s", own, ask))
		}
	}
}

// wantDirectRoute wants that Redis has the very connection of an outside client, and that a firewall can keep it out.
func (s *site) wantDirectRoute() {
	for _, m := range s.Machines[:patroni.Size] {
		ip := s.Lab.Address(m.Host)
		ask := s.Lab.WrapClient([]string{"redis-cli", "-h", ip, "-p", "7001", "client", "info"})
		out, err := machine.Execute(s.Context(), ask...)
		if !strings.Contains(out, " laddr="+ip+":7001 ") || strings.Contains(out, " addr="+ip+":") {
			s.Errorf("Redis on %s sees %s %v", m.Name, out, err)
		}

		s.on(m, `nft 'add table inet shut; add chain inet shut in { type filter hook input priority 0; }
			add rule inet shut in tcp dport 7001 reject'`)
		s.wantClosed(s.Context(), ip+":7001")
		s.on(m, "nft delete table inet shut")
	}
}

var directListener = regexp.MustCompile(`:(6400|31\d\d\d) .*"(?:redis-server|docker-proxy)"`)

// knockAsOutsider connects to the direct ports from the network of the clients, until its result is called. It tries
// the fixed one all the time, and the others from the moment at which a program listens.
func (s *site) knockAsOutsider() (stop func()) {
	ctx, cancel := context.WithTimeout(s.Context(), 20*time.Minute)
	var group sync.WaitGroup
	for _, m := range s.Machines[:patroni.Size] {
		group.Go(func() {
			ports := map[string]bool{"6400": true}
			for tick := time.Tick(200 * time.Millisecond); ctx.Err() == nil; <-tick {
				sockets, _ := machine.Execute(ctx, m.Wrap("ss", "-Hltnp")...) // the count below notices a failure
				for _, match := range directListener.FindAllStringSubmatch(sockets, -1) {
					ports[match[1]] = true
				}
				for port := range ports {
					s.wantClosed(ctx, s.Lab.Address(m.Host)+":"+port)
				}
			}
			if len(ports) < 2 {
				s.Errorf("%s had no direct port from %d on", m.Name, links.FirstDirectPort)
			}
		})
	}
	return func() {
		cancel()
		group.Wait()
	}
}

func (s *site) wantClosed(ctx context.Context, address string) {
	ctx, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	conn, err := s.Lab.Dial(ctx, "tcp", address)
	if err != nil {
		return
	}
	defer func() { _ = conn.Close() }() // nothing is written that matters

	// A link accepts the connection before it refuses the client.
	_ = conn.SetDeadline(time.Now().Add(5 * time.Second))
	fmt.Fprint(conn, "PING\r\n")
	if n, _ := conn.Read(make([]byte, 16)); n > 0 {
		s.Errorf("a machine outside the cluster gets an answer from %s", address)
	}
}

// wantNoDetour gives the clients routes through a node, to the addresses of names and to that of the container.
func (s *site) wantNoDetour() {
	for _, m := range s.Machines[:patroni.Size] {
		process, container := s.callers(m)
		docker := "docker -H " + m.Engine.Endpoint
		addresses := s.on(m, "{ "+process+"cat /etc/hosts; "+container+"cat /etc/hosts; } | grep -E 'plain|boxed|own'; "+
			docker+" ps -q | xargs "+docker+" inspect -f '{{.NetworkSettings.IPAddress}}'")

		var group sync.WaitGroup
		for field := range strings.FieldsSeq(addresses) {
			if ip, err := netip.ParseAddr(field); err == nil {
				route := []string{"ip", "route", "replace", field, "via", s.Lab.Address(m.Host)}
				_, err := machine.Execute(s.Context(), s.Lab.WrapClient(route)...)
				s.must(err)
				group.Go(func() { s.wantClosed(s.Context(), netip.AddrPortFrom(ip, 6379).String()) })
			}
		}
		group.Wait()
	}
}

// followFirewallHint blocks a direct port, and types the command that the status names.
func (s *site) followFirewallHint() {
	m := s.machineOf("plain")
	s.on(m, `nft 'add table inet own; add chain inet own in { type filter hook input priority 0; }
		add rule inet own in iifname != { lo, docker0 } tcp dport 6400 drop'`)

	var hint []string
	waittest.For(s, "the status names the firewall", func() error {
		out, _ := s.Shell(s.Context(), "instar status -o json") // it may exit with an error for a problem
		hint = regexp.MustCompile(`direct ports; run there: ([^"]*accept)`).FindStringSubmatch(out)
		if hint == nil {
			return fmt.Errorf("it is %s", out)
		}
		return nil
	})
	s.on(m, strings.ReplaceAll(hint[1], `\u0026`, "&"))
	s.wantDirectCalls([]*machine.Machine{s.idleMachine()})
}
