package host_test

import (
	"errors"
	"slices"
	"testing"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/e2e/soak"
)

// The two stories share their machines, which take minutes to boot. The second one removes a member.
func TestMaintenanceAndPoweroff(t *testing.T) {
	soak.Only(t, soak.Host)
	soak.Alone(t, "its machines need all processors")
	t.Parallel()
	servers := newCluster(t)
	maintainMachine(t, servers)
	servers[0].awaitHarmlessLosses()
	powerLeaderOff(t, servers)
}

// powerLeaderOff powers off the leader of three machines while clients call another one. The others take over its
// leadership and its instances first, and no request fails. After its boot it is a member that gets instances again.
// Then it leaves the cluster.
func powerLeaderOff(t *testing.T, servers []*server) {
	i := slices.IndexFunc(servers, func(s *server) bool { return s.status().Leader == s.Name() })
	if i < 0 {
		t.Fatal("the cluster has no leader")
	}
	leader, other := servers[i], servers[(i+1)%len(servers)]
	failOn(t, other.Copy(other.patiently(), other.clerk, "/opt/clerk/clerk"))
	failOn(t, other.Copy(other.patiently(), "testdata/spread.hcl", "/root/spread.hcl"))
	other.run("instar apply -yes spread.hcl")
	counts := map[string]int{"web": 3}
	other.awaitServing(counts)
	leader.expect("the leader runs an instance", `pgrep -x clerk`)

	load, first := other.startWritersAt("/health"), len(other.records())
	leader.powerOff()
	status := other.status()
	if status.Leader == "" || status.Leader == leader.Name() || status.Services[0].Healthy < 3 {
		t.Errorf("after the poweroff, the leader is %q and %d of 3 instances are healthy",
			status.Leader, status.Services[0].Healthy)
	}
	leader.boot(false)
	other.await("the node to return", func() error {
		view, err := other.api.NodeView(other.patiently(), leader.Name())
		if err == nil && view.Status != nil && view.Status.State != core.NodeReady {
			return errors.New(view.Status.Text())
		}
		return err
	})
	other.run("instar service scale web 5")
	other.awaitServing(map[string]int{"web": 5})
	leader.expect("the node gets instances again", `pgrep -x clerk`)
	leader.leave()
	other.awaitServing(map[string]int{"web": 5})
	load.expectNoFailure()
	other.expectNoFailures(first)
}

// leave removes the node from its cluster. Its exit status tells systemd not to start it again.
func (s *server) leave() {
	s.run(`instar cluster leave -drain`)
	s.awaitScript("instard to stay stopped", `systemctl show -p ActiveState instard | grep =inactive`)
	s.expect("instard has ended once, as a node that has left", `systemctl show -p ExecMainStatus instard | grep =79
		systemctl show -p NRestarts instard | grep =0`)
}

func (s *server) status() core.Status {
	s.t.Helper()
	status, err := s.api.Status(s.patiently())
	failOn(s.t, err)
	return status
}
