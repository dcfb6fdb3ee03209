package distro

import (
	"context"
	_ "embed" // the script
	"os"
	"strings"
)

//go:embed kernels.sh
var kernelsScript string

// Age is one of the two kernels of the mirror.
type Age string

// The values of Age.
const (
	Older Age = "old"
	Newer Age = "new"
)

// Kernel is a real kernel of Debian.
type Kernel struct {
	Release string // as from uname -r
	Version string // of its package
}

// PublishKernel makes the mirror offer a kernel, systemd and more packages, in place of Package. The first time, that
// needs the machine's mirror.
func (s *Site) PublishKernel(ctx context.Context, age Age, more ...string) (k Kernel, err error) {
	base, err := Archive(ctx, suite, "busybox")
	if err != nil {
		return k, err
	}
	packages := strings.Join(append([]string{strings.TrimSuffix(base, ".tar"), "kernels"}, more...), "-")
	if _, err := os.Stat(packages); err != nil {
		if _, err := s.Shell(ctx, kernelsScript, append([]string{packages, suite, base}, more...)...); err != nil {
			return k, err
		}
	}

	const publish = `ln -sf "$1"/*.deb .; cp "$1/Packages.$2" Packages; cat "$1/$2" "$1/$2.version"`
	out, err := s.Shell(ctx, publish, packages, string(age))
	k.Release, k.Version, _ = strings.Cut(out, "\n")
	return k, err
}
