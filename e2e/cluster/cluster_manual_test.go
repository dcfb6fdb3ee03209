package cluster

import (
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/api/client"
	"github.com/instarhq/instar/e2e/harness"
	"github.com/instarhq/instar/e2e/soak"
)

// The configuration in docs/cluster.md works on separate machines, although all instances listen on 127.0.0.1: during a
// rollout, a rollback, the failure of the leader, a stop of instard, and an upgrade of the relay, with requests to
// every node.
func TestMachinesWithTheConfigurationOfTheManual(t *testing.T) {
	soak.Only(t)
	t.Parallel()
	m := harness.NewMachines(t)
	m.Deploy(0, "1")
	runs := m.Customers(0.1)

	m.Deploy(1, "2")
	m.Must(2, "rollback", "shop")

	leader, err := m.Leader(m.Ctx)
	if err != nil {
		t.Fatal(err)
	}
	if err := m.Nodes[leader].Kill(); err != nil {
		t.Fatal(err)
	}
	if _, err := m.Leader(m.Ctx, m.Names[leader]); err != nil {
		t.Fatal(err)
	}
	m.Deploy((leader+1)%3, "3")
	if err := m.Nodes[leader].Start(m.Ctx); err != nil {
		t.Fatal(err)
	}

	upgradeRelays(m)
	m.Deploy(0, "4")
	m.Satisfied(runs)
}

// upgradeRelays restarts every node with another build of the relay, and waits until the new one runs.
func upgradeRelays(m *harness.Machines) {
	m.Helper()
	bin := filepath.Join(m.Dir, "bin")
	if err := os.CopyFS(bin, os.DirFS(harness.Built.Bin)); err != nil {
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
		if err := n.Restart(m.Ctx); err != nil {
			m.Fatal(err)
		}
		if err := n.AwaitReady(m.Ctx); err != nil {
			m.Fatal(err)
		}
		m.Await("the relay of "+m.Names[i]+" is upgraded", func() bool {
			drivers, err := n.API.Drivers(m.Ctx, client.List{})
			return err == nil && slices.ContainsFunc(drivers.Items, func(d core.DriverView) bool {
				return d.Driver.Node == m.Names[i] && d.Driver.Name == "relay" && d.Driver.Path == relay
			})
		})
	}
}
