package postgres

import (
	"errors"
	"fmt"
	"strconv"
	"testing"

	"github.com/instarhq/instar/e2e/lib/machine"
	"github.com/instarhq/instar/e2e/lib/patroni"
	"github.com/instarhq/instar/e2e/soak"
	"github.com/instarhq/instar/sdk/kit/waittest"
)

func TestTenPlugsLoseNoWrite(t *testing.T) {
	soak.Only(t)
	s := openSite(t, patroni.Options{})
	s.must(s.Deploy(t.Context()))
	s.startWriter()

	for range 10 {
		s.pullPlug(s.roles().Primary)
	}

	s.query("delete from orders where number < 100")
	if _, err := s.writer.Measure(t.Context()); !errors.Is(err, patroni.ErrLost) {
		t.Errorf("the writer does not notice deleted rows: %v", err)
	}
}

// maintenance lets each node look like a machine that needs a restart, until its command has run.
const maintenance = `maintenance {
  command = ["/bin/rm", "%s/ADDRESS/run/reboot-required"]
  root    = "%[1]s/ADDRESS"
}`

func TestBadDayLosesNoWrite(t *testing.T) {
	soak.Only(t)
	roots := t.TempDir()
	s := openSite(t, patroni.Options{Config: fmt.Sprintf(maintenance, roots)})
	for _, m := range s.Machines[:patroni.Size] {
		s.shell(fmt.Sprintf(`mkdir -p %s/%s; cd $_; mkdir -p etc run proc/sys/kernel; touch run/reboot-required
			echo ID=test >etc/os-release; echo 6.1.0 >proc/sys/kernel/osrelease`, roots, s.Lab.Address(m.Host)))
	}
	s.deployWhileAskingPorts()
	s.startWriter()

	s.step("cable", (*site).cutCable)
	s.step("release", (*site).release)
	s.step("patch", func(s *site) {
		s.shell("instar patch run -nodes -yes n1 n2 n3")
		if left := s.shell("find " + roots + " -name reboot-required"); left != "" {
			s.Errorf("machines were not patched: %s", left)
		}
		s.wantNoLoss("the patch")
	})
	s.step("standby", func(s *site) { s.pullPlug(s.roles().Standby) })
	s.step("blackout", (*site).pullAllPlugs)
}

// pullPlug keeps the machine of a member off until the others take writes.
func (s *site) pullPlug(member string) {
	m := s.machineOf(member)
	var waiting []<-chan error
	if member == s.roles().Primary {
		waiting = s.hangBeside(m)
	}

	s.must(m.PowerOff(s.Context()))
	s.wantNoLoss("the plug of " + member + " on " + m.Name)
	for _, ended := range waiting {
		s.must(<-ended)
	}

	s.must(s.PowerOn(s.Context(), m))
	s.roles()
	s.wantNoLoss("its return")
}

// hangBeside connects so many clients to the other machines that each HAProxy gets some.
func (s *site) hangBeside(m *machine.Machine) (waiting []<-chan error) {
	for i := range 8 {
		ended, err := s.Hang(s.Context(), s.Machines[(m.Host+i%2)%patroni.Size])
		s.must(err)
		waiting = append(waiting, ended)
	}
	return waiting
}

// pullAllPlugs leaves no copy in any memory.
func (s *site) pullAllPlugs() {
	ended := make(chan error)
	for _, m := range s.Machines[:patroni.Size] {
		go func() { ended <- m.PowerOff(s.Context()) }()
	}
	s.must(errors.Join(<-ended, <-ended, <-ended))

	for _, m := range s.Machines[:patroni.Size] {
		s.must(s.PowerOn(s.Context(), m))
	}
	s.roles()
	s.wantNoLoss("all plugs")
}

// cutCable separates the primary from the other machines. Its clients still reach it.
func (s *site) cutCable() {
	m := s.machineOf(s.roles().Primary)
	timeline, before := s.timeline(), s.query("select count(*) from orders")
	s.must(s.Lab.Isolate(s.Context(), m.Host))

	other := s.URL(s.Machines[m.Host%patroni.Size])
	waittest.For(s, "orders that only the new primary has", func() error {
		answer, err := s.QueryAt(s.Context(), other, "select count(*) > 50 + "+before+" from orders")
		if err == nil && answer != "true" {
			return errors.New("there are too few")
		}
		return err
	})

	s.must(s.Lab.Heal(s.Context()))
	s.roles()
	s.wantNoLoss("the cable")
	if s.timeline() == timeline {
		s.Error("no other member has become the primary")
	}
}

// release wants one handover, because the primary goes last.
func (s *site) release() {
	before := s.timeline()
	out, err := s.Release(s.Context())
	s.must(err)
	s.Log(out)
	s.wantNoLoss("the release")

	if handovers := s.timeline() - before; handovers != 1 {
		s.Errorf("the primary has changed %d times", handovers)
	}
}

// timeline returns a number that PostgreSQL increases at each promotion.
func (s *site) timeline() int64 {
	number, err := strconv.ParseInt(s.query("select left(pg_walfile_name(pg_current_wal_lsn()), 8)"), 16, 64)
	s.must(err)
	return number
}
