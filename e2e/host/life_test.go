package host_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/instarhq/instar/e2e/host"
	"github.com/instarhq/instar/e2e/soak"
)

const (
	// volumes is the mount point of the data disk.
	volumes     = "/var/lib/instar/volumes"
	database    = volumes + "/db/data/1"
	databaseLog = database + "/log"
	// memoryMax is the limit in a drop-in of instard.service, in bytes.
	memoryMax = "1610612736"
	// listProcesses prints the ids of the processes of all instances, and listDrivers those of the drivers.
	listProcesses = `pgrep -x 'clerk|sleep'; head -n 1 ` + database + `/pg/postmaster.pid`
	listDrivers   = `cat /var/lib/instar/drivers/targets/*/process.json | tr -d ' \n' | grep -o '"current":{[^}]*' |
		grep -o '"pid":[0-9]*' | cut -d : -f 2 | grep .`
)

// office has the number of instances of each service in testdata/office.hcl.
var office = map[string]int{"db": 1, "web": 2, "front": 1, "stubborn": 1}

// The other systems have their own files, so that each is a part of the soak.
func TestLifeOfAHost(t *testing.T) {
	soak.Only(t, soak.Host)
	t.Parallel()
	runLife(t, host.Debian13)
}

// runLife takes a machine with PostgreSQL, a web service and a container from an earlier release to the purge.
func runLife(t *testing.T, suite string) {
	s := newServers(t, suite, 1)[0]
	for _, step := range []struct {
		name string
		run  func()
	}{
		{"an earlier release", s.startRelease},
		{"upgrade and restart", s.upgrade},
		{"rollout", s.rollOut},
		{"administration", s.administer},
		{"poweroff", s.reboot},
		{"power cut", s.losePower},
		{"late disk", s.bootWithoutDisk},
		{"removal", s.remove},
		{"purge", s.purge},
		{"new installation", s.installAgain},
	} {
		began := time.Now()
		t.Logf("%s: begins at %s", step.name, began.Format(time.TimeOnly))
		step.run()
	}
}

func (s *server) startRelease() {
	s.boot(true)
	s.t.Log(s.run(`systemctl is-system-running --wait >/dev/null || true
		dpkg-query -W -f '${Package} ${Version}, ' systemd docker.io postgresql; stat -fc %T /sys/fs/cgroup`))
	s.run(`echo '` + host.DataDisk + ` ` + volumes + ` ext4 nofail 0 0' >>/etc/fstab
		mkdir -m 700 /var/lib/instar; mkdir ` + volumes + `; systemctl daemon-reload; mount ` + volumes)
	failOn(s.t, s.Copy(s.patiently(), s.clerk, "/opt/clerk/clerk"))
	failOn(s.t, s.Copy(s.patiently(), "testdata/office.hcl", "/root/office.hcl"))
	failOn(s.t, s.Write(s.patiently(), "/etc/systemd/system/instard.service.d/memory.conf",
		"[Service]\nMemoryMax="+memoryMax+"\n"))
	s.install(s.released())
	// The release cannot use the bridge of Docker 20.10 before the engine's second start.
	s.run(`tar -cC /opt/clerk clerk | docker import - clerk:1; systemctl restart docker
		echo 'compute "docker" "local" {}' >>/etc/instar/instard.hcl; systemctl enable --now instard`)
	s.awaitScript("the drivers of the release", `instar plan -var postgres=/ office.hcl || [ $? = 2 ]`)
	s.apply(1)
}

func (s *server) apply(number int) []string {
	s.t.Helper()
	s.run(fmt.Sprintf(`instar apply -yes -var postgres="$(echo /usr/lib/postgresql/*/bin)" -var release=%d office.hcl`,
		number))
	return s.awaitServing(office)
}

// upgrade installs this version and restarts it. Neither touches an instance, a request or a connection.
func (s *server) upgrade() {
	instances, processes, first := s.awaitServing(office), s.run(listProcesses), len(s.records())
	load, open := s.startWriters(), s.openStream()
	wasLimited := s.isLimited("^sleep") // not with systemd before 254
	s.install(s.current)
	s.awaitScript("the new daemon", `instar status -o json | grep -q '"version": *"`+version+`"'`)
	s.awaitScript("new drivers", `pids=$(`+listDrivers+`)
		for pid in $pids; do case $(readlink /proc/$pid/exe) in '' | *deleted*) echo "$pid is old"; exit 1 ;; esac; done`)
	s.restart()
	if wasLimited && !s.isLimited("^sleep") {
		s.t.Error("MemoryMax= of instard.service has lost its effect on an instance")
	}
	open.expectOpen()
	load.expectNoFailure()
	load.expectStored()
	if now := s.awaitServing(office); !slices.Equal(now, instances) || s.run(listProcesses) != processes {
		s.t.Errorf("instances were replaced: %v before, %v now", instances, now)
	}
	s.expectNoFailures(first)
	s.awaitMeasurements(instances)
}

// restart restarts the daemon. It must be ready when systemctl returns, and have the same drivers.
func (s *server) restart() {
	drivers := s.run(listDrivers)
	cursor := s.run(`journalctl -n 0 --show-cursor | sed -n 's/^-- cursor: //p'`)
	s.expect("instard answers right after a restart", `systemctl restart instard; instar status`)
	s.awaitServing(office)
	s.expectNone(`journalctl --after-cursor '`+cursor+`'`, "left-over process", "remains running after unit stopped")
	if now := s.run(listDrivers); now != drivers {
		s.t.Errorf("a restart changes the processes of the drivers from %q to %q", drivers, now)
	}
}

// isLimited reports whether the limit of the drop-in bounds the newest process that matches a pattern.
func (s *server) isLimited(pattern string) bool {
	limits := s.run(`group=$(cut -d : -f 3 /proc/$(pgrep -fn '` + pattern + `')/cgroup)
		while [ -n "$group" ]; do cat "/sys/fs/cgroup$group/memory.max" 2>/dev/null || true; group=${group%/*}; done`)
	return strings.Contains(limits, memoryMax)
}

func (s *server) awaitMeasurements(instances []string) {
	s.t.Helper()
	s.await("CPU and memory of all instances", func() error {
		load, err := s.api.Load(s.patiently(), "")
		if err != nil {
			return err
		}
		var measured []string
		for _, i := range load.Instances {
			if i.CPU != nil && i.Memory != nil && *i.Memory > 0 {
				measured = append(measured, i.Instance)
			}
		}
		slices.Sort(measured)
		if !slices.Equal(measured, instances) {
			return fmt.Errorf("%v are measured, want %v", measured, instances)
		}
		return nil
	})
}

// rollOut replaces instances of the release. Those of db and stubborn stay, so that the poweroff meets both kinds.
func (s *server) rollOut() {
	load, before := s.startWriters(), len(s.rows())
	instances := s.apply(2)
	load.expectNoFailure()
	s.expectLastRows(s.rows()[before:], false)
	s.expect("the old processes have ended", `[ "$(pgrep -xc clerk)" = 3 ]`)
	s.expect("no instance and no driver is in the cgroup of instard.service",
		`for pid in $(`+listProcesses+`; `+listDrivers+`); do
		if grep -H instard.service /proc/$pid/cgroup; then exit 1; fi
	done`)
	if !s.isLimited("^./clerk") {
		s.t.Error("MemoryMax= of instard.service has no effect on a new instance")
	}
	s.awaitMeasurements(instances)
}

// expectLastRows checks that each clerk got its own signal and its time, while what it calls was still there.
func (s *server) expectLastRows(rows []string, isOrdered bool) {
	s.t.Helper()
	rows = slices.DeleteFunc(rows, func(row string) bool { return !strings.HasSuffix(row, " stopped") })
	if !isOrdered {
		slices.Sort(rows)
	}
	if want := []string{"front stopped", "web stopped", "web stopped"}; !slices.Equal(rows, want) {
		s.t.Errorf("the last rows of the clerks are %q, want %q", rows, want)
	}
}

func (s *server) administer() {
	s.expect("a member of the group instar is an administrator",
		`useradd -G instar ada; runuser -u ada -- instar instance list | grep web-`)
	s.expect("other users are refused", `useradd bob; if runuser -u bob -- instar instance list; then exit 1; fi`)
	s.expect("instard check finds nothing in the way", `instard check >found || { cat found; exit 1; }; cat found
		for check in cgroups systemd docker; do grep -q "^ok  *$check " found; done
		if grep -E '^(warning|unchecked) +(cgroups|systemd|docker) ' found; then exit 1; fi`)
	s.expect("the warning about the drop-in has its priority",
		`journalctl -u instard -p warning..warning | grep MemoryMax`)
	s.expectNone(`journalctl -u instard -p warning`, "[INFO]", "is ready")
}

// losePower cuts the power under load. PostgreSQL recovers, and has every write that was acknowledged.
func (s *server) losePower() {
	load := s.startWriters()
	failOn(s.t, s.CutPower(s.patiently()))
	load.stop()
	s.boot(true)
	s.awaitServing(office)
	load.expectStored()
	s.expect("PostgreSQL had to recover", `grep 'automatic recovery in progress' `+databaseLog)
}

// bootWithoutDisk adds the disk with the volumes after instard has started. The database waits for it.
func (s *server) bootWithoutDisk() {
	load := s.startWriters()
	s.powerOff()
	load.stop()
	s.boot(false)
	s.awaitScript("the status to name the missing folder", `instar status | grep `+volumes)
	s.expect("nothing is written to the root disk in place of the volume",
		`[ -z "$(find `+volumes+` -type f | tee /dev/stderr)" ]`)
	failOn(s.t, s.AddDisk())
	s.awaitScript("the disk", `mountpoint `+volumes+` || mount `+volumes)
	s.awaitServing(office)
	load.expectStored()
}

// remove removes the package. What runs goes on.
func (s *server) remove() {
	load, open := s.startWriters(), s.openStream()
	if said := s.run("dpkg -r instar"); !strings.Contains(said, "teardown") {
		s.t.Errorf("the removal does not say how to end what runs:\n%s", said)
	}
	s.expect("the daemon has ended", `if pgrep -x instard; then exit 1; fi`)
	open.expectOpen()
	load.expectNoFailure()
}

// purge ends everything and deletes the data, except the volumes.
func (s *server) purge() {
	s.run(`echo 'instar instar/purge boolean true' | debconf-set-selections; DEBIAN_FRONTEND=noninteractive dpkg ` +
		`-P instar`)
	s.expectNone(`ps -eo comm; docker ps -a`, "instar", "clerk", "postgres", "sleep")
	s.expectNone(`ls /etc; find /etc/systemd -xtype l; systemctl list-units --state=running,failed`, "instar")
	s.expect("only the volumes are left", `if ls /var/lib/instar | grep -v ^volumes; then exit 1; fi`)
	s.expect("the database is there and was shut down",
		`/usr/lib/postgresql/*/bin/pg_controldata `+database+`/pg | grep 'state: *shut down$'`)
}

func (s *server) installAgain() {
	s.install(s.current)
	s.expect("instard answers as soon as systemctl returns", `systemctl enable --now instard; instar status`)
	s.expect("a new installation is prepared for a shutdown", `systemctl is-active instar-shutdown
		systemctl show -p ExecStop instar-shutdown | grep 'instard shutdown'`)
}
