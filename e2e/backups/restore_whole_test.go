package backups

import (
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/platform/volumedir/volumedirtest"
	"github.com/instarhq/instar/e2e/lib/harness"
	"github.com/instarhq/instar/e2e/lib/need"
	"github.com/instarhq/instar/e2e/soak"
)

// twoParts is the service db with a volume and a host directory. At each start, it notes the file "day" of both in a
// third directory, which no backup has.
type twoParts struct {
	*boundSite
	volumes, volume, source string
	random                  *rand.Rand
}

// mountDisk mounts a new file system of 1 GiB.
func mountDisk(t *testing.T, at string, mkfs ...string) {
	image := filepath.Join(t.TempDir(), "image")
	harness.FailOn(t, os.MkdirAll(at, 0o711))
	harness.Execute(t, "truncate", "-s", "1G", image)
	harness.Execute(t, need.Program(t, mkfs[0]), append(mkfs[1:], "-q", image)...)
	harness.Execute(t, "mount", "-o", "loop", image, at)
	t.Cleanup(func() { _ = unix.Unmount(at, unix.MNT_DETACH) })
}

func newTwoParts(t *testing.T, mkfs ...string) *twoParts {
	s := &twoParts{boundSite: newBoundSite(t), random: rand.New(rand.NewPCG(99, 0))}
	s.volumes = s.Node.DataDir() + "/volumes"
	s.volume, s.source = s.volumes+"/db/rows/1", s.disk+"/uploads"
	mountDisk(t, s.volumes, mkfs...)

	s.ApplyDeclarations(fmt.Sprintf(`service "db" {
  compute "process" {
    target  = "local"
    user    = "daemon"
    command = ["sh", "-c", "echo $(cat rows/day)+$(cat uploads/day) >>log/starts; exec sleep 3600"]
  }
  volume "rows" { path = "rows" }
  volume "uploads" {
    path   = "uploads"
    source = %q
  }
  volume "log" {
    path   = "log"
    source = %q
  }
  rollout { bake = "0s" }
}`, s.source, s.disk+"/pg"))
	s.Must("backup", "init", s.repository, "-password-file", s.password, "-exclude", "db/log")
	return s
}

// work changes both parts, and returns their sums.
func (s *twoParts) work(day string) string {
	for _, dir := range []string{s.volume, s.source} {
		volumedirtest.ChangeAtRandom(dir, s.random, 20)
		harness.FailOn(s.T, os.WriteFile(dir+"/day", []byte(day), 0o644))
	}
	return s.sums()
}

func (s *twoParts) sums() string {
	return volumedirtest.Sums(s.T, s.volume) + "\n" + volumedirtest.Sums(s.T, s.source)
}

// wantData waits until the service runs. It must have some data, and must never have seen parts of different days.
func (s *twoParts) wantData(what, sums string) {
	s.Helper()
	s.Await("db runs after "+what, func() bool {
		view, err := s.Node.API.Service(s.Context(), "db", 0)
		return err == nil && view.Healthy == 1
	})
	if got := s.sums(); got != sums {
		s.Fatalf("after %s, db has:\n%s\nwant:\n%s", what, got, sums)
	}

	for start := range strings.FieldsSeq(s.words("cat pg/starts")) {
		if rows, uploads, _ := strings.Cut(start, "+"); rows != uploads {
			s.Fatalf("after %s, db has started with the rows of %s and the uploads of %s", what, rows, uploads)
		}
	}
}

// fill leaves some bytes free on the disk of the volume.
func (s *twoParts) fill(left int64) (empty func()) {
	volumedirtest.Shell(s.T, s.volumes, "sync -f .")
	free, _ := volumedirtest.Free(s.T, s.volumes)
	volumedirtest.Shell(s.T, s.volumes, fmt.Sprintf("fallocate ballast -l %d || true", free-left))
	return func() { volumedirtest.Shell(s.T, s.volumes, "rm -f ballast; sync -f .") }
}

func (s *twoParts) lastJob() core.BackupJobView {
	return lastJob(&harness.BackedUp{Cluster: s.Cluster})
}

// isRestoreStep matches the event in which a part, or the restore of the volume, gets a state: "source restoring".
func isRestoreStep(step string) func(core.Event) bool {
	return func(e core.Event) bool {
		var object struct{ Source, State string }
		_ = json.Unmarshal(e.Object, &object) // a deletion has none

		subject := map[core.Kind]string{core.KindBackupTransfer: "volume", core.KindVolumeRestore: "switch"}[e.Kind]
		if e.Kind == core.KindBackupTransfer && object.Source != "" {
			subject = "source"
		}
		return step == subject+" "+object.State
	}
}

var restoreSteps = []string{
	"source fetching", "volume fetching", "volume fetched", "source restoring", "source done",
	"switch waiting", "switch ready", "switch restoring", "switch restored",
}

var restoreDB = []string{"backup", "restore", "db", "-yes"}

func TestServiceGetsAllItsDataOrNone(t *testing.T) {
	soak.Only(t)
	t.Parallel()
	for _, system := range []string{"ext4", "btrfs"} {
		t.Run(system, func(t *testing.T) {
			t.Parallel()
			s := newTwoParts(t, "mkfs."+system)
			monday := s.work("monday")
			s.Must("backup", "create")

			t.Log("the volume cannot be renamed, and the directory is replaced already")
			friday := s.work("friday")
			s.words("chattr +a " + s.volume)
			t.Log(s.MustFail(restoreDB...))
			s.wantData("a failure", friday)
			s.Crash("the undo", isRestoreStep("source undoing"), restoreDB...)
			s.MustContain(s.lastJob().Failure, "its former files are back")
			s.wantData("a crash in the undo", friday)
			s.words("chattr -a " + s.volume)

			for _, step := range restoreSteps {
				s.work("friday")
				s.Crash(step, isRestoreStep(step), restoreDB...)
				if job := s.lastJob(); job.Failure != "" {
					t.Fatalf("after a crash at %s: %s", step, job.Failure)
				}
				s.wantData("a crash at "+step, monday)
				s.restoreOnAFullDisk(step, monday)
			}
		})
	}
}

func (s *twoParts) restoreOnAFullDisk(step, saved string) {
	want := s.work("friday")
	after, ended := s.Seq(), s.Start(restoreDB...)
	s.Event(after, step, isRestoreStep(step))
	empty := s.fill(-1 << 30) // also what is reserved for root
	<-ended
	job := s.lastJob()
	empty()

	s.Logf("a full disk at %s: %s", step, job.Failure)
	if job.Failure == "" {
		want = saved
	}
	s.wantData("a full disk at "+step, want)
}

func TestRestoreNeedsRoomOnlyForItsData(t *testing.T) {
	soak.Only(t)
	t.Parallel()
	s := newTwoParts(t, "mkfs.ext4", "-m0")
	free, _ := volumedirtest.Free(t, s.volumes)
	s.words(fmt.Sprintf("yes | head -c %d >%s/table", free*46/100, s.volume))
	monday := s.work("monday")
	s.Must("backup", "create")
	s.Await("the snapshot of the backup is deleted", func() bool { return len(s.SnapshotsOf("db")) == 0 })

	t.Log("a volume that fills 45 % of its disk is restored, and that is undone")
	s.work("friday")
	friday := volumedirtest.Sums(t, s.volume)
	if _, out := s.Instar("cluster", "check"); strings.Contains(out, "could not be restored") {
		t.Errorf("there is room:\n%s", out)
	}
	undo := regexp.MustCompile(`instar (volume restore db \w+)`).FindStringSubmatch(s.Must(restoreDB...))
	s.wantData("the restore", monday)
	s.words("printf friday >uploads/day")
	out := s.Must(append(strings.Fields(undo[1]), "-yes")...)
	s.MustContain(out, "no room for a copy", "what it replaced is snapshot")
	if volumedirtest.Sums(t, s.volume) != friday {
		t.Fatal("the restore is not undone")
	}

	t.Log("all that is lacking is said before the fetch")
	current, last := s.sums(), s.lastJob().Name
	lacks := []string{"no room", "MiB are free", "-in-place", "cannot be undone"}
	_, out = s.Instar("cluster", "check")
	s.MustContain(out, append(lacks, "db could not be restored on node n1")...)
	s.FailsSaying([]string{"backup", "restore", "db", "-plan"}, lacks...)
	s.words("mv uploads moved; ln -s " + t.TempDir() + " uploads")
	s.FailsSaying(restoreDB, "no room", "does not let services use")
	s.words("rm uploads; mv moved uploads")
	if job := s.lastJob(); job.Name != last {
		t.Errorf("a job has begun: %+v", job)
	}

	t.Log("nothing is deleted for a backup that cannot be read")
	inPlace := slices.Concat(restoreDB, []string{"-in-place"})
	repair := s.damageDay("monday")
	s.FailsSaying(slices.Concat(inPlace, []string{"-volume", "rows"}), "its current data stays")
	s.wantData("a damaged backup", current)
	repair()

	t.Log("a restore in place continues after a crash")
	s.Must(slices.Concat(inPlace, []string{"-plan"})...)
	s.Crash("the fetch", isRestoreStep("volume fetching"), inPlace...)
	if job := s.lastJob(); job.Failure != "" {
		t.Fatal(job.Failure)
	}
	s.wantData("the restore in place", monday)
}

// The new machine has Friday's uploads from a disk that has survived, and no room for Monday's rows.
func TestSiteStartsAServiceOnlyWithAllItsData(t *testing.T) {
	soak.Only(t)
	t.Parallel()
	s := newTwoParts(t, "mkfs.ext4", "-m0")
	s.words("yes | head -c 200M >" + s.volume + "/table")
	monday := s.work("monday")
	s.Must("backup", "create")
	s.work("friday")

	harness.FailOn(t, unix.Unmount(s.volumes, unix.MNT_DETACH))
	s.replaceMachine("rm pg/starts", "n1", s.disk)
	s.volumes = s.Node.DataDir() + "/volumes"
	s.volume = s.volumes + "/db/rows/1"
	mountDisk(t, s.volumes, "mkfs.ext4", "-m0")
	empty := s.fill(150 << 20)

	restore := slices.Concat(s.guideCommands()[0], []string{"-config", s.config, "-data-dir", s.Node.DataDir()})
	before, after, _ := strings.Cut(s.MustFail(restore...), "restoring the state")
	s.MustContain(before, "the data of db needs 20", "are free below "+s.volumes)
	s.MustContain(after, "no room")
	s.want("ls pg", "rows")

	empty()
	s.Must(restore...)
	s.wantData("the second attempt", monday)
}

// damageDay changes the pack that has the file "day" of the backup, and returns a function that repairs it.
func (s *twoParts) damageDay(day string) (repair func()) {
	blob := fmt.Sprintf("%x", sha256.Sum256([]byte(day)))
	found := s.words(fmt.Sprintf("restic --no-cache --no-lock -r %s -p %s find --show-pack-id --blob %s",
		s.repository, s.password, blob))
	id := regexp.MustCompile(`belongs to pack (\w{64})`).FindStringSubmatch(found)[1]

	pack := filepath.Join(s.repository, "data", id[:2], id)
	intact, err := os.ReadFile(pack)
	harness.FailOn(s.T, errors.Join(err, os.WriteFile(pack, make([]byte, len(intact)), 0o600)))
	return func() { harness.FailOn(s.T, os.WriteFile(pack, intact, 0o600)) }
}
