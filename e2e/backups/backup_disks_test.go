package backups

import (
	"regexp"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/instarhq/instar/e2e/soak"
)

func TestBackupNamesAMissingDiskInADirectory(t *testing.T) {
	soak.Only(t)
	t.Parallel()
	s := newBoundSite(t)
	mountDisk(t, s.disk+"/pg/archive", "mkfs.ext4")
	s.words("echo old >pg/archive/rows")
	s.ApplyDeclarations(s.service("db", "pg", false, ""))
	s.backUp()

	s.words("mkdir away; mount --bind pg/archive away; umount pg/archive")
	t.Cleanup(func() { _ = unix.Unmount(s.disk+"/away", unix.MNT_DETACH) })
	for range 2 { // the failure does not become the last backup
		s.FailsSaying([]string{"backup", "create"}, "lacks", s.disk+"/pg/archive is on another file system")
	}
	s.words("mount --bind away pg/archive")
	s.Must("backup", "create")

	s.words("umount pg/archive")
	accept := regexp.MustCompile(`run there: (rm \S+)`).FindStringSubmatch(s.MustFail("backup", "create"))
	s.words(accept[1])
	s.Must("backup", "create")
}
