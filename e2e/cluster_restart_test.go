package e2e

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/instarhq/instar/core/api/client"
	"github.com/instarhq/instar/e2e/lab"
	"github.com/instarhq/instar/e2e/need"
	"github.com/instarhq/instar/e2e/node"
	"github.com/instarhq/instar/e2e/soak"
)

// membersLimit is the time limit for everything that these tests wait for.
const membersLimit = 10 * time.Minute

// members is a cluster of three voters. Their proxies have different names: edge1, edge2, edge3.
type members struct {
	*node.Cluster
	hosts *lab.Lab // the hosts; there is room for one more
	dial  dialer   // connects from the network of the clients
}

// newMembers runs each voter on its own host.
func newMembers(t *testing.T) (*members, context.Context) {
	t.Helper()
	return newMembersOf(t, built.bin)
}

// newMembersOf is like newMembers, with the binaries in a folder and changed options.
func newMembersOf(t *testing.T, bin string, change ...func(*node.ClusterOptions)) (*members, context.Context) {
	t.Helper()
	return newMembersBy(t, bin, (*lab.Lab).Wrap, change...)
}

// newMembersBy also chooses how a daemon gets to its host.
func newMembersBy(
	t *testing.T, bin string, wrap func(*lab.Lab, int, []string) []string, change ...func(*node.ClusterOptions),
) (*members, context.Context) {
	t.Helper()
	need.Root(t)
	need.Processor(t)
	ctx, cancel := context.WithTimeout(context.Background(), membersLimit)
	t.Cleanup(cancel)
	hosts, err := lab.New(ctx, 4)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		var errs []error
		for i := 1; i <= 4; i++ {
			errs = append(errs, hosts.Vanish(context.Background(), i))
		}
		if err := errors.Join(append(errs, hosts.Close())...); err != nil {
			t.Error(err)
		}
	})
	c := startMembers(ctx, t, bin, append([]func(*node.ClusterOptions){func(o *node.ClusterOptions) {
		o.Host, o.Port = hosts.Address, 4748
		o.Wrap = func(i int, command []string) []string { return wrap(hosts, i, command) }
	}}, change...)...)
	t.Cleanup(func() {
		if err := hosts.Heal(context.Background()); err != nil {
			t.Error(err)
		}
	})
	return &members{Cluster: c, hosts: hosts, dial: hosts.Dial}, ctx
}

// neighbours runs all voters on this machine, with its loopback interface.
func neighbours(t *testing.T, change ...func(*node.ClusterOptions)) (*members, context.Context) {
	t.Helper()
	need.Processor(t)
	ctx, cancel := context.WithTimeout(context.Background(), membersLimit)
	t.Cleanup(cancel)
	return &members{Cluster: startMembers(ctx, t, built.bin, change...), dial: (&net.Dialer{}).DialContext}, ctx
}

// startMembers runs the cluster until the end of the test.
func startMembers(ctx context.Context, t *testing.T, bin string, change ...func(*node.ClusterOptions)) *node.Cluster {
	t.Helper()
	dir, err := node.TempDir()
	if err != nil {
		t.Fatal(err)
	}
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
		end, cancel := context.WithTimeout(context.Background(), membersLimit)
		defer cancel()
		if err := c.Teardown(end); err != nil {
			t.Error(err)
		}
		node.KeepLogs(t, c.Nodes...)
		if err := os.RemoveAll(dir); err != nil {
			t.Error(err)
		}
	})
	if err != nil {
		t.Fatal(err)
	}
	return c
}

// addresses returns the address of the routes on each host.
func (m *members) addresses() []string {
	var found []string
	for i := range m.Nodes {
		found = append(found, fmt.Sprint(m.hosts.Address(i+1), ":8080"))
	}
	return found
}

// serve declares a service with a route on every proxy, and returns the addresses of the routes.
func serve(ctx context.Context, t *testing.T, m *members) []string {
	t.Helper()
	var routes strings.Builder
	addresses := m.addresses()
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
}`, built.hello+"/hello", routes.String())
	if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	if out, err := m.Nodes[2].CLI(ctx, "apply", "-yes", file); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	return addresses
}

// dialer has the signature of net.Dialer.DialContext.
type dialer = func(ctx context.Context, network, address string) (net.Conn, error)

// customers send requests to the routes until they are stopped.
type customers struct {
	dial   dialer
	stop   chan struct{}
	group  sync.WaitGroup
	mu     sync.Mutex
	asked  map[string]int
	failed []string
}

func startCustomers(dial dialer, addresses []string) *customers {
	k := &customers{dial: dial, stop: make(chan struct{}), asked: map[string]int{}}
	for _, address := range addresses {
		for _, keep := range []bool{true, false} {
			k.group.Go(func() { k.shop(address, keep) })
		}
	}
	return k
}

func (k *customers) shop(address string, keep bool) {
	c := &http.Client{Timeout: time.Minute, Transport: &http.Transport{DisableKeepAlives: !keep, DialContext: k.dial}}
	defer c.CloseIdleConnections()
	tick := time.NewTicker(50 * time.Millisecond)
	defer tick.Stop()
	for {
		select {
		case <-k.stop:
			return
		case <-tick.C:
		}
		problem := ""
		if resp, err := c.Get("http://" + address); err != nil {
			problem = err.Error()
		} else {
			body, err := io.ReadAll(resp.Body)
			_ = resp.Body.Close()
			if err != nil || resp.StatusCode != http.StatusOK || !strings.HasPrefix(string(body), "hello from ") {
				problem = fmt.Sprintf("%s %q %v", resp.Status, body, err)
			}
		}
		k.mu.Lock()
		k.asked[address]++
		if problem != "" {
			k.failed = append(k.failed, time.Now().Format("15:04:05.000 ")+address+" "+problem)
		}
		k.mu.Unlock()
	}
}

// leave stops the customers and fails the test if a request failed.
func (k *customers) leave(t *testing.T) {
	t.Helper()
	close(k.stop)
	k.group.Wait()
	for address, n := range k.asked {
		if n == 0 {
			t.Errorf("no request reached %s", address)
		}
	}
	if len(k.failed) > 0 {
		t.Errorf("%d requests failed, the first: %s", len(k.failed), strings.Join(k.failed[:min(20, len(k.failed))], "\n"))
	}
}

func instances(ctx context.Context, t *testing.T, api *client.Client) []string {
	t.Helper()
	page, err := api.Instances(ctx, client.List{})
	if err != nil {
		t.Fatal(err)
	}
	var ids []string
	for i := range page.Items {
		ids = append(ids, page.Items[i].Instance.ID)
	}
	slices.Sort(ids)
	return ids
}

// Every instard restarts, one after the other, then the leader is killed. No request through any proxy fails, all
// writes succeed, and no instance changes.
func TestRollingRestartUnderLoad(t *testing.T) {
	soak.Only(t, soak.Raced)
	t.Parallel()
	c, ctx := newMembers(t)
	addresses := serve(ctx, t, c)
	before := instances(ctx, t, c.Nodes[0].API)
	if len(before) != 3 {
		t.Fatalf("instances %v", before)
	}
	shoppers := startCustomers(c.dial, addresses)
	for i, n := range c.Nodes {
		other := c.Nodes[(i+1)%len(c.Nodes)]
		if err := n.Stop(ctx); err != nil {
			t.Fatal(err)
		}
		if out, err := other.CLI(ctx, "cluster", "token", "create"); err != nil {
			t.Errorf("a write while %s is down: %v\n%s", c.Names[i], err, out)
		}
		if err := n.Start(ctx); err != nil {
			t.Fatal(err)
		}
		if err := c.AwaitVoters(ctx, 3); err != nil {
			t.Fatal(err)
		}
	}
	leader, err := c.Leader(ctx)
	if err != nil {
		t.Fatal(err)
	}
	if err := c.Nodes[leader].Kill(); err != nil {
		t.Fatal(err)
	}
	other := c.Nodes[(leader+1)%3]
	if out, err := other.CLI(ctx, "cluster", "token", "create"); err != nil {
		t.Errorf("a write after the leader was killed: %v\n%s", err, out)
	}
	if out, err := other.CLI(ctx, "logs", before[0]); err != nil && !strings.Contains(out, c.Names[leader]) {
		t.Errorf("the output of an instance: %v\n%s", err, out)
	}
	if err := c.Nodes[leader].Start(ctx); err != nil {
		t.Fatal(err)
	}
	if err := c.AwaitVoters(ctx, 3); err != nil {
		t.Fatal(err)
	}
	shoppers.leave(t)
	if after := instances(ctx, t, c.Nodes[0].API); !slices.Equal(before, after) {
		t.Errorf("instances %v before, %v after", before, after)
	}
}
