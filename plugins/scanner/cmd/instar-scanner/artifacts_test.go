package main

import (
	"archive/zip"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/google/go-containerregistry/pkg/name"
	v1 "github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/empty"
	"github.com/google/go-containerregistry/pkg/v1/layout"
	"github.com/google/go-containerregistry/pkg/v1/mutate"
	"github.com/google/go-containerregistry/pkg/v1/tarball"
)

// workshop makes artifacts in a folder on a disk: in one for temporary files in memory, grype finds nothing.
type workshop struct {
	t   *testing.T
	dir string
}

func newWorkshop(t *testing.T) workshop {
	dir, err := os.MkdirTemp("/var/tmp", "instar-scanner-test-") //nolint:usetesting // see above
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := os.RemoveAll(dir); err != nil {
			t.Error(err)
		}
	})
	return workshop{t, dir}
}

func (w workshop) path(elements ...string) string {
	return filepath.Join(append([]string{w.dir}, elements...)...)
}

// files writes files of the folder name, and returns its path.
func (w workshop) files(name string, files map[string]string) string {
	for path, content := range files {
		path = w.path(name, path)
		if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
			w.t.Fatal(err)
		}
		if err := os.WriteFile(path, []byte(content), 0o644); err != nil {
			w.t.Fatal(err)
		}
	}
	return w.path(name)
}

func (w workshop) run(dir, program string, args ...string) string {
	w.t.Helper()
	cmd := exec.Command(program, args...)
	cmd.Dir = dir
	cmd.Env = append(os.Environ(), "CGO_ENABLED=0", "GOWORK=off",
		"GOFLAGS="+os.Getenv("GOFLAGS")+" -mod=mod -trimpath -buildvcs=false")
	out, err := cmd.CombinedOutput()
	if err != nil {
		w.t.Fatalf("%s %v: %v\n%s", program, args, err, out)
	}
	return strings.TrimSpace(string(out))
}

// debian installs packages with the versions that Debian 12 first had.
func (w workshop) debian() string {
	root := w.files("debian", map[string]string{
		"etc/os-release": "ID=debian\nNAME=\"Debian GNU/Linux\"\nVERSION_ID=\"12\"\n" +
			"VERSION=\"12 (bookworm)\"\nVERSION_CODENAME=bookworm\n",
		"var/lib/dpkg/status":       "",
		"var/lib/dpkg/available":    "",
		"var/lib/dpkg/info/format":  "1\n",
		"var/lib/dpkg/updates/keep": "", "var/log/keep": "",
	})
	if err := os.Remove(filepath.Join(root, "var/lib/dpkg/updates/keep")); err != nil {
		w.t.Fatal(err)
	}
	architecture := w.run(w.dir, "dpkg", "--print-architecture")
	for _, p := range []struct{ name, source, version string }{
		{"libssl3", "openssl", "3.0.9-1"}, {"zlib1g", "zlib", "1:1.2.13.dfsg-1"},
	} {
		built := w.files(p.name, map[string]string{
			"DEBIAN/control": fmt.Sprintf("Package: %s\nSource: %s\nVersion: %s\nArchitecture: %s\n"+
				"Maintainer: Nobody <nobody@example.com>\nDescription: a library\n",
				p.name, p.source, p.version, architecture),
			"usr/share/doc/" + p.name + "/copyright": "none\n",
		})
		w.run(w.dir, "dpkg-deb", "--root-owner-group", "--build", built, built+".deb")
		w.run(w.dir, "dpkg", "--root="+root, "--force-all", "--install", built+".deb")
	}
	return root
}

func (w workshop) alpine() string {
	return w.files("alpine", map[string]string{
		"etc/os-release": "ID=alpine\nNAME=\"Alpine Linux\"\nVERSION_ID=3.18.4\n",
		"lib/apk/db/installed": "C:Q1pgwqvjfEyPkVmDHkwUb7xgCFfZQ=\nP:libssl3\nV:3.1.3-r0\nA:x86_64\nS:1\nI:1\n" +
			"T:SSL shared libraries\nU:https://www.openssl.org/\nL:Apache-2.0\no:openssl\n" +
			"m:Nobody <nobody@example.com>\nt:1695160000\nF:lib\nR:libssl.so.3\n\n",
	})
}

// program builds one in Go with an old module. It reads languages, in which the module is wrong, or only writes
// numbers.
func (w workshop) program(name, use string) string {
	dir := w.files(name, map[string]string{
		"go.mod": "module example.com/" + name + "\n\ngo 1.26\n\nrequire golang.org/x/text v0.3.5\n",
		"main.go": "package main\n\nimport (\n\t\"fmt\"\n\t\"os\"\n\n\t\"golang.org/x/text/language\"\n)\n\n" +
			"func main() {\n\t" + use + "\n}\n",
	})
	w.run(dir, "go", "build", "-o", name, ".")
	return filepath.Join(dir, name)
}

func (w workshop) npm() string {
	return w.files("npm", map[string]string{
		"package.json": `{"name": "shop", "version": "1.0.0", "dependencies": {"lodash": "4.17.20", "minimist": "1.2.5"}}`,
		"package-lock.json": `{"name": "shop", "version": "1.0.0", "lockfileVersion": 3, "packages": {
			"": {"name": "shop", "version": "1.0.0", "dependencies": {"lodash": "4.17.20", "minimist": "1.2.5"}},
			"node_modules/lodash": {"version": "4.17.20"}, "node_modules/minimist": {"version": "1.2.5"}}}`,
		"node_modules/lodash/package.json":   `{"name": "lodash", "version": "4.17.20"}`,
		"node_modules/minimist/package.json": `{"name": "minimist", "version": "1.2.5"}`,
	})
}

func (w workshop) python() string {
	return w.files("python", map[string]string{
		"lib/python3.11/site-packages/requests-2.19.0.dist-info/METADATA": "Metadata-Version: 2.1\nName: requests\n" +
			"Version: 2.19.0\n",
		"lib/python3.11/site-packages/Jinja2-2.11.2.dist-info/METADATA": "Metadata-Version: 2.1\nName: Jinja2\n" +
			"Version: 2.11.2\n",
		"requirements.txt": "requests==2.19.0\nJinja2==2.11.2\n",
	})
}

func (w workshop) java() string {
	path := w.path("log4j-core-2.14.1.jar")
	f, err := os.Create(path)
	if err != nil {
		w.t.Fatal(err)
	}
	jar := zip.NewWriter(f)
	for _, file := range [][2]string{
		{
			"META-INF/MANIFEST.MF",
			"Manifest-Version: 1.0\r\nImplementation-Title: Apache Log4j Core\r\nImplementation-Version: 2.14.1\r\n\r\n",
		},
		{
			"META-INF/maven/org.apache.logging.log4j/log4j-core/pom.properties",
			"version=2.14.1\ngroupId=org.apache.logging.log4j\nartifactId=log4j-core\n",
		},
	} {
		entry, err := jar.Create(file[0])
		if err != nil {
			w.t.Fatal(err)
		}
		if _, err := entry.Write([]byte(file[1])); err != nil {
			w.t.Fatal(err)
		}
	}
	if err := jar.Close(); err != nil {
		w.t.Fatal(err)
	}
	if err := f.Close(); err != nil {
		w.t.Fatal(err)
	}
	return path
}

// bill is one of another program, with little in it.
func (w workshop) bill() string {
	//nolint:lll // the lines are data
	return filepath.Join(w.files("bill",
		map[string]string{"bom.json": `{"bomFormat": "CycloneDX", "specVersion": "1.4", "version": 1, "components": [
		{"type": "library", "name": "log4j-core", "group": "org.apache.logging.log4j", "version": "2.13.3", "purl": "pkg:maven/org.apache.logging.log4j/log4j-core@2.13.3?type=jar"},
		{"type": "library", "name": "libssl3", "version": "3.0.9-1", "purl": "pkg:deb/debian/libssl3@3.0.9-1?arch=amd64&upstream=openssl&distro=debian-12"},
		{"type": "library", "name": "lodash", "version": "4.17.20", "purl": "pkg:npm/lodash@4.17.20"}]}`}), "bom.json")
}

// renamedPackages returns a bill with rebuilds of Root.io, which have the advisories of their originals.
func (w workshop) renamedPackages() string {
	//nolint:lll // the lines are data
	return filepath.Join(w.files("renamed",
		map[string]string{"bom.json": `{"bomFormat": "CycloneDX", "specVersion": "1.4", "version": 1, "components": [
		{"type": "library", "name": "rootio-libssl3", "version": "3.0.9-1", "purl": "pkg:deb/debian/rootio-libssl3@3.0.9-1?arch=amd64&upstream=rootio-openssl&distro=debian-12"},
		{"type": "library", "name": "rootio_requests", "version": "2.19.0", "purl": "pkg:pypi/rootio_requests@2.19.0"},
		{"type": "library", "name": "@rootio/lodash", "version": "4.17.20", "purl": "pkg:npm/%40rootio/lodash@4.17.20"}]}`}), "bom.json")
}

func (w workshop) image(root string) v1.Image {
	layer := root + ".tar"
	w.run(root, "tar", "-cf", layer, ".")
	content, err := tarball.LayerFromFile(layer)
	if err != nil {
		w.t.Fatal(err)
	}
	image, err := mutate.AppendLayers(empty.Image, content)
	if err != nil {
		w.t.Fatal(err)
	}
	image, err = mutate.ConfigFile(image, &v1.ConfigFile{
		Architecture: "amd64", OS: "linux", RootFS: v1.RootFS{Type: "layers", DiffIDs: diffs(w.t, image)},
	})
	if err != nil {
		w.t.Fatal(err)
	}
	return image
}

func diffs(t *testing.T, image v1.Image) []v1.Hash {
	config, err := image.ConfigFile()
	if err != nil {
		t.Fatal(err)
	}
	return config.RootFS.DiffIDs
}

func (w workshop) dockerArchive(root string) string {
	path := root + "-docker.tar"
	tag, err := name.NewTag("registry.example/shop:1")
	if err != nil {
		w.t.Fatal(err)
	}
	if err := tarball.WriteToFile(path, tag, w.image(root)); err != nil {
		w.t.Fatal(err)
	}
	return path
}

func (w workshop) ociArchive(root string) string {
	dir, path := root+"-oci", root+"-oci.tar"
	index, err := layout.Write(dir, empty.Index)
	if err != nil {
		w.t.Fatal(err)
	}
	if err := index.AppendImage(w.image(root)); err != nil {
		w.t.Fatal(err)
	}
	w.run(dir, "tar", "-cf", path, "oci-layout", "index.json", "blobs")
	return path
}
