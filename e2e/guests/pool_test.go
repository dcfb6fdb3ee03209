package guests

import (
	"context"
	"os"
	"strings"
	"testing"

	"github.com/instarhq/instar/e2e/host"
	"github.com/instarhq/instar/e2e/lib/harness"
	"github.com/instarhq/instar/e2e/lib/node"
	"github.com/instarhq/instar/e2e/soak"
)

func TestGuideOfPools(t *testing.T) {
	soak.Only(t, soak.Host)
	soak.Alone(t, "the drivers in an emulated guest miss their time to start on a busy machine")
	w := newWorkshop(t, "docs/operation/pools.md", "docker.io", "apparmor", "nftables", "iproute2")
	harness.FailOn(t, host.BuildPackage(t.Context(), harness.Built.Repository, "1.1.0", w.home+"/instar.deb"))
	w.startVoter(t)
	defer func() {
		if t.Failed() {
			_, _ = w.try("instar status; instar node list; instar logs workers") // it is logged
		}
	}()

	w.follow("1. Create a pool")
	w.MustContain(w.follow("2. Run a service in it"), w.kernel.Release)
	first := harness.Domains(t, w.hypervisor)
	if t.Failed() {
		return
	}

	w.publishFix()
	w.MustContain(w.follow("3. Patch the machines"), "\n"+w.kernel.Release)
	w.Await("the old machine is gone", func() bool {
		now := harness.Domains(t, w.hypervisor)
		return len(strings.Fields(now)) == 1 && now != first && strings.Count(w.Must("node", "list"), "pool workers") == 1
	})
	w.MustContain(w.sh("instar logs workers"), "[INFO]")
}

// startVoter starts a cluster of one node, whose guests are on a routed network.
func (w *workshop) startVoter(t *testing.T) {
	network := w.hypervisor.Dir + "/network.xml"
	harness.FailOn(t, os.WriteFile(network, []byte(guestNetwork), 0o600))
	_, err := w.hypervisor.Virsh(t.Context(), "net-define "+network+"; net-start guests")
	harness.FailOn(t, err)

	dir, err := node.TempDir()
	harness.FailOn(t, err)
	t.Cleanup(func() { harness.FailOn(t, os.RemoveAll(dir)) })
	libvirt := strings.Replace(w.hypervisor.Target(), "{", "{\n  network = \"guests\"", 1)
	cluster, err := node.StartCluster(t.Context(), node.ClusterOptions{
		Bin: w.bin, Dir: dir, Voters: 1, Host: w.hosts.Address, Port: 4748, Wrap: w.hosts.Enter,
		Config: libvirt + w.dockerTarget() + "compute \"process\" \"local\" {}\ntraffic \"proxy\" \"local\" {}\n",
	})
	t.Cleanup(func() {
		node.KeepLogs(t, cluster.Nodes...)
		harness.FailOn(t, cluster.Teardown(context.Background()))
	})
	harness.FailOn(t, err)

	w.Cluster = &harness.Cluster{T: t, Node: cluster.Nodes[0]}
	w.AwaitOutput(" healthy", "driver", "show", "libvirt")
}
