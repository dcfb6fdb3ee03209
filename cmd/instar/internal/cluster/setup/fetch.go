package setup

import (
	"cmp"
	"context"
	"encoding/base64"
	"errors"
	"fmt"
	"os"
	"strings"

	"github.com/urfave/cli/v2"

	"github.com/instarhq/instar/cmd/instar/internal/cluster/setup/release"
	"github.com/instarhq/instar/cmd/internal/build"
)

func releaseFlags() []cli.Flag {
	return []cli.Flag{
		&cli.StringFlag{
			Name: "releases", EnvVars: []string{"INSTAR_RELEASES"},
			Usage: "fetch the packages from this `URL` (default: where this client was published)",
		},
		&cli.StringFlag{
			Name: "release-key", Usage: "the `FILE` with the public key that signs them (default: the key in this client)",
		},
	}
}

// platform decides which package a machine gets.
type platform struct{ processor, format string }

func (m *machine) platform() platform {
	return platform{strings.NewReplacer("x86_64", "amd64", "aarch64", "arm64").Replace(m.processor), m.format}
}

// packageFor returns the package that the machine at a destination would get; nil: none.
func (s *session) packageFor(destination string) *packageFile {
	return cmp.Or(s.file, s.fetched[destination])
}

// fetchPackages downloads and verifies the client's version for some machines, and updates their facts. It changes no
// machine. instead says how the command takes a file.
func (s *session) fetchPackages(ctx context.Context, machines []*machine, instead string) error {
	if s.file != nil || len(machines) == 0 {
		return nil
	}
	hint := nothingChanged + "; for a package of your own: " + instead
	from, err := s.openRelease(ctx)
	if err != nil {
		return withHint(err, hint)
	}

	files := map[platform]*packageFile{}
	for _, m := range machines {
		p := m.platform()
		if files[p] == nil {
			files[p], err = s.fetchPackage(ctx, from, p)
			if err != nil {
				return withHint(fmt.Errorf("%s: %w", m.destination, err), hint)
			}
		}
		s.fetched[m.destination] = files[p]

		fresh, err := s.inspect(ctx, m.destination)
		if err != nil {
			return withHint(err, nothingChanged)
		}
		*m = *fresh
	}
	return nil
}

func (s *session) openRelease(ctx context.Context) (*release.Release, error) {
	key, err := base64.StdEncoding.DecodeString(build.ReleaseKey)
	if s.c.IsSet("release-key") {
		key, err = os.ReadFile(s.c.String("release-key"))
	}
	if err != nil {
		return nil, fmt.Errorf("read the key of the releases: %w", err)
	}

	address := cmp.Or(s.c.String("releases"), build.Releases)
	if address == "" || len(key) == 0 {
		return nil, errors.New("this client is not from a published release, so it fetches packages only with " +
			"-releases URL and -release-key FILE")
	}
	// `go install` gives a version the v of its tag.
	return release.Open(ctx, address, strings.TrimPrefix(s.c.App.Version, "v"), key)
}

func (s *session) fetchPackage(ctx context.Context, from *release.Release, p platform) (*packageFile, error) {
	if p.format == "" {
		return nil, errors.New("it has neither dpkg nor rpm")
	}
	file, err := os.CreateTemp("", "instar-*."+p.format)
	if err != nil {
		return nil, fmt.Errorf("store the package: %w", err)
	}
	s.temporary = append(s.temporary, file.Name())

	done := s.Waiting("the download for " + p.processor)
	err = errors.Join(from.Fetch(ctx, p.processor, p.format, file), file.Close())
	done()
	if err != nil {
		return nil, err
	}

	s.Say("fetched the %s package for %s; its signature is valid\n", p.format, p.processor)
	return readPackage(file.Name())
}

func (s *session) removeFetched() {
	for _, path := range s.temporary {
		_ = os.Remove(path) // a temporary file
	}
}
