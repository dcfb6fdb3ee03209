// Package distro has a real Debian image and a mirror for it, for the tests, the demo and the benchmark of derived
// images. Their vulnerable package and its advisory are invented.
package distro

import (
	"context"
	_ "embed" // the script
	"errors"
	"fmt"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"time"

	"github.com/instarhq/instar/plugins/compute/docker/dockertest"
)

const (
	// Package has its version in the file /version and in /usr/lib/greeting/version. /etc/greeting configures it.
	Package = "libgreeting"
	// Vulnerability is in version 1 of Package.
	Vulnerability = "DEMO-2026-0001"
	// Advisory describes Vulnerability in the format OSV.
	Advisory = `{"id": "` + Vulnerability + `", "modified": "2026-01-01T00:00:00Z",
  "severity": [{"type": "CVSS_V3", "score": "CVSS:3.1/AV:N/AC:L/PR:N/UI:N/S:U/C:H/I:H/A:H"}],
  "affected": [{"package": {"ecosystem": "Debian:12", "name": "` + Package + `"},
    "ranges": [{"type": "ECOSYSTEM", "events": [{"introduced": "0"}, {"fixed": "2"}]}]}]}`
	// Image is Debian with version 1 of Package.
	Image = "instar.invalid/debian:1"

	suite = "bookworm"
)

//go:embed root.sh
var rootScript string

// Missing names what this machine lacks for an engine with a Debian image; empty: nothing.
func Missing() string {
	for _, program := range []string{"dockerd", "docker", "mmdebstrap"} {
		if _, err := exec.LookPath(program); err != nil {
			return program
		}
	}
	if os.Geteuid() != 0 {
		return "root"
	}
	return ""
}

// Site is an engine with Image, and a mirror that its containers reach.
type Site struct {
	Engine *dockertest.Engine
	Dir    string // the mirror serves it
	URL    string
	Pause  sync.Mutex // the mirror does not answer while it is locked

	server *http.Server
}

// Start starts a site. Its mirror has version 1 of Package.
func Start(ctx context.Context) (_ *Site, err error) {
	engine, err := dockertest.StartSparing(context.WithoutCancel(ctx))
	if err != nil {
		return nil, err
	}
	s := &Site{Engine: engine, Dir: filepath.Join(engine.Dir, "mirror")}
	s.server = &http.Server{Handler: http.HandlerFunc(s.serve), ReadHeaderTimeout: time.Minute}
	defer func() {
		if err != nil {
			err = errors.Join(err, s.Stop())
		}
	}()

	listener, err := net.Listen("tcp", engine.Gateway+":0")
	if err != nil {
		return nil, err
	}
	go func() { _ = s.server.Serve(listener) }() // until Stop
	s.URL = "http://" + listener.Addr().String()

	if err := os.Mkdir(s.Dir, 0o755); err != nil {
		return nil, err
	}
	if err := s.Publish(ctx, "1"); err != nil {
		return nil, err
	}
	if err := s.Import(ctx, "instar.invalid/base", "busybox"); err != nil {
		return nil, err
	}
	err = s.Build(ctx, Image, "FROM instar.invalid/base", "COPY package.deb /tmp/",
		"RUN dpkg -i /tmp/package.deb && rm /tmp/package.deb")
	return s, err
}

func (s *Site) serve(w http.ResponseWriter, r *http.Request) {
	s.Pause.Lock()
	defer s.Pause.Unlock()
	http.FileServer(http.Dir(s.Dir)).ServeHTTP(w, r)
}

// Stop removes all of the site.
func (s *Site) Stop() error { return errors.Join(s.server.Close(), s.Engine.Stop()) }

// Sources returns the line of sources.list for the mirror.
func (s *Site) Sources() string { return "deb [trusted=yes] " + s.URL + " ./" }

// Shell runs a script in Dir, and returns its output. Its command docker uses the engine.
func (s *Site) Shell(ctx context.Context, script string, args ...string) (string, error) {
	cmd := exec.CommandContext(ctx, "sh", append([]string{"-ec", script, "sh"}, args...)...)
	cmd.Dir = s.Dir
	cmd.Env = append(os.Environ(), "DOCKER_CONTEXT=", "DOCKER_BUILDKIT=0", "DOCKER_CONFIG="+s.Engine.Dir,
		"DOCKER_HOST="+s.Engine.Endpoint)
	out, err := cmd.CombinedOutput()
	if err != nil {
		return "", fmt.Errorf("%.60q: %w\n%s", script, err, out)
	}
	return strings.TrimSpace(string(out)), nil
}

// Archive returns the file with a suite of Debian and more packages. The first time, that takes minutes and the
// machine's mirror.
func Archive(ctx context.Context, suite string, packages ...string) (string, error) {
	cache, err := os.UserCacheDir()
	if err != nil {
		return "", err
	}
	list := strings.Join(packages, ",")
	archive := filepath.Join(cache, "instar", "distro", suite+"-"+list+".tar")
	if _, err := os.Stat(archive); err == nil {
		return archive, nil
	}

	out, err := exec.CommandContext(ctx, "sh", "-c", rootScript, "sh", archive, suite, list).CombinedOutput()
	if err != nil {
		return "", fmt.Errorf("making %s: %w\n%s", archive, err, out)
	}
	return archive, nil
}

// Import makes an image of Debian with more packages.
func (s *Site) Import(ctx context.Context, name string, packages ...string) error {
	archive, err := Archive(ctx, suite, packages...)
	if err != nil {
		return err
	}

	_, err = s.Shell(ctx, `docker import "$1" "$2"`, archive, name)
	return err
}

// Build builds the lines of a Dockerfile, which can copy from Dir.
func (s *Site) Build(ctx context.Context, name string, lines ...string) error {
	_, err := s.Shell(ctx, `printf '%s\n' "$2" | docker build -q --network none -t "$1" -f - .`,
		name, strings.Join(lines, "\n"))
	return err
}

const publishScript = `umask 022
mkdir -p tree/DEBIAN tree/etc tree/usr/lib/greeting
printf %s "$2" | tee tree/version tree/etc/greeting >tree/usr/lib/greeting/version
echo /etc/greeting >tree/DEBIAN/conffiles
printf 'Package: %s\nVersion: %s\nArchitecture: all\nMaintainer: none\nDescription: none\n' "$@" >tree/DEBIAN/control
dpkg-deb -Znone --build tree package.deb
cp tree/DEBIAN/control Packages
printf 'Filename: package.deb\nSize: %s\nSHA256: %.64s\n' "$(wc -c <package.deb)" "$(sha256sum package.deb)" >>Packages`

// Publish replaces the version of Package in the mirror.
func (s *Site) Publish(ctx context.Context, version string) error {
	_, err := s.Shell(ctx, publishScript, Package, version)
	return err
}
