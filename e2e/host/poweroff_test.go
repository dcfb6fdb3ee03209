package host_test

import (
	"os"
	"regexp"
	"strings"
	"time"
)

// powerOffLimit is how long a poweroff may take.
const powerOffLimit = 30 * time.Second

// reboot powers the machine off under load, and boots it. The services stop in order, and come back without a failure.
func (s *server) reboot() {
	load, before, first := s.startWriters(), len(s.rows()), len(s.records())
	s.powerOff()
	load.stop()
	s.boot(true)
	s.awaitServing(office)
	load.expectStored()
	s.expectLastRows(s.rows()[before:], true)
	s.expectNoFailures(first)
	s.expect("PostgreSQL got its signal and shut down", `grep 'received fast shutdown request' `+databaseLog+`
		grep 'database system is shut down' `+databaseLog)
	s.expectNone(`cat `+databaseLog, "smart shutdown", "not properly shut down", "was interrupted")
	s.expectStopOrder()
	s.expectNone(`journalctl -b -u 'instar*'`, "[ERROR]")
	s.expectNone(`journalctl -q -b -u 'instar*' -p err`, "instar")
	s.expectNone(`instar status`, "failed", "back-off")
}

// expectStopOrder checks in the journal of the previous boot that the instances had stopped before what they need.
func (s *server) expectStopOrder() {
	journal := s.run(`journalctl -b -1 -o cat _PID=1 | tail -n 200`)
	_, after, _ := strings.Cut(journal, "Stopped instar-shutdown")
	for _, later := range []string{
		"Stopping instard", "Stopping docker.service", "Stopping systemd-networkd.service",
		"Unmounting var-lib-instar-volumes",
	} {
		if !strings.Contains(after, later) {
			s.t.Errorf("%q is not after the end of the instances:\n%s", later, journal)
			return
		}
	}
}

// powerOff checks that a poweroff is quick and waits for no timeout. The time in which processes of this machine had to
// wait for a processor does not count, so a busy machine does not fail the test.
func (s *server) powerOff() {
	s.t.Helper()
	console, stalled := len(s.Console()), timeStalled()
	took, err := s.PowerOff(s.patiently())
	failOn(s.t, err)
	stalled = timeStalled() - stalled
	s.t.Logf("the poweroff took %s; processes waited %s for a processor",
		took.Round(time.Second/10), stalled.Round(time.Second/10))
	if took-stalled > powerOffLimit {
		s.t.Errorf("the poweroff took %s, want at most %s", took, powerOffLimit)
	}
	trouble := regexp.MustCompile(`(?im)^.*(failed|timed out|waiting for process|SIGKILL).*$`)
	if lines := trouble.FindAllString(s.Console()[console:], 10); lines != nil {
		s.t.Errorf("the console shows during the poweroff:\n%s", strings.Join(lines, "\n"))
	}
}

// timeStalled returns for how long processes have waited for a processor since this machine's boot, or 0 if the kernel
// does not tell.
func timeStalled() time.Duration {
	pressure, _ := os.ReadFile("/proc/pressure/cpu")
	line, _, _ := strings.Cut(string(pressure), "\n")
	_, total, _ := strings.Cut(line, "total=")
	stalled, _ := time.ParseDuration(total + "us")
	return stalled
}
