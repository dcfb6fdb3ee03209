package bill

import (
	"archive/tar"
	"archive/zip"
	"bytes"
	"compress/gzip"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/fstest"

	"github.com/instarhq/instar/sdk/scan"
)

// tree has the contents of files by their paths.
type tree map[string]string

func (files tree) fs() fstest.MapFS {
	all := fstest.MapFS{}
	for name, text := range files {
		all[name] = &fstest.MapFile{Data: []byte(text), Mode: 0o644}
	}
	return all
}

func failOn(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func (files tree) tar(t *testing.T) string {
	var out bytes.Buffer
	w := tar.NewWriter(&out)
	for name, text := range files {
		failOn(t, w.WriteHeader(&tar.Header{Name: name, Mode: 0o644, Size: int64(len(text))}))
		_, err := io.WriteString(w, text)
		failOn(t, err)
	}
	failOn(t, w.Close())
	return out.String()
}

func (files tree) zip(t *testing.T) string {
	var out bytes.Buffer
	w := zip.NewWriter(&out)
	failOn(t, errors.Join(w.AddFS(files.fs()), w.Close()))
	return out.String()
}

func compress(t *testing.T, text string) string {
	var out bytes.Buffer
	w := gzip.NewWriter(&out)
	_, err := io.WriteString(w, text)
	failOn(t, errors.Join(err, w.Close()))
	return out.String()
}

// scanAs returns the bill of files as a directory, an archive or an image.
func (files tree) scanAs(t *testing.T, kind scan.Kind) Content {
	t.Helper()
	path, archive := filepath.Join(t.TempDir(), "artifact.tar"), files.tar(t)
	if kind == scan.KindDockerArchive {
		archive = tree{
			"manifest.json": `[{"Config": "config", "Layers": ["layer"]}]`, "layer": archive,
			"config": fmt.Sprintf(`{"rootfs": {"diff_ids": ["sha256:%x"]}}`, sha256.Sum256([]byte(archive))),
		}.tar(t)
	}
	if kind == scan.KindDirectory {
		failOn(t, os.CopyFS(path, files.fs()))
	} else {
		failOn(t, os.WriteFile(path, []byte(archive), 0o600))
	}

	content, err := Make(kind, path)
	failOn(t, err)
	return content
}

const (
	debianRelease = "ID=debian\nVERSION_ID=12\n"
	zlibEntry     = "Package: zlib1g\nStatus: install ok installed\nVersion: 1:1.2.13\n\n"
)

func TestWhatIsNotOpenedIsUnknown(t *testing.T) {
	const status, module = "var/lib/dpkg/status", "node_modules/ms/package.json"
	app := tree{module: `{"name": "ms", "version": "2.1.3"}`}
	jar := tree{
		"META-INF/MANIFEST.MF":                "Manifest-Version: 1.0\n",
		"META-INF/maven/a/lib/pom.properties": "groupId=a\nartifactId=lib\nversion=1.0\n",
	}.zip(t)
	zeros := func(n int) string { return string(make([]byte, n)) }

	for name, tc := range map[string]struct {
		files  tree
		unread string
	}{
		"qcow2":                     {tree{"disk": "QFI\xfb" + zeros(100)}, "disk"},
		"raw disk beside a package": {tree{"disk": zeros(510) + "\x55\xaa", module: app[module]}, "disk"},
		"compressed btrfs":          {tree{"root": compress(t, zeros(65600)+"_BHRfS_M")}, "root"},
		"initramfs":                 {tree{"initramfs": "any compression"}, "initramfs"},
		"tar without an ending":     {tree{"bundle": compress(t, app.tar(t))}, "bundle"},
		"zip with a jar and more":   {tree{"a.zip": tree{"lib.jar": jar, module: app[module]}.zip(t)}, "a.zip"},
		"damaged archive":           {tree{"app.tgz": "garbage"}, "app.tgz"},
		"cut gzip":                  {tree{"blob": compress(t, app.tar(t))[:30]}, "blob"},
		"damaged jar":               {tree{"lib.jar": jar[:60]}, "lib.jar"},
		"damaged manifest":          {tree{module: `{"name": "ms", "ver`}, module},
		"only a program":            {tree{"bin/server": "\x7fELF\x02\x01\x01" + zeros(121)}, "bin/server"},
		"cut dpkg database":         {tree{status: zlibEntry + "Package: openssl\nVersion: 3"}, status},
		"garbage as dpkg database":  {tree{status: "garbage\n"}, status},
		"garbage as apk database":   {tree{"lib/apk/db/installed": "garbage\n"}, "installed"},
		"garbage as RPM database":   {tree{"var/lib/rpm/rpmdb.sqlite": "garbage\n"}, "rpmdb.sqlite"},
		"system without a database": {tree{"etc/os-release": debianRelease}, "os-release"},
		"site":                      {tree{"index.html": "hello", "app.js.gz": compress(t, "alert()"), "prices.xlsx": app.zip(t)}, ""},
		"jar":                       {tree{"lib.jar": jar}, ""},
		"archives of a system": {tree{
			"etc/os-release": debianRelease, status: zlibEntry, "boot/initrd.img-6.1": "07070100",
			"var/lib/dpkg/info/zlib1g.md5sums": "00  usr/share/examples.tar\n", "usr/share/examples.tar": app.tar(t),
		}, ""},
	} {
		for _, kind := range []scan.Kind{scan.KindDirectory, scan.KindFile, scan.KindDockerArchive} {
			gap := tc.files.scanAs(t, kind).Gap()
			if tc.unread == "" && gap != "" || tc.unread != "" && !strings.Contains(gap, tc.unread+": ") {
				t.Errorf("%s as %s: got %q, want the file %q", name, kind, gap, tc.unread)
			}
		}
	}
}

func TestKernelOfAnImageHasTheSourceOfItsAdvisories(t *testing.T) {
	const entry = "Package: linux-%s-6.1.0-31-amd64\nStatus: install ok installed\nVersion: 6.1.128-1\nSource: %s\n\n"
	packages := tree{
		"etc/os-release":      debianRelease,
		"var/lib/dpkg/status": fmt.Sprintf(entry+entry, "image", "linux-signed-amd64 (6.1.128+1)", "modules", "linux"),
	}.scanAs(t, scan.KindDockerArchive).Packages
	if len(packages) != 1 || packages[0].Upstreams[0] != (Source{Name: "linux"}) {
		t.Errorf("got %+v", packages)
	}
}
