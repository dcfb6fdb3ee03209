package drills

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/api/client"
	"github.com/instarhq/instar/e2e/lib/harness"
	"github.com/instarhq/instar/e2e/lib/lab"
	"github.com/instarhq/instar/e2e/lib/need"
	"github.com/instarhq/instar/e2e/lib/seaweed"
	"github.com/instarhq/instar/e2e/soak"
)

// A service that is bound to its node, its user and a directory starts in the sandbox, with the files of the backup. It
// changes neither those of production nor the repository.
func TestDrillIsIsolated(t *testing.T) {
	soak.Only(t)
	t.Parallel()
	need.Root(t)
	source, err := os.MkdirTemp("/var/tmp", "drill-source-") //nolint:usetesting // a sandbox does not see /dev/shm
	harness.FailOn(t, err)
	t.Cleanup(func() { harness.FailOn(t, os.RemoveAll(source)) })
	harness.ScriptIn(t, source, "touch saved; chown nobody .")

	s := newSite(t, fmt.Sprintf("volumes { allow = [%q] }\ncompute \"process\" \"own\" { user = \"nobody\" }\n", source))
	s.SetSecretValue("word", "hidden", "files")
	s.ApplyDiary(harness.Diary{Name: "cache", Volume: "data", Word: "x"})
	s.ApplyDiary(harness.Diary{
		Name: "files", Volume: "data", Word: "x", InVolume: fmt.Sprintf("source = %q\nshared = true", source),
		More: `env = { WORD = secret.word }
			instances = "single"
			depends_on = ["cache"]
			constraint {
			  attribute = "node.name"
			  value     = "n1"
			}
			` + drillTask(`set -x; test "$INSTAR_DRILL $WORD $(id -un)" = "1 hidden nobody"
				test ! -e data/newer; rm data/saved`),
	})
	s.backUp("-exclude", "cache/*")
	harness.ScriptIn(t, source, "touch newer")
	s.ApplyDiary(harness.Diary{Name: "later", Volume: "data", Word: "x"})

	list := "find . " + source + " -printf '%p %s %T@\\n'"
	before := harness.ScriptIn(t, s.repository, list)
	s.expect(0, "backup drill", "files: passed; the data was", "cache: not tested: no backup has its data",
		"later: not tested")
	if after := harness.ScriptIn(t, s.repository, list); after != before {
		t.Errorf("the files have changed from\n%s\nto\n%s", before, after)
	}

	s.expect(1, "backup drill flies", `"flies"`)
	s.Must("secret", "rotate-key", "-yes")
	s.expect(1, "backup drill files", "files: not tested", "instar backup create")
	s.secondSite(0, nil, "files")
}

// A failure is known everywhere until a drill of that service passes.
func TestFailedDrillIsReported(t *testing.T) {
	soak.Only(t)
	t.Parallel()
	s := newSite(t, processTarget)
	good := harness.Diary{Name: "good", Volume: "data", Word: "x"}
	bad := harness.Diary{Name: "bad", Volume: "data", Word: "x"}
	s.ApplyDiary(good)
	s.ApplyDiary(bad)
	harness.ScriptIn(t, s.Node.DataDir(), "cd volumes/bad/data/1; rm log; mkdir log")
	s.backUp()
	s.Must("policy", "apply", "-yes", harness.Declare(t, `policy "drilled" {
		level   = "deny"
		require = "service.drill_age < duration('48h')"
		message = "data needs a recent drill"
	}`))

	s.expect(1, "backup drill", "bad: failed: ", "exited with status 2", "Is a directory", "good: started")
	s.expect(0, "backup drill good")
	for _, command := range []string{"status", "cluster check"} {
		_, out := s.Instar(strings.Fields(command)...)
		s.MustContain(strings.Join(strings.Fields(out), " "), "the drill of bad at", "instar backup drill bad")
	}
	report := filepath.Join(s.Dir, "report.html")
	s.Must("report", "create", "-framework", "soc2", "-from", "1h", "-out", report)
	s.Must("report", "verify", report)
	s.MustContain(harness.ScriptIn(t, s.Dir, "cat report.html"), "data not checked; the data was", "exited with status 2")

	good.Word, bad.Word = "y", "y"
	s.expect(2, "plan "+good.Write(t, s.Dir))
	s.expect(1, "plan "+bad.Write(t, s.Dir), "data needs a recent drill")
	s.Await("the metric of the alert", func() bool {
		metrics, err := s.Node.API.Metrics(t.Context())
		return err == nil && strings.Contains(string(metrics), `instar_problem{code="drill_failed"`)
	})

	harness.ScriptIn(t, s.Node.DataDir(), "rmdir volumes/bad/data/1/log")
	s.ScheduleNow("often", "-drill-service", "bad")
	s.Await("a scheduled drill to end the problem", func() bool {
		problems, err := s.Node.API.Problems(t.Context(), "")
		isOfDrill := func(r core.Risk) bool { return r.Code == core.ProblemDrillFailed }
		return err == nil && !slices.ContainsFunc(problems.Items, isOfDrill)
	})
	s.WantExit(2, "", "plan", bad.Write(t, s.Dir))
}

// Backups of damaged data must not displace the last one that works.
func TestLastGoodBackupDoesNotExpire(t *testing.T) {
	soak.Only(t)
	t.Parallel()
	s := newSite(t, processTarget)
	s.ApplyDiary(harness.Diary{Name: "db", Volume: "data", Word: "x"})
	s.backUp()
	awaitDrill := func(outcome core.DrillOutcome) (last core.LastDrill) {
		s.Await("a drill that has "+string(outcome), func() bool {
			repository, err := s.Node.API.BackupRepository(t.Context())
			last = repository.Drills["db"]
			return err == nil && last.Outcome == outcome
		})
		return last
	}

	s.ScheduleNow("often", "-keep-last", "1", "-drill")
	awaitDrill(core.DrillStarted)
	harness.ScriptIn(t, s.Node.DataDir(), "cd volumes/db/data/1; rm log; mkdir log")
	s.ScheduleNow("often", "-keep-last", "1", "-drill")
	good := awaitDrill(core.DrillFailed).GoodBackup

	s.Must("backup", "schedule", "often", "-at", "@yearly")
	_, status := s.Instar("status")
	s.MustContain(status, good)
	s.expect(1, "backup remove -yes "+good, "the last backup with a good drill of db")
	s.Must("backup", "restore", "db", "-from", good, "-yes")
	harness.ScriptIn(t, s.Node.DataDir(), "test -f volumes/db/data/1/log")

	s.Must("backup", "create")
	s.Must("backup", "drill", "db")
	s.Must("backup", "remove", "-yes", good)

	s.Must("backup", "create")
	s.Must("backup", "remove", "-yes", awaitDrill(core.DrillStarted).GoodBackup)
	if deleted := awaitDrill(core.DrillStarted).GoodBackup; deleted != "" {
		t.Errorf("a failed drill would recommend the deleted backup %s", deleted)
	}
}

func TestSecondSite(t *testing.T) {
	soak.Only(t)
	t.Parallel()
	s := newSite(t, processTarget)
	store, err := seaweed.Start(t.Context(), t.TempDir())
	harness.FailOn(t, err)
	t.Cleanup(store.Close)
	s.repository = "s3:" + store.Endpoint + "/backups"
	credentials := strings.Fields(seaweed.Credentials)

	s.SetSecretValue("word", "hidden", "db")
	s.ApplyDiary(harness.Diary{
		Name: "db", Volume: "data", Word: "x",
		More: "env = { WORD = secret.word }\n" + drillTask(`test "$WORD$AWS_ACCESS_KEY_ID" = hidden`),
	})
	s.backUp("-env-file", harness.Declare(t, seaweed.Credentials))
	s.expect(0, "backup drill", "db: passed")

	report := s.secondSite(1, credentials, "-max-age", "1s")
	s.MustContain(report.Failure, "-max-age is 1s")
	if len(report.Services) != 1 || report.Services[0].Outcome != core.DrillPassed {
		t.Errorf("with the operator's password: %+v", report)
	}
	s.MustContain(s.secondSite(1, credentials, "-password-file", harness.Declare(t, "guess")).Failure, "wrong password")
}

func TestDrillHasLimits(t *testing.T) {
	soak.Only(t)
	t.Parallel()
	need.Root(t)
	disk := t.TempDir()
	harness.Execute(t, "mount", "-t", "tmpfs", "-o", "size=256m", "small", disk)
	t.Cleanup(func() { harness.FailOn(t, syscall.Unmount(disk, 0)) })

	s := newSite(t, processTarget+fmt.Sprintf("drills {\ndir = %q\nmemory = \"768MiB\"\n}\n", disk))
	for name, more := range map[string]string{
		"large":   "",
		"damaged": "",
		"hungry":  drillTask("dd if=/dev/zero of=/dev/null bs=1G count=1"),
		"growing": drillTask("head -c 256M /dev/zero >$TMPDIR/file || sleep 600"),
	} {
		s.ApplyDiary(harness.Diary{Name: name, Volume: "data", Word: "x", More: more})
	}
	harness.ScriptIn(t, s.Node.DataDir(), "head -c 240M /dev/zero >volumes/large/data/1/file")
	s.backUp()

	s.expect(1, "backup drill large", "no room on the disk", "the drill needs 265 MiB")
	s.expect(1, "backup drill growing", "no room on the disk")
	s.expect(1, "backup drill hungry", "lack of memory; the limit of the drill is 768 MiB")
	s.MustContain(s.secondSite(1, nil, "-timeout", "1s").Failure, "timeout of 1s")

	harness.ScriptIn(t, s.Node.DataDir(),
		"cd volumes; rm large/data/1/file; head -c 12M /dev/urandom >damaged/data/1/file")
	s.Must("backup", "create")
	harness.ScriptIn(t, s.repository, "yes | dd seek=99 count=1 conv=notrunc of=$(ls -S data/*/* | head -n 1)")
	s.expect(1, "backup drill damaged", "damaged: failed: volume damaged/data is not restored")
	if left, _ := os.ReadDir(disk); len(left) > 0 {
		t.Errorf("left behind: %v", left)
	}
}

// The sandbox of a killed leader goes without a restart, and the next leader begins the drill again.
func TestDrillOutlivesItsLeader(t *testing.T) {
	soak.Only(t)
	t.Parallel()
	m, ctx := harness.NewMembersBy(t, harness.Built.Bin, (*lab.Lab).Enter)
	leader, err := m.Leader(ctx)
	harness.FailOn(t, err)
	victim := m.Nodes[leader]
	s := &site{Cluster: &harness.Cluster{T: t, Node: victim, Dir: t.TempDir()}}
	s.repository, s.password = harness.ResticPlace(t)
	harness.Serve(ctx, t, m)
	s.ApplyDiary(harness.Diary{Name: "db", Volume: "data", Word: "x", InVolume: "copies = 2", More: drillTask("sleep 3")})
	s.backUp()

	job, err := s.Node.API.DrillBackup(ctx, client.Write{}, core.BackupDrillRequest{})
	harness.FailOn(t, err)
	s.Await("the services to run in the sandbox", func() bool {
		view, _ := s.Node.API.BackupJob(ctx, job.Name) // it is asked again
		return view.Progress == "checking db" || !view.Ended.IsZero()
	})
	sandboxes := sandboxesOf(victim)
	if len(sandboxes) != 1 {
		t.Fatalf("the leader has the sandboxes %v\n%s", sandboxes, s.Must("backup", "status"))
	}
	harness.FailOn(t, victim.Kill())
	s.Node = m.Nodes[(leader+1)%3]

	s.Await("its sandbox to go", func() bool { return !harness.Exists(sandboxes[0]) })
	if left := harness.Execute(t, "find", "/sys/fs/cgroup", "-maxdepth", "2", "-ignore_readdir_race",
		"-name", filepath.Base(sandboxes[0])); left != "" {
		t.Errorf("left behind: %s", left)
	}
	_, err = m.Leader(ctx, fmt.Sprint("n", leader+1))
	harness.FailOn(t, err)
	s.expect(0, "backup drill -job "+job.Name, "db: passed", "hello: started")

	harness.FailOn(t, os.MkdirAll(filepath.Join(sandboxes[0], "d"), 0o700)) // as after a power cut
	harness.FailOn(t, victim.Start(ctx))
	s.Await("the start to remove an old sandbox", func() bool { return !harness.Exists(sandboxes[0]) })
}

// The hint of a drill that does not fit ends its problem.
func TestServicesAreDrilledInTurn(t *testing.T) {
	soak.Only(t)
	t.Parallel()
	need.Root(t)
	disk := t.TempDir()
	harness.Execute(t, "mount", "-t", "tmpfs", "-o", "size=256m", "small", disk)
	t.Cleanup(func() { harness.FailOn(t, syscall.Unmount(disk, 0)) })

	s := newSite(t, processTarget+fmt.Sprintf("drills { dir = %q }\n", disk))
	for _, name := range []string{"first", "second"} {
		s.ApplyDiary(harness.Diary{Name: name, Volume: "data", Word: "x"})
		harness.ScriptIn(t, s.Node.DataDir(), "yes | head -c 120M >volumes/"+name+"/data/1/file")
	}
	s.backUp()

	const problem = "the backups are not tested"
	s.expect(1, "backup drill", "name fewer services")
	s.expect(0, "backup drill first")
	s.expect(0, "status", problem)
	s.expect(0, "backup drill second")
	if status := s.Must("status"); strings.Contains(status, problem) {
		t.Error(status)
	}
}
