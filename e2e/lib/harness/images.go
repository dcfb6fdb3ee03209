package harness

import (
	"testing"

	"github.com/instarhq/instar/e2e/lib/images"
	"github.com/instarhq/instar/e2e/lib/need"
	"github.com/instarhq/instar/plugins/compute/docker/dockertest"
)

// InstalledFiles returns files and directories of this machine for an image, with the libraries of the programs.
func InstalledFiles(t *testing.T, programs []string, more ...string) (files []dockertest.File) {
	t.Helper()
	files, err := images.InstalledFiles(programs, more...)
	FailOn(t, err)
	return files
}

// PostgresPrograms returns the directory with the programs of this machine's PostgreSQL, with a slash at its end.
func PostgresPrograms(t *testing.T) string {
	t.Helper()
	bin, err := images.PostgresPrograms()
	FailOn(t, err)
	return bin
}

// ImageFile is an executable file of an image.
func ImageFile(path, text string) dockertest.File {
	return images.Script(path, text)
}

// LoadImage gives an engine the image 127.0.0.1:1/NAME, with busybox and some files. No registry has that address.
func LoadImage(t *testing.T, engine *dockertest.Engine, name string, files []dockertest.File, changes ...string) {
	t.Helper()
	FailOn(t, images.Load(t.Context(), engine, name, files, changes...))
}

// LoadPostgresImage loads postgres:1. It has its data in /data, its socket in /tmp, and the user web with the password
// in POSTGRES_PASSWORD.
func LoadPostgresImage(t *testing.T, engine *dockertest.Engine, changes ...string) {
	t.Helper()
	FailOn(t, images.LoadPostgres(t.Context(), engine, changes...))
}

// LoadNginxImage loads nginx:1, which needs /etc/nginx/nginx.conf.
func LoadNginxImage(t *testing.T, engine *dockertest.Engine) {
	t.Helper()
	files := InstalledFiles(t, []string{need.Program(t, "nginx")})
	LoadImage(t, engine, "nginx:1", append(files, ImageFile("var/lib/nginx/.keep", "")), `CMD ["nginx"]`)
}
