package environments

import (
	"context"
	"fmt"
	"net"
	"net/http"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/instarhq/instar/core/platform/datadir"
	"github.com/instarhq/instar/e2e/lib/harness"
	"github.com/instarhq/instar/e2e/lib/lab"
	"github.com/instarhq/instar/e2e/lib/node"
	"github.com/instarhq/instar/e2e/soak"
	"github.com/instarhq/instar/plugins/compute/docker/dockertest"
	"github.com/instarhq/instar/sdk/kit/durable"
)

// The hosts of a lab around a node with an engine.
const (
	neighbour      = 1 // in the node's LAN, with a route to the engine's bridge
	inDefault      = 2 // like a container in the default network
	inOtherNetwork = 3 // like a container in another network of the engine
)

const bridgedServices = `service "db" {
  artifact { source = %[1]q }
  compute "process" { command = ["./calls", "127.0.0.1:${port.http}"] }
  port "http" {}
  health "http" {
    interval    = "500ms"
    healthy_for = "200ms"
  }
  rollout { bake = "0s" }
}
service "api" {
  artifact { source = %[1]q }
  compute "process" { command = ["./calls", "127.0.0.1:${port.http}"] }
  port "http" {}
  env = { CALLS = service.db.url }
  health "http" {
    path        = "/health"
    interval    = "500ms"
    healthy_for = "200ms"
  }
  rollout { bake = "0s" }
}
service "web" {
  artifact { source = "instar/calls:1" }
  compute "docker" { command = ["0.0.0.0:${port.http}"] }
  port "http" {}
  env = { CALLS = service.api.url }
  health "http" {
    path        = "/health"
    interval    = "500ms"
    healthy_for = "200ms"
  }
  route "web" { listen = "10.178.1.1:8080" }
  rollout { bake = "0s" }
}`

// TestLinksOnTheBridge runs a node in the network namespace of an engine. The container web calls api, and only the
// process api calls db.
func TestLinksOnTheBridge(t *testing.T) {
	soak.Only(t)
	t.Parallel()
	engine, err := dockertest.Start(context.Background(), "--bip", "10.178.2.1/24")
	dockertest.Need(t, err)
	t.Cleanup(func() { harness.FailOn(t, engine.Stop()) })
	program, err := harness.BuildCalls()
	harness.FailOn(t, err)
	data, err := os.ReadFile(program)
	harness.FailOn(t, err)
	_, err = engine.Import(t.Context(), "instar/calls:1", []dockertest.File{{Path: "calls", Data: data, Mode: 0o755}},
		`ENTRYPOINT ["/calls"]`)
	harness.FailOn(t, err)
	data, err = os.ReadFile(filepath.Join(engine.Dir, "dockerd.pid"))
	harness.FailOn(t, err)
	pid := strings.TrimSpace(string(data))
	onNode := func(command []string) []string {
		return slices.Concat([]string{"nsenter", "--net", "--target", pid}, command)
	}
	config := filepath.Join(t.TempDir(), "instard.hcl")
	harness.FailOn(t, os.WriteFile(config, fmt.Appendf(nil, `node { name = "n1" }
compute "docker" "local" {
  endpoint     = %q
  node_address = "10.178.2.1"
}
compute "process" "local" {}
traffic "proxy" "local" {}
`, engine.Endpoint), 0o600))
	c := harness.StartCluster(t, node.Options{Config: config, Wrap: onNode}, func(string) {})
	hosts, err := lab.New(t.Context(), 3)
	harness.FailOn(t, err)
	t.Cleanup(func() { harness.FailOn(t, hosts.Close()) })
	ip := func(host int, format string, args ...any) { // host 0 is the node
		command := strings.Fields("ip " + fmt.Sprintf(format, args...))
		if host == 0 {
			command = onNode(command)
		} else {
			command = hosts.Wrap(host, command)
		}
		harness.Execute(t, command[0], command[1:]...)
	}
	plug := func(host int, address, gateway string) {
		ip(host, "link add eth1 up type veth peer name lab%d netns %s", host, pid)
		ip(0, "link set lab%d up", host)
		ip(host, "addr add %s/24 dev eth1", address)
		ip(host, "route add default via %s", gateway)
	}
	plug(neighbour, "10.178.1.2", "10.178.1.1")
	ip(0, "addr add 10.178.1.1/24 dev lab%d", neighbour)

	file := filepath.Join(c.Dir, "bridged.hcl")
	harness.FailOn(t, os.WriteFile(file, fmt.Appendf(nil, bridgedServices, program), 0o600))
	c.Must("apply", "-yes", file)
	gateway, link := bridgedLinks(c)
	container := gateway.As4()
	container[3] = 200
	plug(inDefault, netip.AddrFrom4(container).String(), gateway.String())
	ip(0, "link set lab%d master docker0", inDefault)
	ip(0, "link add br-other up type bridge")
	ip(0, "addr add 10.178.3.1/24 dev br-other")
	plug(inOtherNetwork, "10.178.3.2", "10.178.3.1")
	ip(0, "link set lab%d master br-other", inOtherNetwork)

	reaches := func(host int, address string) bool {
		dial := func(ctx context.Context, network, to string) (net.Conn, error) {
			return hosts.DialFrom(ctx, host, network, to)
		}
		_, err := harness.Visit(&http.Client{
			Timeout: harness.Patience, Transport: &http.Transport{DialContext: dial, DisableKeepAlives: true},
		}, "http://"+address)
		return err == nil
	}
	for _, when := range []string{"with instard", "after its restart"} {
		c.Await("web calls api, which calls db", func() bool { return reaches(neighbour, "10.178.1.1:8080") })
		for host, name := range map[int]string{
			neighbour: "a neighbour", inDefault: "a container", inOtherNetwork: "a container of another network",
		} {
			if got := reaches(host, link("api")); got != (host != neighbour) {
				t.Errorf("%s, %s reaches api: %t", when, name, got)
			}
			if reaches(host, link("db")) {
				t.Errorf("%s, %s reaches db, which no container calls", when, name)
			}
		}
		harness.FailOn(t, c.Node.Restart(t.Context()))
	}
}

// bridgedLinks returns the node's address on the bridge, and a function that returns the address of a service's link
// there.
func bridgedLinks(c *harness.Cluster) (gateway netip.Addr, link func(service string) string) {
	c.Helper()
	var ports map[string]uint16
	c.Await("both links on the bridge", func() bool {
		var saved map[string]struct {
			Host  netip.Addr
			Ports map[string]uint16
		}
		harness.FailOn(c.T, durable.ReadJSON(filepath.Join(c.Node.DataDir(), datadir.Links), &saved))
		for _, at := range saved {
			if !at.Host.IsLoopback() {
				gateway, ports = at.Host, at.Ports
			}
		}
		return len(ports) == 2
	})
	return gateway, func(service string) string { return netip.AddrPortFrom(gateway, ports["service."+service]).String() }
}
