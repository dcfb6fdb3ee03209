package drills

import (
	"fmt"
	"os"
	"os/exec"
	"strings"
	"testing"

	"github.com/instarhq/instar/e2e/lib/harness"
	"github.com/instarhq/instar/e2e/lib/need"
	"github.com/instarhq/instar/e2e/lib/node"
	"github.com/instarhq/instar/e2e/lib/patroni"
	"github.com/instarhq/instar/e2e/lib/restickeys"
	"github.com/instarhq/instar/e2e/soak"
	"github.com/instarhq/instar/sdk/kit/waittest"
)

// countsInvoices adds a task for drills to the module's proxy.
const countsInvoices = `service "db" {
  task "invoices" {
    when    = "drill"
    command = ["sh", "-c", "psql -d app -Atc 'select count(*) from invoices' | grep -x 1000"]
  }
}`

// patroniSite runs the module postgres. Its judge is psql.
type patroniSite struct {
	*patroni.Site
	host int // the index of the machine that psql uses
}

func (s *patroniSite) shell(t *testing.T, script string) string {
	t.Helper()
	out, err := s.Shell(t.Context(), script)
	harness.FailOn(t, err)
	t.Logf("%s\n%s", script, out)
	return out
}

// psql runs a statement as soon as the proxy has found the primary.
func (s *patroniSite) psql(t *testing.T, statement string) (answer string) {
	t.Helper()
	m := s.Machines[s.host]
	run := func(statement string) error {
		words := m.Wrap("timeout", "120", "psql", "-XAtq", s.URL(m).String(), "-c", statement)
		out, err := exec.CommandContext(t.Context(), words[0], words[1:]...).CombinedOutput()
		answer = strings.TrimSpace(string(out))
		return err
	}

	waittest.Until(t, "the database answers", func() bool { return run("select 1") == nil })
	if err := run(statement); err != nil {
		t.Fatalf("%s: %v: %s", statement, err, answer)
	}
	return answer
}

// wantInvoices also writes, which needs a synchronous standby.
func (s *patroniSite) wantInvoices(t *testing.T) {
	t.Helper()
	if got := s.psql(t, "update invoices set n = n; select count(*), sum(n) from invoices"); got != "1000|500500" {
		t.Errorf("the invoices are %s, want those of the backup", got)
	}
}

// The backup is made under writes, so each member of etcd has another instant.
func TestPostgresEnsembleComesBack(t *testing.T) {
	soak.Only(t)
	need.Root(t)
	need.Processor(t)
	repository, password := harness.ResticPlace(t)
	programs := t.TempDir()
	t.Setenv("PATH", programs+":"+os.Getenv("PATH"))
	opened, err := patroni.Open(t.Context(), patroni.Options{Bin: harness.Built.Bin, Hasty: true})
	t.Cleanup(func() { harness.FailOn(t, opened.Close()) })
	harness.FailOn(t, err)
	s := &patroniSite{Site: opened}
	step := func(name string, do func(*testing.T)) {
		t.Run(name, func(t *testing.T) {
			t.Cleanup(func() {
				if t.Failed() {
					node.SaveLogs(t, []byte(s.Logs()))
				}
			})
			do(t)
		})
	}

	s.Overlays = countsInvoices
	store, err := patroni.StartStore(t.Context(), t.TempDir())
	harness.FailOn(t, err)
	t.Cleanup(store.Close)
	harness.FailOn(t, store.Serve(t.Context(), s.Site))
	harness.FailOn(t, s.DeployWithArchive(t.Context()))
	s.psql(t, "create table invoices as select generate_series(1, 1000) n")
	writer, err := s.StartWriter(t.Context())
	harness.FailOn(t, err)
	keys, err := restickeys.Create(repository, harness.ResticPassword, programs)
	harness.FailOn(t, err)
	s.shell(t, fmt.Sprintf("instar backup init %s -password-file %s", repository, password))
	harness.FailOn(t, keys.Close())
	s.shell(t, "instar backup create")
	writer.Stop()

	step("one standby is saved", func(t *testing.T) {
		roles, err := s.AwaitRoles(t.Context())
		harness.FailOn(t, err)
		primary, err := s.MachineOf(t.Context(), roles.Primary)
		harness.FailOn(t, err)

		out := s.shell(t, fmt.Sprintf("restic --no-cache -r %s -p %s snapshots --json", repository, password)+
			" --tag service=pg-1 --tag service=pg-2 --tag service=pg-3")
		if strings.Count(out, `"hostname"`) != 1 || strings.Contains(out, `"hostname":"`+primary.Name) {
			t.Errorf("want one restic snapshot, and not from %s", primary.Name)
		}
	})

	step("deleted rows return", func(t *testing.T) {
		// etcd then remembers another primary, a later timeline, and a position far ahead of the backup.
		s.psql(t, "delete from invoices; create table filler as select generate_series(1, 400000)")
		roles, err := s.AwaitRoles(t.Context())
		harness.FailOn(t, err)
		s.shell(t, "instar service restart -wait "+roles.Primary+"; instar wait pg")

		s.shell(t, "instar backup restore pg -yes -timeout 3m; instar status pg")
		s.wantInvoices(t)
		_, err = s.AwaitRoles(t.Context())
		harness.FailOn(t, err)
		s.wantInvoices(t)
	})

	step("they return into a database that was declared again", func(t *testing.T) {
		s.Inputs["archive"] = "false" // with it, an empty pg would refuse to start
		harness.FailOn(t, s.Declare())
		s.shell(t, `for name in db pg etcd; do instar service delete $name -yes -wait; done
			for name in {pg,etcd}-{1,2,3}; do instar volume remove $name/data -yes; done
			instar apply . -yes; instar backup restore pg -yes -timeout 3m`)
		s.wantInvoices(t)
	})

	step("a drill", func(t *testing.T) {
		out := strings.Join(strings.Fields(s.shell(t, "instar backup drill pg db -timeout 5m")), " ")
		for _, want := range []string{"passed: db", "task archive-restore-test did not run"} {
			if !strings.Contains(out, want) {
				t.Errorf("the report lacks %q", want)
			}
		}
	})

	step("a lost site serves on one node", func(t *testing.T) {
		for _, m := range s.Machines[:patroni.Size] {
			harness.FailOn(t, m.PowerOff(t.Context()))
		}
		_, err := s.Cluster.Add(t.Context())
		harness.FailOn(t, err)
		s.host = patroni.Size

		s.shell(t, fmt.Sprintf("instar backup restore -all -yes -timeout 4m -repository %s -password-file %s",
			repository, password))
		s.wantInvoices(t)
		s.shell(t, "(instar task run pg archive-backup || true) | grep 'pg archives nothing'")
		out := strings.Join(strings.Fields(s.shell(t, "instar status pg; ! instar cluster check")), " ")
		for _, want := range []string{"3 of 3 ready", "on one node, n4", "pg-2 and pg-3, and have no majority"} {
			if !strings.Contains(out, want) {
				t.Errorf("the output lacks %q", want)
			}
		}
	})
}

// A healthy member may not have opened its data. The probe of this one fails on damaged data, but only in a drill.
const probedEnsemble = `service "kv" {
  compute "process" { command = ["sleep", "360%d"] }
  volume "data" { path = "data" }
  rollout {
    bake              = "0s"
    progress_deadline = "45s"
  }
  ensemble {
    size           = 2
    allow_together = true
    ready "command" {
      command = ["sh", "-c", "test ! -e data/damaged -o -z \"$INSTAR_DRILL\""]
      timeout = "20s"
    }
  }
}`

func TestDrillNeedsReadyMembers(t *testing.T) {
	soak.Only(t)
	t.Parallel()
	s := newSite(t, processTarget)
	s.ApplyDeclarations(fmt.Sprintf(probedEnsemble, 1))
	s.backUp()
	s.expect(0, "apply -rehearse "+harness.Declare(t, fmt.Sprintf(probedEnsemble, 2)), "change works", "a rollback works")

	volume, err := s.Node.API.Volume(t.Context(), "kv-2", "data")
	harness.FailOn(t, err)
	harness.ScriptIn(t, volume.Directory, "touch damaged")
	s.Must("backup", "create")
	s.expect(1, "backup drill kv", "kv-2 is not ready")
}
