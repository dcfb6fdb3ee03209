package host_test

import (
	"errors"
	"fmt"
	"regexp"
	"slices"
	"testing"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/e2e/host"
	"github.com/instarhq/instar/e2e/soak"
)

const memberConfig = `data_dir = "/var/lib/instar"
cluster { listen = "%s:4748" }
api { socket = "/run/instar/instar.sock" }
compute "process" "local" {}
traffic "proxy" "local" {}
`

// TestLeaderPowersOff powers off the leader of three machines while clients call another one. The others take over its
// leadership and its instances first, and no request fails. After its boot it is a member that gets instances again.
// Then it leaves the cluster.
func TestLeaderPowersOff(t *testing.T) {
	soak.Only(t, soak.Host)
	t.Parallel()
	servers := newServers(t, host.Debian13, 3)
	formCluster(servers)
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

// formCluster installs the package on all machines, and waits until all of them vote.
func formCluster(servers []*server) {
	for i, s := range servers {
		s.boot(false)
		s.run(`systemctl disable --now docker.socket docker containerd`) // they would only need the processor
		s.install(s.current)
		failOn(s.t, s.Write(s.patiently(), "/etc/instar/instard.hcl", fmt.Sprintf(memberConfig, s.Address())))
		s.run(`systemctl enable --now instard`)
		if i == 0 {
			s.run(`instar cluster init -name main`)
			continue
		}
		token := regexp.MustCompile(`instarjoin_\S+`).FindString(servers[0].run(`instar cluster token create`))
		s.run(`instar cluster join ` + token)
	}
	servers[0].await("all members to vote", func() error {
		status, err := servers[0].api.ClusterStatus(servers[0].patiently())
		if err == nil && status.Tolerates == 0 {
			return fmt.Errorf("%d voters tolerate no failure", status.Voters)
		}
		return err
	})
}
