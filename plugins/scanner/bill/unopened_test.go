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
	"maps"
	"os"
	"path/filepath"
	"slices"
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
	program := "\x7fELF\x02\x01\x01" + zeros(121)

	unknown := tree{
		"qcow":                     "QFI\xfb" + zeros(100),
		"raw":                      zeros(510) + "\x55\xaa",
		"compressed-btrfs":         compress(t, zeros(65600)+"_BHRfS_M"),
		"initramfs":                "any compression",
		"tar-without-ending":       compress(t, app.tar(t)),
		"jar-and-more.zip":         tree{"lib.jar": jar, module: app[module]}.zip(t),
		"damaged.tgz":              "garbage",
		"cut-gzip":                 compress(t, app.tar(t))[:30],
		"damaged.jar":              jar[:60],
		"damaged/" + module:        `{"name": "ms", "ver`,
		"cut/" + status:            zlibEntry + "Package: openssl\nVersion: 3",
		"garbage/" + status:        "garbage\n",
		"empty/" + status:          "",
		"lib/apk/db/installed":     "garbage\n",
		"var/lib/rpm/rpmdb.sqlite": "garbage\n",
	}
	known := tree{
		"index.html": "hello", "app.js.gz": compress(t, "alert()"), "prices.xlsx": app.zip(t), "lib.jar": jar,
		"etc/os-release": debianRelease, status: zlibEntry, "boot/initrd.img-6.1": "07070100",
		"var/lib/dpkg/info/zlib1g.md5sums": "00  usr/share/examples.tar\n", "usr/share/examples.tar": app.tar(t),
	}

	// The files share few artifacts, because syft needs a second to start.
	for _, tc := range []struct {
		kind           scan.Kind
		known, unknown tree
	}{
		{scan.KindFile, known, unknown},
		{scan.KindDockerArchive, known, unknown},
		{scan.KindDirectory, nil, tree{"bin/server": program, "etc/os-release": debianRelease}},
	} {
		all := maps.Clone(tc.unknown)
		maps.Copy(all, tc.known)
		unread := all.scanAs(t, tc.kind).Unread

		for name := range all {
			isAbout := func(line string) bool { return strings.HasPrefix(strings.TrimPrefix(line, "/"), name+": ") }
			if _, want := tc.unknown[name]; slices.ContainsFunc(unread, isAbout) != want {
				t.Errorf("%s in a %s: want unknown: %t, got %q", name, tc.kind, want, unread)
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
