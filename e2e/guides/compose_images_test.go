package guides

import (
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/instarhq/instar/e2e/harness"
	"github.com/instarhq/instar/e2e/need"
	"github.com/instarhq/instar/plugins/compute/docker/dockertest"
)

// installedFiles returns files and directories of this machine for an image, with the libraries of the programs.
func installedFiles(t *testing.T, programs []string, more ...string) (files []dockertest.File) {
	t.Helper()
	out, err := exec.Command("ldd", programs...).Output()
	harness.FailOn(t, err)
	roots := slices.Concat(programs, more, regexp.MustCompile(`/[^\s:]+`).FindAllString(string(out), -1))
	slices.Sort(roots)
	for _, root := range slices.Compact(roots) {
		harness.FailOn(t, filepath.WalkDir(root, func(name string, entry fs.DirEntry, err error) error {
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

// composePage is the application. The query says what it does.
const composePage = `#!/bin/sh
printf 'Content-Type: text/plain\r\n\r\n%s ' "$(cat /www/version)"
case $QUERY_STRING in
  stock) psql "$DATABASE_URL" -Atc 'select mugs from stock' ;;
  motto) redis-cli -h cache get motto ;;
  write) psql -c "create table pages as select 'kept' as title" ;;
  read) psql -Atc 'select title from pages' ;;
esac 2>&1
`

// loadComposeImages builds the images of testdata/compose from Debian's packages.
func loadComposeImages(t *testing.T, engine *dockertest.Engine) {
	t.Helper()
	servers, err := filepath.Glob("/usr/lib/postgresql/*")
	if err != nil || len(servers) == 0 {
		t.Fatalf("no PostgreSQL is installed (Debian's package postgresql): %v", err)
	}
	bin, lib := servers[0]+"/bin/", servers[0]+"/lib/"
	file := func(path, text string) dockertest.File {
		return dockertest.File{Path: path, Data: []byte(text), Mode: 0o755}
	}
	load := func(name string, files []dockertest.File, changes ...string) {
		_, err := engine.Busybox(t.Context(), "127.0.0.1:1/"+name, files,
			append(changes, "ENV PATH=/bin:/usr/bin:/usr/sbin:"+bin)...)
		harness.FailOn(t, err)
	}
	postgres := installedFiles(t, []string{bin + "postgres", bin + "initdb", bin + "pg_isready"}, lib+"plpgsql.so",
		lib+"dict_snowball.so", strings.Replace(servers[0], "/lib/", "/share/", 1), "/usr/share/zoneinfo/UTC")
	load("postgres:1", append(postgres, file("start", startPostgres)), `CMD ["/start"]`)
	client := need.Program(t, "redis-cli")
	load("redis:1", installedFiles(t, []string{need.Program(t, "redis-server"), client}))
	load("nginx:1", append(installedFiles(t, []string{need.Program(t, "nginx")}), file("var/lib/nginx/.keep", "")),
		`CMD ["nginx"]`)
	for _, version := range []string{"1", "2"} {
		load("app:"+version, append(installedFiles(t, []string{bin + "psql", client}), file("www/version", "v"+version),
			file("www/cgi-bin/page", composePage), file("www/static/logo", "mug")),
			`CMD ["httpd", "-f", "-p", "8000", "-h", "/www"]`)
	}
}
