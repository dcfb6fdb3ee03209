package host_test

import (
	"fmt"
	"regexp"
	"slices"
	"testing"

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
func TestLeaderPowersOff(t *testing.T) {
	soak.Only(t, soak.Host)
	t.Parallel()
	servers := newServers(t, host.Debian13, 3)
	leader, other := servers[0], servers[1]
	formCluster(servers)
	failOn(t, other.Copy(other.patiently(), other.clerk, "/opt/clerk/clerk"))
	failOn(t, other.Copy(other.patiently(), "testdata/spread.hcl", "/root/spread.hcl"))
	other.run("instar apply -yes spread.hcl")
	counts := map[string]int{"web": 3}
	other.awaitServing(counts)
	other.expect("the leader runs an instance", `instar instance list | grep -w `+leader.Name())

	load, first := other.startWritersAt("/health"), len(other.records())
	leader.powerOff()
	status, err := other.api.Status(other.patiently())
	failOn(t, err)
	if !slices.Contains([]string{"n2", "n3"}, status.Leader) || status.Services[0].Healthy < 3 {
		t.Errorf("after the poweroff, the leader is %q and %d of 3 instances are healthy", status.Leader, status.Services[0].Healthy)
	}
	leader.boot(false)
	leader.awaitScript("the node to return", `instar status`)
	other.run("instar scale web 5")
	other.awaitServing(map[string]int{"web": 5})
	other.expect("the node gets instances again", `instar instance list | grep -w `+leader.Name()+` | grep -w running`)
	load.expectNoFailure()
	other.expectNoFailures(first)
}

// formCluster installs the package on all machines. The first one becomes the leader.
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
