package patroni

import (
	"context"
	"strings"
	"syscall"

	"github.com/instarhq/instar/e2e/lib/distro"
	"github.com/instarhq/instar/e2e/lib/machine"
)

// Debian13 returns an archive of Debian 13 with the packages of the module's Dockerfile.
func (s *Site) Debian13(ctx context.Context) (string, error) {
	packages, err := machine.Execute(ctx, "grep", "patroni", s.Example+"/modules/postgres/Dockerfile")
	if err != nil {
		return "", err
	}
	return distro.Archive(ctx, "trixie", strings.Fields(packages)...)
}

// unpackScript may run twice at the same time.
const unpackScript = `[ ! -d "$1" ] || exit 0
	fresh=$(mktemp -d "$1.XXXXXX"); trap 'rm -rf "$fresh"' EXIT
	tar -xf "$0" -C "$fresh" ./usr
	mv -T "$fresh/usr" "$1" || [ -d "$1" ]`

// UpgradeDebian gives each machine the programs of Debian 13 at its next start.
func (s *Site) UpgradeDebian(ctx context.Context) error {
	archive, err := s.Debian13(ctx)
	if err != nil {
		return err
	}

	s.usr = strings.ReplaceAll(strings.TrimSuffix(archive, ".tar"), ",", "+") // a comma would end a mount option
	if _, err := machine.Execute(ctx, "sh", "-ec", unpackScript, archive, s.usr); err != nil {
		return err
	}

	// Python must not find the modules of both releases.
	return syscall.Setxattr(s.usr+"/lib/python3", "trusted.overlay.opaque", []byte("y"), 0)
}

// overlayScript keeps what only this machine has, such as PostgreSQL 15, as an upgrade of Debian does.
const overlayScript = `mount -t overlay -o "lowerdir=$0:/usr" debian /usr; exec "$@"`

// Wrap returns the command line that runs a command on a machine, with its programs.
func (s *Site) Wrap(m *machine.Machine, command ...string) []string {
	// The shared memory of PostgreSQL must end with the machine.
	line := m.Wrap("unshare", "--ipc")
	if s.usr != "" {
		line = append(line, "--mount", "sh", "-ec", overlayScript, s.usr)
	}
	return append(line, command...)
}
