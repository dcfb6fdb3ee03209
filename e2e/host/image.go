package host

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
)

// The Debian suites that the tests boot.
const (
	Debian12 = "bookworm"
	Debian13 = "trixie"
	Newest   = "testing" // has the newest systemd that Debian has found to work
)

// Image is a folder with the root disk and the kernel of a Debian suite. Machines never write to it.
type Image string

// BuildImage returns the image of a suite. The first call takes minutes; later ones find it in the cache.
func BuildImage(ctx context.Context, repository, suite string) (Image, error) {
	cmd := exec.CommandContext(ctx, filepath.Join(repository, "e2e", "host", "image"), suite)
	cmd.Stderr = os.Stderr
	out, err := cmd.Output()
	if err != nil {
		return "", fmt.Errorf("build the image of Debian %s: %w", suite, err)
	}
	return Image(strings.TrimSpace(string(out))), nil
}

func (i Image) file(name string) string { return filepath.Join(string(i), name) }

// copyRoot returns a copy of the root disk. The kernel's own copy-on-write files do not survive a power cut. The copy
// is in the cache, because temporary files may be in memory. It has no name, so it ends with this process.
func (i Image) copyRoot(ctx context.Context) (*os.File, error) {
	disk, err := os.CreateTemp(string(i), "root-")
	if err != nil {
		return nil, err
	}
	if err := os.Remove(disk.Name()); err != nil {
		return nil, err
	}
	return disk, run(ctx, "cp", "--sparse=always", i.file("root.img"), pathOf(disk))
}

// pathOf returns the path by which other processes open a file that has no name.
func pathOf(file *os.File) string { return fmt.Sprintf("/proc/%d/fd/%d", os.Getpid(), file.Fd()) }
