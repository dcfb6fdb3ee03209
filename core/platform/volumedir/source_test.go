package volumedir_test

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/platform/volumedir"
)

func TestFileSystemsAreComparedByMountPointAndAge(t *testing.T) {
	found, err := volumedir.FileSystemOf("/proc/sys/kernel")
	if err != nil || found.Mount == "/" || found.Created != 0 {
		t.Errorf("a directory in /proc is on %+v, %v", found, err)
	}
	disk := volumedir.FileSystem{Mount: "/srv/disk", Created: 7}
	for other, same := range map[volumedir.FileSystem]bool{
		disk: true, {Mount: "/srv/disk"}: true, {Mount: "/srv/disk", Created: 8}: false, {Mount: "/", Created: 7}: false,
	} {
		if disk.IsSame(other) != same {
			t.Errorf("%+v is the same: %t", other, !same)
		}
	}
}

// The data follows a volume through several renames, also if the node has seen none but the last.
func TestMoveFindsTheDataUnderAnyFormerName(t *testing.T) {
	d := volumedir.Dir(filepath.Join(t.TempDir(), "volumes"))
	if err := os.MkdirAll(filepath.Join(d.Volume("a", "data", 1), "rows"), 0o700); err != nil {
		t.Fatal(err)
	}
	names := []core.VolumeName{{Service: "a", Name: "data", Number: 1}, {Service: "b", Name: "data", Number: 1}}
	v := &core.Volume{Service: "c", Name: "files", Number: 2, Former: &core.VolumeHistory{Names: names}}
	for range 2 {
		if err := d.Move(v); err != nil {
			t.Fatal(err)
		}
	}
	if _, err := os.Stat(filepath.Join(d.Volume("c", "files", 2), "rows")); err != nil {
		t.Error(err)
	}
	if info, err := os.Stat(string(d)); err != nil || info.Mode().Perm() != 0o711 {
		t.Errorf("a directory of volumes that other users cannot pass is not repaired: %v", err)
	}
}
