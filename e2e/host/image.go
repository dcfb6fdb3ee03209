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
