package image

import (
	"archive/tar"
	"bytes"
	"context"
	"errors"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"

	"github.com/opencontainers/go-digest"
	oci "github.com/opencontainers/image-spec/specs-go/v1"

	"github.com/instarhq/instar/plugins/libvirt/rootfs"
	"github.com/instarhq/instar/sdk/kit/blobs"
	"github.com/instarhq/instar/sdk/kit/durable"
	"github.com/instarhq/instar/sdk/kit/keyed"
)

// A container image is stored twice under its digest. Its layers are the artifact, which other nodes, backups and scans
// get. Each node makes its own disk from them, and never a second one: that would have other bytes, and break the
// overlays of running guests.

const (
	layersDir = "layers"
	// processFile is in the directory of an image that was made from layers. It has a rootfs.Process.
	processFile = "process.json"
	// headSize is how much of an archive is read to tell its kind.
	headSize = 64 << 10
)

var (
	platform = oci.Platform{OS: "linux", Architecture: "amd64"}

	// blobName matches the files that `docker save` and similar programs name after their digests.
	blobName = regexp.MustCompile(`(^|[/:])[0-9a-f]{64}(\.json|\.tar|\.tar\.gz|/VERSION|/json|/layer\.tar)?$`)

	// making has a lock for the directory of each image, because the instances of a revision all fetch it at once.
	making keyed.Mutex
)

func (s Store) layers() *blobs.Store { return &blobs.Store{Dir: filepath.Join(s.Dir, layersDir)} }

// isWhole reports whether the store can export an image. An export removes layers that are damaged.
func (s Store) isWhole(pinned string) bool {
	if !s.has(pinned) || s.isDamaged(pinned) {
		return false
	}
	_, err := os.Stat(filepath.Join(s.path(pinned), processFile))
	return err != nil || s.layers().Has(digest.Digest(pinned))
}

// isSavedImage reports whether the beginning of a tar archive is that of a container image.
func isSavedImage(head []byte) bool {
	for archive := tar.NewReader(bytes.NewReader(head)); ; {
		header, err := archive.Next()
		switch {
		case err != nil:
			return false
		case header.Typeflag == tar.TypeDir:
		case partOf(header.Name) != "":
			return false
		case blobName.MatchString(header.Name):
			return true
		}
	}
}

// addLayers makes the draft the container image that put stores.
func (d *draft) addLayers(put func() (digest.Digest, error)) error {
	if err := os.MkdirAll(d.layers.Dir, 0o700); err != nil {
		return err
	}
	image, err := put()
	if err == nil {
		d.container = image
	}
	return err
}

// counted returns a reader whose bytes count for the limit and the progress.
func (d *draft) counted(r io.Reader) io.Reader { return io.TeeReader(r, counter{d}) }

type counter struct{ *draft }

func (c counter) Write(p []byte) (int, error) {
	if err := c.grow(int64(len(p))); err != nil {
		return 0, err
	}
	return len(p), nil
}

// commitLayers makes the disk of a container image. If that fails, or refusal is not nil, nothing of a new image stays.
func (s Store) commitLayers(ctx context.Context, d *draft, refusal error) error {
	unlock, err := making.Lock(ctx, s.path(d.digest()))
	if err != nil {
		return err
	}
	defer unlock()
	if s.has(d.digest()) {
		return refusal
	}

	if refusal == nil {
		refusal = s.makeDisk(ctx, d)
	}
	if refusal != nil {
		_, _ = d.layers.Remove(d.container) // Sweep tries again
	}
	return refusal
}

func (s Store) makeDisk(ctx context.Context, d *draft) error {
	layers, err := d.layers.Layers(d.container)
	if err != nil {
		return err
	}
	config, err := blobs.Config[oci.ImageConfig](d.layers.Blobs(d.container), d.container, platform)
	if err != nil {
		return err
	}

	in := func(name string) string { return filepath.Join(d.dir, name) }
	process, err := rootfs.Make(ctx, rootfs.Job{
		Layers: layers, Config: config, MaxSize: d.limit,
		Disk: in(partDisk), Kernel: in(partKernel), Initramfs: in(partInitramfs),
	})
	if errors.Is(err, rootfs.ErrTooLarge) {
		return d.tooLarge()
	}
	if err != nil {
		return err
	}

	if err := durable.WriteJSON(in(processFile), process); err != nil {
		return err
	}
	return s.commit(d)
}

// sweepLayers removes the layers of images that have no disk.
func (s Store) sweepLayers() error {
	all, err := s.layers().Images()
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}

	store, err := blobs.Open(s.layers().Dir)
	for _, image := range all {
		if err == nil && !s.has(image.String()) {
			_, err = store.Remove(image)
		}
	}
	return err
}
