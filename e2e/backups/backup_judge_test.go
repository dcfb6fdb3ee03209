package backups

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/instarhq/instar/e2e/lib/harness"
	"github.com/instarhq/instar/e2e/soak"
)

// backUpAfter runs a script in the volume, and returns the name of a new backup.
func backUpAfter(b *harness.BackedUp, script string) string {
	b.Helper()
	b.InVolume(script)
	b.Must("backup", "create")
	return lastJob(b).Name
}

func wantDamaged(b *harness.BackedUp, names ...string) {
	b.Helper()
	var got []string
	list := b.Must("backup", "list")
	for line := range strings.Lines(list) {
		if strings.Contains(line, "damaged") {
			got = append(got, strings.Fields(line)[0])
		}
	}
	if fmt.Sprint(got) != fmt.Sprint(names) {
		b.Fatalf("want %v as damaged:\n%s", names, list)
	}
}

// changePackOfLarge changes one bit of the file "large" in the store. Only reading finds that.
func changePackOfLarge(b *harness.BackedUp) {
	blob := strings.Fields(b.InVolume("sha256sum large"))[0] // restic does not split a file of this size
	found := restic(b, "find --show-pack-id --blob "+blob)
	pack := regexp.MustCompile(`belongs to pack (\w+)`).FindStringSubmatch(found)[1]
	harness.FailOn(b.T, b.Change(filepath.Join("data", pack[:2], pack), func(data []byte) { data[len(data)/2] ^= 1 }))
}

func TestBackupHealsAChangedPack(t *testing.T) {
	soak.Only(t)
	t.Parallel()
	for name, path := range map[string]string{
		"oldest": os.Getenv("PATH"),
		"newest": filepath.Dir(harness.DevelopmentTool(t, "restic")) + ":" + os.Getenv("PATH"),
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			checkChangedPack(newBackedUp(t, path))
		})
	}
}

func checkChangedPack(b *harness.BackedUp) {
	const write = "head -c 400K /dev/urandom >large"
	initBackups(b)
	first, second := backUpAfter(b, "rm -r t"), backUpAfter(b, write)
	changePackOfLarge(b)
	third := backUpAfter(b, "true")
	sum := b.InVolume("cksum large")

	b.FailsSaying([]string{"backup", "check"}, "damage in 2 backups")
	wantDamaged(b, third, second)
	b.FailsSaying([]string{"backup", "remove", first, "-yes"}, "newest complete")
	b.MustContain(b.Must("backup", "restore", "db", "-plan"), first)

	// The volume still has the data, so the next backup heals the earlier ones, too.
	b.MustContain(b.Must("backup", "create"), "1 damaged pack")
	wantDamaged(b)
	restic(b, "check --read-data")
	b.Must("backup", "check")

	// Data that the volume has no more is lost. The restore of a site avoids it.
	lost := backUpAfter(b, write)
	changePackOfLarge(b)
	b.MustFail("backup", "check")
	b.MustContain(b.Must(loseSite(b)...), "but that is damaged")
	b.MustContain(b.InVolume("cksum large"), sum)

	b.Must("backup", "resume")
	b.Must("backup", "create")
	wantDamaged(b, lost)
	b.MustContain(b.Must("status"), "damage in 1 backup")
	b.Must("backup", "remove", lost, "-yes")
	b.Must("backup", "check")
	restic(b, "check --read-data")
}

func TestScheduleFindsAChangedPack(t *testing.T) {
	soak.Only(t)
	t.Parallel()
	b := newBackedUp(t, os.Getenv("PATH"))
	initBackups(b)
	backUpAfter(b, "head -c 400K /dev/urandom >large")
	changePackOfLarge(b)

	b.Must("backup", "schedule", "often", "-at", "* * * * *", "-check-within", "1m")
	for _, isDamaged := range []bool{true, false} {
		b.Await(fmt.Sprint("the status shows damage: ", isDamaged), func() bool {
			stored, err := b.Node.API.BackupRepository(t.Context())
			return err == nil && len(stored.Failing) > 0 == isDamaged
		})
	}
	b.Must("backup", "schedule", "often", "-delete")
	lastJob(b)
	restic(b, "check --read-data")
}

// The first backup gets the tags that it has if the clock is 30 days ahead.
func TestBackupsAfterOneFromTheFutureAreNewer(t *testing.T) {
	soak.Only(t)
	t.Parallel()
	b := newBackedUp(t, os.Getenv("PATH"))
	initBackups(b)
	misdated := backUpAfter(b, "echo 1 >rows")
	right, wrong := lastJob(b).Created, time.Now().UTC().AddDate(0, 0, 30)
	restic(b, fmt.Sprintf("tag --tag index --remove time=%[1]s,order=%[1]s --add time=%s",
		right.Format(time.RFC3339Nano), wrong.Format(time.RFC3339)))
	b.Restart()

	backUpAfter(b, "echo 2 >>rows")
	newest := backUpAfter(b, "echo 3 >>rows")
	b.MustContain(b.Must("backup", "list"), "dated in the future")
	b.MustContain(b.Must("status"), "instar backup remove "+misdated)
	b.FailsSaying([]string{"backup", "remove", newest, "-yes"}, "newest complete")

	b.InVolume("rm rows")
	b.Must("backup", "restore", "db", "-yes")
	b.MustContain(b.InVolume("cat rows"), "1\n2\n3\n")
	b.Must(loseSite(b)...)
	b.MustContain(b.InVolume("cat rows"), "1\n2\n3\n")

	b.Must("backup", "resume")
	b.Must("backup", "remove", misdated, "-yes")
	if status := b.Must("status"); strings.Contains(status, "future") {
		t.Error(status)
	}
}
