package harness

import (
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/instarhq/instar/e2e/need"
	"github.com/instarhq/instar/plugins/compute/docker/dockertest"
)

// InstalledFiles returns files and directories of this machine for an image, with the libraries of the programs.
func InstalledFiles(t *testing.T, programs []string, more ...string) (files []dockertest.File) {
	t.Helper()
	out, err := exec.Command("ldd", programs...).Output()
	FailOn(t, err)
	roots := slices.Concat(programs, more, regexp.MustCompile(`/[^\s:]+`).FindAllString(string(out), -1))
	slices.Sort(roots)
	for _, root := range slices.Compact(roots) {
		FailOn(t, filepath.WalkDir(root, func(name string, entry fs.DirEntry, err error) error {
			if err != nil || entry.IsDir() || strings.Contains(name, "/man/") {
				return err
			}
			data, err := os.ReadFile(name)
			files = append(files, dockertest.File{Path: name[1:], Data: data, Mode: 0o755})
			return err
		}))
	}
	return files
}

const startPostgres = `#!/bin/sh -e
if [ "$(id -u)" = 0 ]; then
  busybox chown web /data /tmp
  exec busybox start-stop-daemon -S -c web -p /none -a /start
fi
if [ ! -e /data/db ]; then
  echo "${POSTGRES_PASSWORD:-$(cat /run/secrets/password)}" >/tmp/password
  initdb --no-sync --pwfile /tmp/password /data/db
  echo "host all all all scram-sha-256" >>/data/db/pg_hba.conf
fi
exec postgres -D /data/db -h '*' -k /tmp
`

// PostgresPrograms returns the directory with the programs of this machine's PostgreSQL, with a slash at its end.
func PostgresPrograms(t *testing.T) string {
	t.Helper()
	servers, err := filepath.Glob("/usr/lib/postgresql/*/bin")
	if err != nil || len(servers) == 0 {
		t.Fatalf("no PostgreSQL is installed (Debian's package postgresql): %v", err)
	}
	return servers[0] + "/"
}

// ImageFile is an executable file of an image.
func ImageFile(path, text string) dockertest.File {
	return dockertest.File{Path: path, Data: []byte(text), Mode: 0o755}
}

// LoadImage gives an engine the image 127.0.0.1:1/NAME, with busybox and some files. No registry has that address.
func LoadImage(t *testing.T, engine *dockertest.Engine, name string, files []dockertest.File, changes ...string) {
	t.Helper()
	_, err := engine.Busybox(t.Context(), "127.0.0.1:1/"+name, files,
		append(changes, "ENV PATH=/bin:/usr/bin:/usr/sbin:"+PostgresPrograms(t))...)
	FailOn(t, err)
}

// LoadPostgresImage loads postgres:1. It has its data in /data, its socket in /tmp, and the user web with the password
// in POSTGRES_PASSWORD.
func LoadPostgresImage(t *testing.T, engine *dockertest.Engine, changes ...string) {
	t.Helper()
	bin := PostgresPrograms(t)
	root := strings.TrimSuffix(bin, "bin/")
	files := InstalledFiles(t, []string{bin + "postgres", bin + "initdb", bin + "pg_isready", bin + "psql"},
		root+"lib/plpgsql.so", root+"lib/dict_snowball.so", strings.Replace(root, "/lib/", "/share/", 1),
		"/usr/share/zoneinfo/UTC")
	LoadImage(t, engine, "postgres:1", append(files, ImageFile("start", startPostgres)),
		append(changes, `CMD ["/start"]`)...)
}

// LoadNginxImage loads nginx:1, which needs /etc/nginx/nginx.conf.
func LoadNginxImage(t *testing.T, engine *dockertest.Engine) {
	t.Helper()
	files := InstalledFiles(t, []string{need.Program(t, "nginx")})
	LoadImage(t, engine, "nginx:1", append(files, ImageFile("var/lib/nginx/.keep", "")), `CMD ["nginx"]`)
}
