package postgres

import (
	"errors"
	"syscall"
	"testing"

	"github.com/instarhq/instar/e2e/lib/machine"
	"github.com/instarhq/instar/e2e/lib/patroni"
	"github.com/instarhq/instar/e2e/soak"
	"github.com/instarhq/instar/sdk/kit/waittest"
)

// python is the program of Patroni.
const python = "python3.13"

func TestStallsLoseNoWrite(t *testing.T) {
	soak.Only(t)
	s := openSite(t, patroni.Options{})
	s.Overlays = `service "pg" { grace = "10s" }` // a frozen program uses all of it
	s.must(s.Deploy(t.Context()))
	s.startWriter()

	for range 2 {
		m := s.machineOf(s.roles().Primary)
		s.signal(m, syscall.SIGSTOP, python, "postgres")
		s.wantNoLoss("the frozen primary")
		s.signal(m, syscall.SIGCONT, "postgres", python)
		s.roles()
		s.wantNoLoss("its return")
	}

	// Its PostgreSQL goes on as a primary, until instar replaces the instance.
	hung := s.signal(s.machineOf(s.roles().Primary), syscall.SIGSTOP, python)
	s.must(waittest.Poll(t.Context(), commandLimit, "the end of the hung Patroni", waittest.Check(func() bool {
		return errors.Is(syscall.Kill(hung[0], 0), syscall.ESRCH)
	})))
	s.roles()
	s.wantNoLoss("the hung Patroni")
}

// signal sends a signal to some programs of a machine, and returns their processes.
func (s *site) signal(m *machine.Machine, signal syscall.Signal, programs ...string) (all []int) {
	for _, program := range programs {
		pids, err := s.Lab.ProcessesOf(s.Context(), m.Host, program)
		s.must(err)
		all = append(all, pids...)
	}
	if len(all) == 0 && signal == syscall.SIGSTOP {
		s.Fatalf("%s runs none of %v", m.Name, programs)
	}

	for _, pid := range all {
		_ = syscall.Kill(pid, signal) // a session may have ended
	}
	return all
}
