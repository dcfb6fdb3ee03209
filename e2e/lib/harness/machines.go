package harness

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/instarhq/instar/e2e/lib/judge"
	"github.com/instarhq/instar/e2e/lib/lab"
	"github.com/instarhq/instar/e2e/lib/load"
	"github.com/instarhq/instar/e2e/lib/need"
	"github.com/instarhq/instar/e2e/lib/node"
	"github.com/instarhq/instar/sdk/kit/waittest"
)

// ShopAddress is the address of the shop on each machine.
const ShopAddress = "127.0.0.1:8080"

// Machines is a cluster of three voters on separate machines, with the configuration in docs/operation/cluster.md.
type Machines struct {
	*testing.T
	*node.Cluster
	Lab    *lab.Lab
	Dir    string
	Births string
	Ctx    context.Context
}

// NewMachines runs the cluster until the end of the test.
func NewMachines(t *testing.T) *Machines {
	t.Helper()
	return NewMachinesWith(t, Built.Bin)
}

// NewMachinesWith uses the binaries in a folder.
func NewMachinesWith(t *testing.T, bin string) *Machines {
	t.Helper()
	need.Root(t)
	need.Processor(t)
	dir, err := node.TempDir()
	FailOn(t, err)
	ctx, cancel := context.WithTimeout(context.Background(), MembersLimit)
	t.Cleanup(cancel)
	m := &Machines{T: t, Dir: dir, Births: filepath.Join(dir, "births"), Ctx: ctx}
	FailOn(t, os.WriteFile(m.Births, nil, 0o600))
	if err := os.Chmod(m.Births, 0o666); err != nil { // instances run as other users
		t.Fatal(err)
	}
	m.Lab, err = lab.New(ctx, 3)
	FailOn(t, err)
	manual := manualConfiguration(t)
	m.Cluster, err = node.StartCluster(ctx, node.ClusterOptions{
		Bin: bin, Dir: dir, Voters: 3, Host: m.Lab.Address, Wrap: m.Lab.Wrap,
		Text: func(i int) string {
			return strings.NewReplacer("10.0.0.1", m.Lab.Address(i), `"n1"`, fmt.Sprintf(`"n%d"`, i),
				"/var/lib/instar", filepath.Join(dir, fmt.Sprint("n", i)),
				"/run/instar/instar.sock", filepath.Join(dir, fmt.Sprint("n", i), "instar.sock")).Replace(manual)
		},
	})
	t.Cleanup(m.tearDown)
	FailOn(t, err)
	return m
}

// manualConfiguration returns the first configuration in docs/operation/cluster.md.
func manualConfiguration(t *testing.T) string {
	t.Helper()
	data, err := os.ReadFile(filepath.Join(Built.Repository, "docs/operation/cluster.md"))
	FailOn(t, err)
	_, text, found := strings.Cut(string(data), "```hcl\n")
	text, _, closed := strings.Cut(text, "```")
	if !found || !closed || !strings.Contains(text, "cluster {") {
		t.Fatalf("docs/operation/cluster.md does not begin with a configuration: %s", text)
	}
	return text
}

func (m *Machines) tearDown() {
	end, cancel := context.WithTimeout(context.Background(), 2*time.Minute)
	defer cancel()
	if err := m.Teardown(end); err != nil {
		m.Error(err)
	}
	node.KeepLogs(m, m.Nodes...)
	if err := m.Lab.Close(); err != nil {
		m.Error(err)
	}
	if err := os.RemoveAll(m.Dir); err != nil {
		m.Error(err)
	}
}

// Must runs the client on a node. The command must succeed.
func (m *Machines) Must(at int, args ...string) string {
	m.Helper()
	out, err := m.Nodes[at].CLI(m.Ctx, args...)
	if err != nil {
		m.Fatalf("instar %s at %s: %v\n%s", strings.Join(args, " "), m.Names[at], err, out)
	}
	return out
}

// Deploy applies a version of the shop through a node.
func (m *Machines) Deploy(at int, version string) {
	m.Helper()
	m.Must(at, "apply", "-yes", filepath.Join(Built.Repository, "e2e/testdata/shop.hcl"), "-var", "version="+version,
		"-var", "count=3",
		"-var", "artifact="+Built.Shop, "-var", "births="+m.Births, "-var", "listen="+ShopAddress,
		"-var", "progress_deadline=90s")
}

// Customers sends requests on every machine, scale × 200 per second.
func (m *Machines) Customers(scale float64) []*load.Run {
	m.Helper()
	var runs []*load.Run
	for i := range m.Nodes {
		target, err := m.Lab.Forward(m.Ctx, i+1, ShopAddress)
		FailOn(m.T, err)
		run, err := load.Start(m.Ctx, load.Config{
			Target: target, RevisionHeader: load.ShopRevisionHeader, Timeout: time.Minute, Streams: load.ShopStreams(scale),
		})
		FailOn(m.T, err)
		m.Cleanup(func() { run.Stop() })
		runs = append(runs, run)
	}
	return runs
}

// Satisfied fails the test if a request on any machine failed (I8).
func (m *Machines) Satisfied(runs []*load.Run) {
	m.Helper()
	FailOn(m.T, m.Nodes[0].AwaitReady(m.Ctx)) // the test may have just started it again
	records, err := judge.Read(m.Ctx, m.Nodes[0].API)
	FailOn(m.T, err)
	served, err := judge.Serving(records, "shop")
	FailOn(m.T, err)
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

// Await polls until condition returns true.
func (m *Machines) Await(what string, condition func() bool) {
	m.Helper()
	waittest.Until(m, what, condition)
}
