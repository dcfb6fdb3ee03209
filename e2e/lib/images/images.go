// Package images makes images of containers from the programs of this machine, so that no registry is needed.
package images

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"github.com/instarhq/instar/plugins/compute/docker/dockertest"
)

// Registry is the host in the names of the images. No registry has that address.
const Registry = "127.0.0.1:1"

// InstalledFiles returns files and directories of this machine for an image, with the libraries of the programs.
func InstalledFiles(programs []string, more ...string) (files []dockertest.File, err error) {
	out, err := exec.Command("ldd", programs...).Output()
	if err != nil {
		return nil, fmt.Errorf("ldd %v: %w", programs, err)
	}
	roots := slices.Concat(programs, more, regexp.MustCompile(`/[^\s:]+`).FindAllString(string(out), -1))
	slices.Sort(roots)

	add := func(name string, entry fs.DirEntry, err error) error {
		if err != nil || entry.IsDir() || strings.Contains(name, "/man/") {
			return err
		}
		data, err := os.ReadFile(name)
		files = append(files, dockertest.File{Path: name[1:], Data: data, Mode: 0o755})
		return err
	}
	for _, root := range slices.Compact(roots) {
		if err := filepath.WalkDir(root, add); err != nil {
			return nil, err
		}
	}
	return files, nil
}

// Script is an executable file of an image.
func Script(path, text string) dockertest.File {
	return dockertest.File{Path: path, Data: []byte(text), Mode: 0o755}
}

// Load gives an engine the image Registry/NAME, with busybox and some files.
func Load(ctx context.Context, e *dockertest.Engine, name string, files []dockertest.File, changes ...string) error {
	bin, err := PostgresPrograms()
	if err != nil {
		return err
	}

	_, err = e.Busybox(ctx, Registry+"/"+name, files, append(changes, "ENV PATH=/bin:/usr/bin:/usr/sbin:"+bin)...)
	return err
}

// PostgresPrograms returns the directory with the programs of this machine's PostgreSQL, with a slash at its end.
func PostgresPrograms() (string, error) {
	servers, _ := filepath.Glob("/usr/lib/postgresql/*/bin") // the pattern is valid
	if len(servers) == 0 {
		return "", errors.New("no PostgreSQL is installed in /usr/lib/postgresql (Debian's package postgresql)")
	}
	return servers[0] + "/", nil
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

// LoadPostgres loads postgres:1. It has its data in /data, its socket in /tmp, and the user web with the password in
// POSTGRES_PASSWORD.
func LoadPostgres(ctx context.Context, e *dockertest.Engine, changes ...string) error {
	bin, err := PostgresPrograms()
	if err != nil {
		return err
	}

	root := strings.TrimSuffix(bin, "bin/")
	files, err := InstalledFiles([]string{bin + "postgres", bin + "initdb", bin + "pg_isready", bin + "psql"},
		root+"lib/plpgsql.so", root+"lib/dict_snowball.so", strings.Replace(root, "/lib/", "/share/", 1),
		"/usr/share/zoneinfo/UTC")
	if err != nil {
		return err
	}
	return Load(ctx, e, "postgres:1", append(files, Script("start", startPostgres)), append(changes, `CMD ["/start"]`)...)
}
