package volumedirtest

import (
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"golang.org/x/sys/unix"
)

// MountNew returns a new file system in a file. It needs root, and the program mkfs, such as mkfs.btrfs.
func MountNew(t testing.TB, mkfs, options string) string {
	image, dir := filepath.Join(t.TempDir(), "image"), t.TempDir()
	Must(t, os.WriteFile(image, nil, 0o600))
	Must(t, os.Truncate(image, 1<<30))

	for _, command := range [][]string{{mkfs, "-q", image}, {"mount", "-o", "loop," + options, image, dir}} {
		if out, err := exec.Command(command[0], command[1:]...).CombinedOutput(); err != nil {
			t.Fatalf("%s: %v: %s", command, err, out)
		}
	}
	t.Cleanup(func() { _ = unix.Unmount(dir, unix.MNT_DETACH) })
	return dir
}
