package e2e

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/api/client"
	"github.com/instarhq/instar/e2e/judge"
	"github.com/instarhq/instar/e2e/lab"
	"github.com/instarhq/instar/e2e/load"
	"github.com/instarhq/instar/e2e/need"
	"github.com/instarhq/instar/e2e/node"
	"github.com/instarhq/instar/e2e/soak"
	"github.com/instarhq/instar/sdk/kit/waittest"
)

// shopAddress is the address of the shop on each machine.
const shopAddress = "127.0.0.1:8080"

// machines is a cluster of three voters on separate machines, with the configuration in docs/cluster.md.
type machines struct {
	*testing.T
	*node.Cluster
	lab    *lab.Lab
	dir    string
	births string
	ctx    context.Context
}

func newMachines(t *testing.T) *machines {
	t.Helper()
	return newMachinesWith(t, built.bin)
}

// newMachinesWith uses the binaries in a folder.
func newMachinesWith(t *testing.T, bin string) *machines {
	t.Helper()
	need.Root(t)
	need.Processor(t)
	dir, err := node.TempDir()
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithTimeout(context.Background(), membersLimit)
	t.Cleanup(cancel)
	m := &machines{T: t, dir: dir, births: filepath.Join(dir, "births"), ctx: ctx}
	if err := os.WriteFile(m.births, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	if err := os.Chmod(m.births, 0o666); err != nil { // instances run as other users
		t.Fatal(err)
	}
	m.lab, err = lab.New(ctx, 3)
	if err != nil {
		t.Fatal(err)
	}
	manual := manualConfiguration(t)
	m.Cluster, err = node.StartCluster(ctx, node.ClusterOptions{
		Bin: bin, Dir: dir, Voters: 3, Host: m.lab.Address, Wrap: m.lab.Wrap,
		Text: func(i int) string {
			return strings.NewReplacer("10.0.0.1", m.lab.Address(i), `"n1"`, fmt.Sprintf(`"n%d"`, i),
				"/var/lib/instar", filepath.Join(dir, fmt.Sprint("n", i)),
				"/run/instar/instar.sock", filepath.Join(dir, fmt.Sprint("n", i), "instar.sock")).Replace(manual)
		},
	})
	t.Cleanup(m.tearDown)
	if err != nil {
		t.Fatal(err)
	}
	return m
}

// manualConfiguration returns the first configuration in docs/cluster.md.
func manualConfiguration(t *testing.T) string {
	t.Helper()
	data, err := os.ReadFile(filepath.Join(built.repository, "docs/cluster.md"))
	if err != nil {
		t.Fatal(err)
	}
	_, text, found := strings.Cut(string(data), "```hcl\n")
	text, _, closed := strings.Cut(text, "```")
	if !found || !closed || !strings.Contains(text, "cluster {") {
		t.Fatalf("docs/cluster.md does not begin with a configuration: %s", text)
	}
	return text
}

func (m *machines) tearDown() {
	end, cancel := context.WithTimeout(context.Background(), 2*time.Minute)
	defer cancel()
	if err := m.Teardown(end); err != nil {
		m.Error(err)
	}
	node.KeepLogs(m, m.Nodes...)
	if err := m.lab.Close(); err != nil {
		m.Error(err)
	}
	if err := os.RemoveAll(m.dir); err != nil {
		m.Error(err)
	}
}

// must runs the client on a node. The command must succeed.
func (m *machines) must(at int, args ...string) string {
	m.Helper()
	out, err := m.Nodes[at].CLI(m.ctx, args...)
	if err != nil {
		m.Fatalf("instar %s at %s: %v\n%s", strings.Join(args, " "), m.Names[at], err, out)
	}
	return out
}

// deploy applies a version of the shop through a node.
func (m *machines) deploy(at int, version string) {
	m.Helper()
	m.must(at, "apply", "-yes", filepath.Join(built.repository, "e2e/testdata/shop.hcl"), "-var", "version="+version,
		"-var", "count=3",
		"-var", "artifact="+built.shop, "-var", "births="+m.births, "-var", "listen="+shopAddress,
		"-var", "progress_deadline=90s")
}

// customers sends requests on every machine, scale × 200 per second.
func (m *machines) customers(scale float64) []*load.Run {
	m.Helper()
	var runs []*load.Run
	for i := range m.Nodes {
		target, err := m.lab.Forward(m.ctx, i+1, shopAddress)
		if err != nil {
			m.Fatal(err)
		}
		run, err := load.Start(m.ctx, load.Config{
			Target: target, RevisionHeader: load.ShopRevisionHeader, Timeout: time.Minute, Streams: load.ShopStreams(scale),
		})
		if err != nil {
			m.Fatal(err)
		}
		m.Cleanup(func() { run.Stop() })
		runs = append(runs, run)
	}
	return runs
}

// satisfied fails the test if a request on any machine failed (I8).
func (m *machines) satisfied(runs []*load.Run) {
	m.Helper()
	failOn(m.T, m.Nodes[0].AwaitReady(m.ctx)) // the test may have just started it again
	records, err := judge.Read(m.ctx, m.Nodes[0].API)
	if err != nil {
		m.Fatal(err)
	}
	served, err := judge.Serving(records, "shop")
	if err != nil {
		m.Fatal(err)
	}
	for i, run := range runs {
		result := run.Stop()
		if n := result.Failed(); n > 0 {
			m.Errorf("%d of %d requests failed on %s:\n%s",
				n, len(result.Records), m.Names[i], strings.Join(result.Failures(15), "\n"))
		}
		if wrong := result.WrongRevision(served); len(wrong) > 0 {
			m.Errorf("%d answers on %s came from a revision that was not active; the first: %s",
				len(wrong), m.Names[i], wrong[0])
		}
		if len(result.Records) == 0 {
			m.Errorf("%s had no customers", m.Names[i])
		}
		m.Logf("%s: %d requests, median %s", m.Names[i], len(result.Records), result.Percentile(0.5))
	}
}

// The configuration in docs/cluster.md works on separate machines, although all instances listen on 127.0.0.1: during a
// rollout, a rollback, the failure of the leader, a stop of instard, and an upgrade of the relay, with requests to
// every node.
func TestMachinesWithTheConfigurationOfTheManual(t *testing.T) {
	soak.Only(t)
	t.Parallel()
	m := newMachines(t)
	m.deploy(0, "1")
	runs := m.customers(0.1)

	m.deploy(1, "2")
	m.must(2, "rollback", "shop")

	leader, err := m.Leader(m.ctx)
	if err != nil {
		t.Fatal(err)
	}
	if err := m.Nodes[leader].Kill(); err != nil {
		t.Fatal(err)
	}
	if _, err := m.Leader(m.ctx, m.Names[leader]); err != nil {
		t.Fatal(err)
	}
	m.deploy((leader+1)%3, "3")
	if err := m.Nodes[leader].Start(m.ctx); err != nil {
		t.Fatal(err)
	}

	m.upgradeRelays()
	m.deploy(0, "4")
	m.satisfied(runs)
}

// upgradeRelays restarts every node with another build of the relay, and waits until the new one runs.
func (m *machines) upgradeRelays() {
	m.Helper()
	bin := filepath.Join(m.dir, "bin")
	if err := os.CopyFS(bin, os.DirFS(built.bin)); err != nil {
		m.Fatal(err)
	}
	relay := filepath.Join(bin, "instar-traffic-relay")
	file, err := os.OpenFile(relay, os.O_APPEND|os.O_WRONLY, 0)
	if err != nil {
		m.Fatal(err)
	}
	if _, err = file.WriteString("another build"); err != nil {
		m.Fatal(err)
	}
	if err := file.Close(); err != nil {
		m.Fatal(err)
	}
	for i, n := range m.Nodes {
		n.Use(bin)
		if err := n.Restart(m.ctx); err != nil {
			m.Fatal(err)
		}
		if err := n.AwaitReady(m.ctx); err != nil {
			m.Fatal(err)
		}
		m.await("the relay of "+m.Names[i]+" is upgraded", func() bool {
			drivers, err := n.API.Drivers(m.ctx, client.List{})
			return err == nil && slices.ContainsFunc(drivers.Items, func(d core.DriverView) bool {
				return d.Driver.Node == m.Names[i] && d.Driver.Name == "relay" && d.Driver.Path == relay
			})
		})
	}
}

func (m *machines) await(what string, condition func() bool) {
	m.Helper()
	waittest.Until(m, what, condition)
}
