// Package blobs stores images as their original blobs, without an engine. It reads them from archives, registries and
// exports, and writes exports and the archives that an engine loads.
//
// Each image is a directory with its blobs, named by their digests. It appears by one rename after it was verified, so
// an image is complete or absent. Images share a blob by hard links, so removing one needs no count of references.
package blobs

import (
	"errors"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"syscall"

	"github.com/opencontainers/go-digest"

	"github.com/instarhq/instar/sdk"
	"github.com/instarhq/instar/sdk/kit/durable"
)

const (
	tempPrefix = "temp-"      // of directories that are being filled or removed
	partsFile  = "parts.json" // in the directory of an image
)

// Store is a directory of images. It is safe for concurrent use, also through several values.
type Store struct{ Dir string }

// Open creates the directory if necessary, and removes what a crash has left in it.
func Open(dir string) (*Store, error) {
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return nil, err
	}
	left, err := fs.Glob(os.DirFS(dir), tempPrefix+"*")
	for _, name := range left {
		err = errors.Join(err, os.RemoveAll(filepath.Join(dir, name)))
	}
	return &Store{dir}, err
}

// isValid reports whether a digest can be the name of a file.
func isValid(d digest.Digest) bool { return d.Validate() == nil && d.Algorithm() == digest.SHA256 }

func (s *Store) path(image digest.Digest, file string) string {
	return filepath.Join(s.Dir, image.Encoded(), file)
}

// Has reports whether the store has an image.
func (s *Store) Has(image digest.Digest) bool {
	if !isValid(image) {
		return false
	}
	_, err := os.Stat(s.path(image, ""))
	return err == nil
}

// Images returns the digests of all stored images.
func (s *Store) Images() (all []digest.Digest, err error) {
	entries, err := os.ReadDir(s.Dir)
	for _, entry := range entries {
		if image := digest.NewDigestFromEncoded(digest.SHA256, entry.Name()); isValid(image) {
			all = append(all, image)
		}
	}
	return all, err
}

// Layers returns the files with the layers of an image, the lowest first. They may be compressed. It does not verify
// them; storing and exporting an image do.
func (s *Store) Layers(image digest.Digest) (paths []string, err error) {
	err = s.read(image, func(p parts) error {
		for _, layer := range p.Layers {
			paths = append(paths, s.path(image, layer.Encoded()))
		}
		return nil
	})
	return paths, err
}

// Remove removes an image if the store has it, and returns the freed bytes.
func (s *Store) Remove(image digest.Digest) (freed int64, err error) {
	if !s.Has(image) {
		return 0, nil
	}
	gone := filepath.Join(s.Dir, tempPrefix+image.Encoded())
	if err := errors.Join(os.RemoveAll(gone), os.Rename(s.path(image, ""), gone)); err != nil {
		return 0, err
	}
	entries, err := os.ReadDir(gone)
	for _, entry := range entries {
		var stat syscall.Stat_t
		if syscall.Stat(filepath.Join(gone, entry.Name()), &stat) == nil && stat.Nlink == 1 {
			freed += stat.Size
		}
	}
	return freed, errors.Join(err, os.RemoveAll(gone))
}

var errDamaged = errors.New("a file does not have the content that was stored")

// read calls use with the parts of an image. It removes a damaged image, so that an intact copy can replace it.
func (s *Store) read(image digest.Digest, use func(parts) error) error {
	if !s.Has(image) {
		return sdk.NotFound("this node has no copy of image %s", image)
	}
	p, err := readParts(s.path(image, partsFile))
	if err == nil {
		err = use(p)
	}
	if errors.Is(err, errDamaged) || s.isMissingPart(image, err) {
		_, removing := s.Remove(image)
		return sdk.NotFound("this node's copy of image %s was damaged: %w", image, errors.Join(err, removing))
	}
	return durable.Explain(err, s.Dir)
}

// isMissingPart reports whether an error says that a file of an image is gone. The receiver of an image may lack a
// file, too, such as the socket of the engine.
func (s *Store) isMissingPart(image digest.Digest, err error) bool {
	var failed *fs.PathError
	return errors.As(err, &failed) && errors.Is(failed, fs.ErrNotExist) && filepath.Dir(failed.Path) == s.path(image, "")
}

// copyVerified writes the content of a file, and returns errDamaged at its end if that has another digest.
func copyVerified(w io.Writer, path string, want digest.Digest) error {
	file, err := os.Open(path)
	if err != nil {
		return err
	}
	defer func() { _ = file.Close() }() // only read
	got, err := digest.FromReader(io.TeeReader(file, w))
	if err == nil && got != want {
		return errDamaged
	}
	return err
}

func refuse(format string, args ...any) error {
	return sdk.InvalidConfig("artifact.source", format, args...)
}
