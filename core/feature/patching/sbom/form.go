package sbom

import (
	"archive/tar"
	"bytes"
	"encoding/json"
	"errors"
	"io"
	"net/url"
	"os"
	"path"
	"path/filepath"
	"regexp"
	"strings"

	"github.com/instarhq/instar/sdk/scan"
)

// recognise detects the format of a stored artifact, and gives its file the original name, because scanners recognise
// some programs and archive formats by name.
func recognise(file, source string) (scan.Kind, string, error) {
	f, err := os.Open(file)
	if err != nil {
		return "", "", err
	}
	defer func() { _ = f.Close() }() // only read
	head := make([]byte, 512)
	n, err := io.ReadFull(f, head)
	if err != nil && !errors.Is(err, io.ErrUnexpectedEOF) {
		return "", "", err
	}
	ending := endingOf(head[:n])
	if ending == ".tar" {
		if _, err := f.Seek(0, io.SeekStart); err != nil {
			return "", "", err
		}
		if kind := imageIn(f); kind != "" {
			return kind, file, nil
		}
	}
	name := nameOf(source)
	if !strings.HasSuffix(name, ending) && otherEndings[path.Ext(name)] != ending {
		name += ending
	}
	named := filepath.Join(filepath.Dir(file), name)
	return scan.KindFile, named, os.Rename(file, named)
}

// otherEndings are those that a file may keep, with their format. Unpacked as a zip file, a jar would lose its own
// package.
var otherEndings = map[string]string{".tgz": ".tar.gz", ".jar": ".zip"}

// magic has the first bytes of archive formats.
var magic = []struct{ begins, ending string }{
	{"\x1f\x8b", ".tar.gz"},
	{"PK\x03\x04", ".zip"},
	{"\x28\xb5\x2f\xfd", ".tar.zst"},
	{"BZh", ".tar.bz2"},
	{"\xfd7zXZ\x00", ".tar.xz"},
}

func endingOf(head []byte) string {
	for _, m := range magic {
		if bytes.HasPrefix(head, []byte(m.begins)) {
			return m.ending
		}
	}
	if len(head) > 262 && string(head[257:262]) == "ustar" {
		return ".tar"
	}
	return ""
}

var unusual = regexp.MustCompile(`[^A-Za-z0-9._+-]+`)

// nameOf returns the last part of a source as a file name.
func nameOf(source string) string {
	if u, err := url.Parse(source); err == nil && u.Path != "" {
		source = u.Path
	}
	name := strings.TrimLeft(unusual.ReplaceAllString(path.Base(source), "_"), ".-")
	if name == "" || name == "artifact" || len(name) > 100 {
		return "program"
	}
	return name
}

// imageIn returns the kind of image that an archive contains; empty: none. A manifest.json alone is not enough, because
// web applications also have one.
func imageIn(r io.Reader) scan.Kind {
	for archive := tar.NewReader(r); ; {
		header, err := archive.Next()
		if err != nil {
			return ""
		}
		switch strings.TrimPrefix(header.Name, "./") {
		case "manifest.json":
			var images []struct {
				Config string
				Layers []string
			}
			data, err := io.ReadAll(io.LimitReader(archive, 1<<20))
			if err == nil && json.Unmarshal(data, &images) == nil && len(images) > 0 && images[0].Config != "" &&
				len(images[0].Layers) > 0 {
				return scan.KindDockerArchive
			}
		case "oci-layout":
			if hasDockerManifest(archive) {
				return scan.KindDockerArchive
			}
			return scan.KindOCIArchive
		}
	}
}

// hasDockerManifest searches an archive with OCI's layout for docker's manifest. Newer engines write both, and docker's
// has the name of the image.
func hasDockerManifest(archive *tar.Reader) bool {
	for {
		header, err := archive.Next()
		if err != nil {
			return false
		}
		if header.Name == "manifest.json" {
			return true
		}
	}
}
