package deploy

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"math"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/instarhq/instar/cmd/instar/internal/declaration"
	"github.com/instarhq/instar/cmd/instar/internal/deploy/build"
	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/plugins/compute/process/pack"
)

// localSource is a file, a folder or an image of this machine.
type localSource struct {
	name     string // of the upload
	path     string // empty for an image
	image    string // its id
	size     int64  // 0: unknown
	isFolder bool
	write    func(context.Context, io.Writer) error
}

// describe returns enough of a driver to tell which uploads it takes.
func (u *uploader) describe(ctx context.Context, compute core.Compute) (core.Driver, error) {
	// For guests, it depends on the version of the driver.
	named := core.Driver{Kind: core.DriverCompute, Name: compute.Driver}
	if compute.TakesUploads() && !named.Can(core.CapGuests) {
		return named, nil
	}

	drivers, err := declaration.FetchDrivers(ctx, u.api)
	if driver, isKnown := drivers.Driver(core.DriverCompute, compute.Driver); isKnown {
		return driver, err
	}
	return named, err
}

// findSource returns the source of a service on this machine. It returns nil for a kind of source that is never
// uploaded, and an error if this machine lacks it.
func (u *uploader) findSource(ctx context.Context, spec *core.Spec) (*localSource, error) {
	driver, err := u.describe(ctx, spec.Compute)
	if err != nil || !driver.Can(core.CapUploads) {
		return nil, err
	}

	source := spec.Artifact.Source
	// A saved image can have another digest than the one in its name.
	isName := spec.Artifact.IsReference() && !strings.Contains(source, "@") && !strings.Contains(source, "://")
	if driver.TakesImages() && isName {
		return findImage(ctx, source)
	}
	if !filepath.IsAbs(source) {
		return nil, nil
	}
	path := filepath.Clean(source)
	switch info, err := os.Stat(path); {
	case err != nil:
		return nil, err
	case info.Mode().IsRegular():
		write := func(_ context.Context, w io.Writer) error { return writeFile(path, w) }
		return &localSource{name: filepath.Base(path), path: path, size: info.Size(), write: write}, nil
	case info.IsDir() && !driver.Can(core.CapContainers):
		// All folders have one name, so that another checkout causes no rollout.
		write := func(ctx context.Context, w io.Writer) error { return writeFolder(ctx, path, w) }
		return &localSource{name: "folder", path: path, isFolder: true, write: write}, nil
	}
	return nil, fmt.Errorf("%s is not a regular file", path)
}

// newUpload returns the upload with the signatures beside the source, and without its pieces.
func (s *localSource) newUpload() (upload *core.Upload, err error) {
	upload = &core.Upload{Name: s.name}
	if s.path == "" {
		return upload, nil
	}
	for suffix, into := range map[string]*[]byte{".sig": &upload.Signature, ".sigstore.json": &upload.Bundle} {
		*into, err = os.ReadFile(s.path + suffix)
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			return nil, err
		}
	}
	return upload, nil
}

func writeFile(path string, w io.Writer) error {
	file, err := os.Open(path)
	if err != nil {
		return err
	}
	_, err = io.Copy(w, file)
	return errors.Join(err, file.Close())
}

func writeFolder(ctx context.Context, path string, w io.Writer) error {
	root, err := os.OpenRoot(path)
	if err != nil {
		return err
	}
	return errors.Join(folderAt(path).Write(ctx, root, w), root.Close())
}

// privateWarning names the files of a folder that look private. It is empty if there are none.
func (s *localSource) privateWarning(ctx context.Context) (string, error) {
	if !s.isFolder {
		return "", nil
	}
	root, err := os.OpenRoot(s.path)
	if err != nil {
		return "", err
	}
	warning, err := folderAt(s.path).PrivateWarning(ctx, root)
	return warning, errors.Join(err, root.Close())
}

func folderAt(path string) pack.Folder {
	return pack.Folder{
		Path: path, MaxBytes: math.MaxInt64, // the leader has the limit
		Check: func(name string, _ fs.FileInfo) error {
			if filepath.Base(name) == "instard.lock" {
				return errors.New("instard's data directory cannot be deployed")
			}
			return nil
		},
		Explain: func(path string, err error) error { return fmt.Errorf("%s: %w", path, err) },
	}
}

func findImage(ctx context.Context, name string) (*localSource, error) {
	id, err := build.FindImage(ctx, name)
	if err != nil {
		return nil, err
	}
	return imageSource(name, id), nil
}

func imageSource(name, id string) *localSource {
	write := func(ctx context.Context, w io.Writer) error { return build.SaveExpanded(ctx, id, w) }
	return &localSource{name: filepath.Base(name), image: id, write: write}
}

// keepingID returns an image with its layers as they are, if a service knows that image by its id. With expanded
// layers, an image of the containerd store has another digest, which would fail a checksum, or cause a release.
func (u *uploader) keepingID(ctx context.Context, d *core.Declared, source *localSource) (*localSource, error) {
	if source.image == "" {
		return source, nil
	}
	had, err := desiredSpec(ctx, u.api, (&imageUser{Declared: d}).firstService())
	if err != nil {
		return nil, err
	}

	known := []string{d.Spec.Artifact.Source, d.Spec.Artifact.Checksum, string(had.Artifact.Origin().Digest)}
	if !slices.Contains(known, source.image) {
		return source, nil
	}
	verbatim := *source
	verbatim.write = func(ctx context.Context, w io.Writer) error { return build.Save(ctx, source.image, w) }
	return &verbatim, nil
}
