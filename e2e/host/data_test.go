package host_test

import (
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/e2e/host"
	"github.com/instarhq/instar/e2e/soak"
)

// PostgreSQL keeps its rows and its floating address while it is moved, loses its machine, and loses its site. The
// fourth machine stores the backups, and then becomes the new site. Four machines need two cores, so it runs alone.
func TestDataOutlastsItsMachines(t *testing.T) {
	soak.Only(t, soak.Host)
	soak.Alone(t, "its machines need all processors")
	servers := newServers(t, host.Debian13, 4)
	site, spare := servers[:3], servers[3]
	bootBare(servers...)
	l := newLaptop(servers)
	l.formWithoutPrograms(site)

	c := &customer{laptop: l, patient: spare}
	declaration, err := os.ReadFile("testdata/kept.hcl")
	failOn(t, err)
	l.write("kept.hcl", string(declaration))
	l.run("instar apply -yes kept.hcl -var ip=" + l.network.Address(100) +
		" -var postgres=" + spare.run("echo /usr/lib/postgresql/*/bin"))
	c.addRow("deployed")

	// The laptop is logged in to the first machine, so another one gets the volume, and dies.
	victim := site[1]
	if site[0].awaitCopy() == victim.Name() {
		victim = site[2]
	}
	l.run("instar volume move db -yes -to " + victim.Name())
	c.addRow("moved")

	site[0].awaitCopy()
	failOn(t, victim.CutPower(victim.patiently()))
	spare.await("a plan for the failover", func() error { return l.command("instar volume failover db -plan").Run() })
	l.run("instar volume failover db -yes")
	c.addRow("failed-over")
	l.run("instar cluster remove -wait -yes " + victim.Name())

	spare.run("rm /home/ops/.bashrc") // its greeting would break sftp
	repository := "sftp:ops@" + spare.Address() + ":backups"
	l.fails("echo secret-enough >password; instar backup init -password-file password "+repository, "a host key")
	for _, s := range servers {
		if s != victim {
			s.trust(spare)
		}
	}
	l.run("instar backup init -password-file password " + repository + "; instar backup create")

	for _, s := range site {
		failOn(t, s.CutPower(s.patiently()))
	}
	spare.install(spare.current)
	spare.run(`echo 'cluster { listen = "` + spare.Address() + `:4748" }' >>/etc/instar/instard.hcl`)
	t.Log(spare.run(`systemctl start instard; echo secret-enough >password
		instar backup restore -all -yes -password-file password -repository ` + repository))
	c.addRow("restored")
}

// formWithoutPrograms forms a cluster in which one machine gets its programs only when it is already a member.
func (l *laptop) formWithoutPrograms(site []*server) {
	site[1].run("dpkg -r rsync restic keepalived")
	const up = "instar cluster up -yes -package instar.deb ops@n1 n2 n3"
	l.run(up, "lacks rsync", "lacks restic, for backups", "lacks keepalived", "-install-programs")
	l.run(up+" -install-programs", "n2: install rsync, restic, keepalived")
	l.run(up + " -plan >plan; ! grep lacks plan")
}

// trust lets root log in to another machine.
func (s *server) trust(other *server) {
	failOn(s.t, s.Copy(s.patiently(), s.Key(), "/root/.ssh/id_ed25519"))
	s.run("chmod 600 /root/.ssh/id_ed25519; ssh -o StrictHostKeyChecking=accept-new ops@" + other.Address() + " true")
}

// awaitCopy waits until the copy of db has the data of this moment, and returns the node of the volume.
func (s *server) awaitCopy() (node string) {
	began := time.Now()
	isCurrent := func(c core.VolumeReplicaView) bool {
		return c.State == core.ReplicaCurrent && c.Age > 0 && c.Age.Std()+5*time.Second < time.Since(began)
	}

	s.await("a current copy", func() error {
		v, err := s.api.Volume(s.patiently(), "db", "data")
		if err == nil && !slices.ContainsFunc(v.Copies, isCurrent) {
			return fmt.Errorf("the copies are %+v", v.Copies)
		}
		node = v.Volume.Node
		return err
	})
	return node
}

// customer stores rows at the floating address.
type customer struct {
	*laptop
	patient *server // only waits
	rows    []string
}

// addRow adds a row, and checks that all earlier ones are there. A request that is repeated may store it twice.
func (c *customer) addRow(row string) {
	c.t.Helper()
	curl := "curl -fsSm 20 http://" + c.network.Address(100) + ":8080/rows"
	c.rows = append(c.rows, row)

	var stored []byte
	c.patient.await("the row "+row, func() (err error) {
		stored, err = c.command(curl + " -d " + row + "; " + curl).Output()
		return err
	})
	if got := slices.Compact(strings.Fields(string(stored))); !slices.Equal(got, c.rows) {
		c.t.Fatalf("the rows are %v, want %v", got, c.rows)
	}
}
