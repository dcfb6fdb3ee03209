package cluster

import (
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/api/client"
	"github.com/instarhq/instar/e2e/lib/harness"
	"github.com/instarhq/instar/e2e/soak"
)

// The configuration in docs/operation/cluster.md works on separate machines, although all instances listen on
// 127.0.0.1: during a rollout, a rollback, the failure of the leader, a stop of instard, and an upgrade of the relay,
// with requests to every node.
func TestMachinesWithTheConfigurationOfTheManual(t *testing.T) {
	soak.Only(t)
	t.Parallel()
	m := harness.NewMachines(t)
	m.Deploy(0, "1")
	runs := m.Customers(0.1)

	m.Deploy(1, "2")
	m.Must(2, "rollback", "shop")

	leader, err := m.Leader(m.Ctx)
	harness.FailOn(t, err)
	harness.FailOn(t, m.Nodes[leader].Kill())
	if _, err := m.Leader(m.Ctx, m.Names[leader]); err != nil {
		t.Fatal(err)
	}
	m.Deploy((leader+1)%3, "3")
	harness.FailOn(t, m.Nodes[leader].Start(m.Ctx))

	upgradeRelays(m)
	m.Deploy(0, "4")
	m.Satisfied(runs)
}

// upgradeRelays restarts every node with another build of the relay, and waits until the new one runs.
func upgradeRelays(m *harness.Machines) {
	m.Helper()
	bin := filepath.Join(m.Dir, "bin")
	harness.FailOn(m.T, os.CopyFS(bin, os.DirFS(harness.Built.Bin)))
	relay := filepath.Join(bin, "instar-traffic-relay")
	file, err := os.OpenFile(relay, os.O_APPEND|os.O_WRONLY, 0)
	harness.FailOn(m.T, err)
	if _, err = file.WriteString("another build"); err != nil {
		m.Fatal(err)
	}
	harness.FailOn(m.T, file.Close())
	for i, n := range m.Nodes {
		n.Use(bin)
		harness.FailOn(m.T, n.Restart(m.Ctx))
		harness.FailOn(m.T, n.AwaitReady(m.Ctx))
		m.Await("the relay of "+m.Names[i]+" is upgraded", func() bool {
			drivers, err := n.API.Drivers(m.Ctx, client.List{})
			return err == nil && slices.ContainsFunc(drivers.Items, func(d core.DriverView) bool {
				return d.Driver.Node == m.Names[i] && d.Driver.Name == "relay" && d.Driver.Path == relay
			})
		})
	}
}
