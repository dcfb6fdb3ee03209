package blobs

import (
	"archive/tar"
	"context"
	"encoding/json"
	"io"
	"os"
	"path/filepath"

	"github.com/opencontainers/go-digest"
	ocispec "github.com/opencontainers/image-spec/specs-go/v1"
)

// Export writes the blobs of an image as a sorted tar archive, and verifies them. NotFound: the store lacks the image,
// or it was damaged. Backups have exports, and Import compares each byte, so the format must not change.
func (s *Store) Export(image digest.Digest, w io.Writer) error {
	return s.read(image, func(p parts) error { return writeArchive(w, s.path(image, ""), p, nil) })
}

// Import stores the output of Export.
func (s *Store) Import(ctx context.Context, image digest.Digest, r io.Reader, platform ocispec.Platform) error {
	_, err := s.add(func(st *stage) (parts, error) {
		got, want := digest.SHA256.Digester(), digest.SHA256.Digester()
		if _, err := st.unpack(ctx, io.TeeReader(r, got.Hash())); err != nil {
			return parts{}, err
		}
		p, err := st.walk(image, platform, refuseMissing(platform))
		if err != nil {
			return p, err
		}
		if err := writeArchive(want.Hash(), st.dir, p, nil); err != nil {
			return p, err
		}
		if got.Digest() != want.Digest() {
			return p, refuse("the export of image %s is damaged", image)
		}
		err = p.checkPlatform(platform)
		return p, err
	})
	return err
}

// WriteLoad writes an image for `docker load`, with a tag as its only name. Its errors are those of Export.
func (s *Store) WriteLoad(image digest.Digest, tag string, w io.Writer) error {
	return s.read(image, func(p parts) error {
		entry := saved{Config: entryName(p.Config), RepoTags: []string{tag}}
		for _, layer := range p.Layers {
			entry.Layers = append(entry.Layers, entryName(layer))
		}
		list, err := json.Marshal([]saved{entry})
		if err != nil {
			return err
		}
		return writeArchive(w, s.path(image, ""), p, list)
	})
}

// ExportPrefix begins every export, because a tar archive begins with the name of its first file.
const ExportPrefix = "blobs/sha256/"

func entryName(blob digest.Digest) string { return ExportPrefix + blob.Encoded() }

// writeArchive writes blobs, and savedFile unless list is nil. That comes last, so an engine finds no image in an
// archive that is cut off.
func writeArchive(w io.Writer, dir string, p parts, list []byte) error {
	archive := tar.NewWriter(w)
	begin := func(name string, size int64) error {
		return archive.WriteHeader(&tar.Header{Name: name, Size: size, Mode: 0o644, Format: tar.FormatGNU})
	}
	for _, blob := range p.blobs() {
		path := filepath.Join(dir, blob.Encoded())
		info, err := os.Stat(path)
		if err != nil {
			return err
		}
		if err := begin(entryName(blob), info.Size()); err != nil {
			return err
		}
		if err := copyVerified(archive, path, blob); err != nil {
			return err
		}
	}
	if list != nil {
		if err := begin(savedFile, int64(len(list))); err != nil {
			return err
		}
		if _, err := archive.Write(list); err != nil {
			return err
		}
	}
	return archive.Close()
}
