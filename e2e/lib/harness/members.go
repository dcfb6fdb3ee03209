package harness

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/instarhq/instar/e2e/lib/lab"
	"github.com/instarhq/instar/e2e/lib/need"
	"github.com/instarhq/instar/e2e/lib/node"
)

// MembersLimit is the time limit for a test with several members.
const MembersLimit = 10 * time.Minute

// Members is a cluster of three voters. Their proxies have different names: edge1, edge2, edge3.
type Members struct {
	*node.Cluster
	Hosts *lab.Lab   // the hosts; there is room for one more
	Dial  Dialer     // connects from the network of the clients
	DNS   *lab.Names // of the hosts; nil without WithHostNames
}

// NewMembers runs each voter on its own host.
func NewMembers(t *testing.T) (*Members, context.Context) {
	t.Helper()
	return NewMembersOf(t, Built.Bin)
}

// NewMembersOf is like NewMembers, with the binaries in a folder and changed options.
func NewMembersOf(t *testing.T, bin string, change ...func(*node.ClusterOptions)) (*Members, context.Context) {
	t.Helper()
	return NewMembersBy(t, bin, (*lab.Lab).Wrap, change...)
}

// NewMembersBy also chooses how a daemon gets to its host.
func NewMembersBy(
	t *testing.T, bin string, wrap func(*lab.Lab, int, []string) []string, change ...func(*node.ClusterOptions),
) (*Members, context.Context) {
	t.Helper()
	need.Root(t)
	need.Processor(t)
	ctx, cancel := context.WithTimeout(context.Background(), MembersLimit)
	t.Cleanup(cancel)
	hosts, err := lab.New(ctx, 4)
	FailOn(t, err)
	t.Cleanup(func() {
		var errs []error
		for i := 1; i <= 4; i++ {
			errs = append(errs, hosts.Vanish(context.Background(), i))
		}
		if err := errors.Join(append(errs, hosts.Close())...); err != nil {
			t.Error(err)
		}
	})

	var names *lab.Names
	c := startMembers(ctx, t, bin, func(o *node.ClusterOptions) {
		o.Host, o.Port = hosts.Address, 4748
		o.Wrap = func(i int, command []string) []string { return wrap(hosts, i, command) }
		for _, apply := range change {
			apply(o)
		}

		if o.Advertise != nil {
			names, err = hosts.ServeNames(ctx)
			FailOn(t, err)
			t.Cleanup(func() { FailOn(t, names.Close()) })
		}
	})
	t.Cleanup(func() {
		if err := hosts.Heal(context.Background()); err != nil {
			t.Error(err)
		}
	})
	return &Members{Cluster: c, Hosts: hosts, Dial: hosts.Dial, DNS: names}, ctx
}

// WithHostNames lets each member advertise a name that only DNS knows.
func WithHostNames(_ *testing.T, o *node.ClusterOptions) { o.Advertise = lab.HostName }

// Neighbours runs all voters on this machine, with its loopback interface.
func Neighbours(t *testing.T, change ...func(*node.ClusterOptions)) (*Members, context.Context) {
	t.Helper()
	need.Processor(t)
	ctx, cancel := context.WithTimeout(context.Background(), MembersLimit)
	t.Cleanup(cancel)
	return &Members{Cluster: startMembers(ctx, t, Built.Bin, change...), Dial: (&net.Dialer{}).DialContext}, ctx
}

// startMembers runs the cluster until the end of the test.
func startMembers(ctx context.Context, t *testing.T, bin string, change ...func(*node.ClusterOptions)) *node.Cluster {
	t.Helper()
	dir, err := node.TempDir()
	FailOn(t, err)
	options := node.ClusterOptions{
		Bin: bin, Dir: dir, Voters: 3, Member: `node_grace = "60s"`,
		Host: func(int) string { return "127.0.0.1" },
		NodeConfig: func(i int) string {
			return fmt.Sprintf("compute \"process\" \"local\" {}\ntraffic \"proxy\" \"edge%d\" {}\n", i)
		},
	}
	for _, f := range change {
		f(&options)
	}
	c, err := node.StartCluster(ctx, options)
	t.Cleanup(func() {
		end, cancel := context.WithTimeout(context.Background(), MembersLimit)
		defer cancel()
		if err := c.Teardown(end); err != nil {
			t.Error(err)
		}
		node.KeepLogs(t, c.Nodes...)
		if err := os.RemoveAll(dir); err != nil {
			t.Error(err)
		}
	})
	FailOn(t, err)
	return c
}

// Addresses returns the address of the routes on each host.
func (m *Members) Addresses() []string {
	var found []string
	for i := range m.Nodes {
		found = append(found, fmt.Sprint(m.Hosts.Address(i+1), ":8080"))
	}
	return found
}

// Serve declares a service with a route on every proxy, and returns the addresses of the routes.
func Serve(ctx context.Context, t *testing.T, m *Members) []string {
	t.Helper()
	var routes strings.Builder
	addresses := m.Addresses()
	for i, address := range addresses {
		fmt.Fprintf(&routes, "  route \"web%d\" {\n    target = \"edge%d\"\n    listen = %q\n  }\n", i+1, i+1, address)
	}
	file := filepath.Join(t.TempDir(), "hello.hcl")
	text := fmt.Sprintf(`service "hello" {
  count = 3
  artifact { source = %q }
  compute "process" { command = ["./hello", "127.0.0.1:${port.http}"] }
  port "http" {}
  env = { GREETING = "hello" }
  health "http" {
    path        = "/"
    interval    = "500ms"
    timeout     = "5s"
    healthy_for = "500ms"
  }
%s  rollout { bake = "1s" }
}`, Built.Hello+"/hello", routes.String())
	FailOn(t, os.WriteFile(file, []byte(text), 0o600))
	if out, err := m.Nodes[2].CLI(ctx, "apply", "-yes", file); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	return addresses
}
