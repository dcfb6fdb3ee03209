package guides

import (
	"testing"

	"github.com/instarhq/instar/e2e/lib/harness"
	"github.com/instarhq/instar/e2e/lib/need"
	"github.com/instarhq/instar/plugins/compute/docker/dockertest"
)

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
	harness.LoadPostgresImage(t, engine)
	harness.LoadNginxImage(t, engine)
	client := need.Program(t, "redis-cli")
	harness.LoadImage(t, engine, "redis:1", harness.InstalledFiles(t, []string{need.Program(t, "redis-server"), client}))

	for _, version := range []string{"1", "2"} {
		files := append(harness.InstalledFiles(t, []string{harness.PostgresPrograms(t) + "psql", client}),
			harness.ImageFile("www/version", "v"+version), harness.ImageFile("www/cgi-bin/page", composePage),
			harness.ImageFile("www/static/logo", "mug"))
		harness.LoadImage(t, engine, "app:"+version, files, `CMD ["httpd", "-f", "-p", "8000", "-h", "/www"]`)
	}
}
