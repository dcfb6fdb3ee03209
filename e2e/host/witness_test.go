package host_test

import (
	"os"
	"strings"
	"testing"

	"github.com/instarhq/instar/e2e/host"
	"github.com/instarhq/instar/e2e/soak"
)

// Two machines and a witness of 512 MiB keep PostgreSQL and its rows while each of the three loses its power.
func TestSmallWitness(t *testing.T) {
	soak.Only(t, soak.Host)
	soak.Alone(t, "its machines need all processors")
	servers := newServers(t, host.Debian13, 3)
	witness := servers[2]
	witness.MemoryMiB = 512
	bootBare(servers...)
	l := newLaptop(servers)
	l.run("instar cluster up -yes -package instar.deb -witness n3 ops@n1 n2 n3", "tolerates the loss of 1 voter")

	declaration, err := os.ReadFile("testdata/kept.hcl")
	failOn(t, err)
	l.write("kept.hcl", strings.Replace(string(declaration), "copies = 2", "copies = 2\nfailover = \"auto\"", 1))
	l.run("instar apply -yes kept.hcl -var ip=" + l.network.Address(100) +
		" -var postgres=" + witness.run("echo /usr/lib/postgresql/*/bin"))
	c := &customer{laptop: l, patient: witness}
	c.addRow("deployed")

	// The first failover brings the volume to the other machine. The witness goes last, and has its whole journal then.
	for range 2 {
		victim := servers[0]
		if witness.awaitCopy() != victim.Name() {
			victim = servers[1]
		}
		t.Log(witness.run("instar cluster check || true"))
		failOn(t, victim.CutPower(victim.patiently()))
		c.addRow("without-" + victim.Name())
		victim.boot(false)
	}

	witness.awaitCopy()
	witness.expectNone(`journalctl -k`, "Out of memory")
	witness.expectNone(`ps -e -o comm=; find /var/lib/instar -name PG_VERSION`, "postgres", "PG_VERSION", "keepalived")
	t.Log(witness.run("free -m; cat /sys/fs/cgroup/system.slice/instard.service/memory.peak"))
	c.patient = servers[0]
	failOn(t, witness.CutPower(witness.patiently()))
	c.addRow("without-the-witness")
}
