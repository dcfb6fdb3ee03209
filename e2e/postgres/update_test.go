package postgres

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/instarhq/instar/e2e/lib/harness"
	"github.com/instarhq/instar/e2e/lib/machine"
	"github.com/instarhq/instar/e2e/lib/patroni"
	"github.com/instarhq/instar/e2e/soak"
	"github.com/instarhq/instar/sdk/kit/retry"
)

const (
	editConfig = "instar run pg-1 -- sh patroni.sh patronictl edit-config --force "

	// adaptModule also leaves the tasks of the archive to the test.
	adaptModule = patroni.Hasten + ` modules/postgres/*.hcl
		sed -i 's/archive ? "[^"]*"/archive ? "0 0 1 1 *"/' modules/postgres/pg.hcl
		`

	// longestPause is far more than a failover takes on a busy machine, and far less than the time limits of Patroni
	// and pgBackRest.
	longestPause = 90 * time.Second
)

// The failovers come after the update, because Patroni reads dcs.json only for a new database.
func TestVersion1UpdatesAndFailsOver(t *testing.T) {
	soak.Only(t)
	s := openSite(t, patroni.Options{})
	store := s.startStore()
	s.shell(`rm -r modules/postgres; mkdir modules/postgres
		git -c 'safe.directory=*' -C '` + harness.Built.Repository + `' archive \
			78789240:cmd/instar/internal/deploy/modules/postgres | tar -xC modules/postgres
		` + adaptModule + `cd modules/postgres; sums=$(sha256sum $(ls -A)); printf 'postgres 1\n%s\n' "$sums" >module.sum`)
	s.must(s.DeployWithArchive(t.Context()))
	s.startWriter()

	before := s.timeline()
	get, _, _ := strings.Cut(guide(t, "Updating the module", "sh")[0], "\n")
	s.shell(get + "\n" + adaptModule + applying)
	s.wantNoLoss("the update")
	if s.timeline() == before || s.query("show tcp_keepalives_count") != "4" {
		t.Fatal("the update has not replaced the primary")
	}

	s.step("a hanging store", func(s *site) {
		store.Pause.Lock()
		defer store.Pause.Unlock()

		s.fillPrimaryDisk()
		s.restartPrimary()

		s.stall(s.roles().Primary)
		s.wantShortPause("the stalled primary")
	})
	s.step("the status while the primary is down", (*site).watchDeadPrimary)

	// The archive has all that the store has missed, and the base backup of version 1 leads to its end.
	s.archiveSegment()
	s.shell("instar wait pg; instar task run pg archive-check; instar task run pg archive-restore-test")
}

// await is waittest.For with pauses, because the machines need the processor.
func (s *site) await(what string, check func() error) {
	s.Helper()
	ctx, cancel := context.WithTimeout(s.Context(), 4*time.Minute)
	defer cancel()

	for err := check(); err != nil; err = check() {
		if retry.Pause(ctx, time.Second) != nil {
			s.Fatalf("waiting for %s: %v", what, err)
		}
	}
}

// signalTitled sends a signal to the processes of PostgreSQL whose command line has a text.
func (s *site) signalTitled(m *machine.Machine, signal syscall.Signal, text string) {
	pids, err := s.Lab.ProcessesOf(s.Context(), m.Host, "postgres")
	s.must(err)

	for _, pid := range pids {
		title, _ := os.ReadFile(fmt.Sprintf("/proc/%d/cmdline", pid)) // a session may have ended
		if strings.Contains(string(title), text) {
			s.must(syscall.Kill(pid, signal))
		}
	}
}

// stall lets the primary's PostgreSQL hang in its shutdown. To Patroni, that looks like a long crash recovery.
func (s *site) stall(primary string) {
	m := s.machineOf(primary)
	s.signalTitled(m, syscall.SIGSTOP, "checkpointer")
	s.signalTitled(m, syscall.SIGINT, "--config-file")
	s.signalTitled(m, syscall.SIGTERM, "walsender")
}

// watchDeadPrimary delays the failover, so that Patroni keeps the leader's lock without PostgreSQL.
func (s *site) watchDeadPrimary() {
	primary := s.roles().Primary
	s.shell(editConfig + "-s primary_start_timeout=600")
	s.stall(primary)

	// By then, each member has repeated its probes.
	s.shell("until instar logs " + primary + " -tail 50 | grep '5[0-8][0-9] seconds until timeout'; do sleep 2; done")
	s.await("a true status", func() error {
		view, err := s.Contact().API.Ensemble(s.Context(), "pg")
		if err != nil {
			return err
		}
		for _, member := range view.Members {
			name, state := member.Service.Name, member.Membership
			if state.Primary || state.Ready == (name == primary) {
				return fmt.Errorf("%s is %+v", name, state)
			}
		}
		return nil
	})
	s.wantWords(s.shell("instar status pg || true"), "2 of 3 ready", "the primary's PostgreSQL is down")

	s.shell(editConfig + "-s primary_start_timeout=0")
	s.roles()
	s.wantNoLoss("the delayed failover")
}

// wantShortPause is wantNoLoss with a limit for the time without writes.
func (s *site) wantShortPause(event string) {
	s.Helper()
	cost, err := s.writer.Measure(s.Context())
	s.must(err)
	s.Logf("%s: %s", event, cost)
	if cost.Outage() > longestPause {
		s.Errorf("%s has stopped writes for %s", event, cost.Outage())
	}
}

// fillPrimaryDisk leaves no room for the WAL that waits for the archive. The old primary returns when it has room.
func (s *site) fillPrimaryDisk() {
	before := s.timeline()
	disk := filepath.Join(s.Dir, s.machineOf(s.roles().Primary).Name)
	s.shell(fmt.Sprintf("cd %s; fallocate -l $(($(df --output=avail -m . | tail -n 1) - 40))M ballast", disk))

	_, err := s.QueryAsSuperuser(s.Context(), `do $$ begin for i in 1..40 loop
		perform pg_create_restore_point('test'); perform pg_switch_wal(); end loop; end $$`)
	if err == nil {
		s.Fatal("the disk has room for all WAL")
	}
	s.awaitTrue(fmt.Sprintf("select left(pg_walfile_name(pg_current_wal_lsn()), 8) > '%08X'", before))
	s.wantShortPause("the full disk")

	s.must(os.Remove(filepath.Join(disk, "ballast")))
	s.roles()
	s.wantNoLoss("the return of the old primary")
}

// restartPrimary has no failover, so writes pause until the old server has ended.
func (s *site) restartPrimary() {
	s.shell("instar run pg-1 -- sh patroni.sh patronictl restart --force pg " + s.roles().Primary)
	s.wantShortPause("the restart")
	s.roles()
}
