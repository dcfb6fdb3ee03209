// Package image stores the images of virtual machines by digest. An image has a disk, or a kernel with an initramfs, a
// disk or both. It comes from a path, a URL or an OCI registry. These parts can also be made from a container image.
package image

import (
	"archive/tar"
	"bufio"
	"context"
	"errors"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/opencontainers/go-digest"

	"github.com/instarhq/instar/plugins/libvirt/rootfs"
	"github.com/instarhq/instar/sdk"
	"github.com/instarhq/instar/sdk/kit/blobs"
	"github.com/instarhq/instar/sdk/kit/durable"
)

// The names of the parts of an image.
const (
	partDisk      = "disk"
	partInitramfs = "initramfs"
	partKernel    = "kernel"
)

// parts are in the order of digests and exports.
var parts = []string{partDisk, partInitramfs, partKernel}

// temporary is the prefix of directories that are being filled or removed.
const temporary = "tmp-"

// Store is a directory of images.
type Store struct {
	Dir                string
	MaxSize            int64    // of an unpacked image, in bytes
	Credentials        string   // a file like Docker's config.json; may be empty
	InsecureRegistries []string // host:port of registries without TLS
}

// Image has the paths of a stored image's parts. A missing part has an empty path.
type Image struct {
	Kernel, Initramfs, Disk string
	DiskFormat              string          // "qcow2" or "raw"
	DiskSize                int64           // as the guest sees it
	Process                 *rootfs.Process // nil unless it was made from a container image
}

func isDigest(text string) bool {
	return strings.HasPrefix(text, "sha256:") && digest.Digest(text).Validate() == nil
}

func (s Store) path(pinned string) string {
	return filepath.Join(s.Dir, strings.TrimPrefix(pinned, "sha256:"))
}

func (s Store) has(pinned string) bool {
	if !isDigest(pinned) {
		return false
	}
	_, err := os.Stat(s.path(pinned))
	return err == nil
}

// Open returns a stored image, or a NotFound error.
func (s Store) Open(pinned string) (Image, error) {
	if !s.has(pinned) {
		return Image{}, sdk.NotFound("image %q is not on this node", pinned)
	}
	i, err := inspect(s.path(pinned))
	if err != nil {
		return i, err
	}

	err = durable.ReadJSON(filepath.Join(s.path(pinned), processFile), &i.Process)
	if errors.Is(err, fs.ErrNotExist) {
		return i, nil
	}
	return i, err
}

// Resolve stores the image of an artifact, and returns the artifact with its digest.
func (s Store) Resolve(ctx context.Context, a sdk.Artifact) (sdk.Artifact, error) {
	rule := sdk.SourceRuleOf(ctx)
	if (!rule.Public || rule.Held) && s.isWhole(a.Checksum) {
		a.Digest = a.Checksum
		return a, nil
	}
	err := s.add(ctx, func(d *draft) error {
		ofSource, err := s.read(ctx, d, a.Source, rule)
		if err != nil {
			return err
		}
		a.Digest, d.origin = d.digest(), ofSource
		if a.Checksum != "" && a.Checksum != ofSource && a.Checksum != a.Digest {
			return sdk.InvalidConfig("artifact.checksum", "the source has the checksum %s, not %s", ofSource, a.Checksum)
		}
		if d.container != "" {
			return nil
		}
		i, err := inspect(d.dir)
		if err != nil || i.DiskFormat != "qcow2" {
			return err
		}
		return checkComplete(i.Disk)
	})
	return a, err
}

// Fetch stores the image of a pinned artifact. progress may be nil.
func (s Store) Fetch(ctx context.Context, a sdk.Artifact, progress func(sdk.FetchProgress)) error {
	if s.isWhole(a.Digest) {
		return nil
	}
	err := s.add(ctx, func(d *draft) (err error) {
		d.progress, d.wanted = progress, a.Digest
		d.origin, err = s.read(ctx, d, a.Source, sdk.SourceRule{})
		if err != nil {
			return err
		}
		if d.digest() != a.Digest {
			return sdk.NotFound("the source no longer has the image %s: apply the service again to use its new content",
				a.Digest)
		}
		return nil
	})
	if s.has(a.Digest) { // a guest needs only the disk
		return nil
	}
	return err
}

// Import stores the output of Export.
func (s Store) Import(ctx context.Context, pinned string, r io.Reader) error {
	if s.isWhole(pinned) {
		return nil
	}
	return s.add(ctx, func(d *draft) error {
		export, image := bufio.NewReader(r), digest.Digest(pinned)
		if head, _ := export.Peek(len(blobs.ExportPrefix)); string(head) == blobs.ExportPrefix {
			return d.addLayers(func() (digest.Digest, error) {
				return image, d.layers.Import(ctx, image, d.counted(export), platform)
			})
		}

		if err := d.addArchive(ctx, export); err != nil {
			return err
		}
		if d.digest() != pinned {
			return sdk.InvalidConfig("artifact", "the data is not the image %q", pinned)
		}
		return nil
	})
}

// add stores the image that fill writes, if it is valid.
func (s Store) add(ctx context.Context, fill func(*draft) error) error {
	dir, err := os.MkdirTemp(s.Dir, temporary)
	if err != nil {
		return durable.Explain(err, s.Dir)
	}
	defer func() { _ = os.RemoveAll(dir) }() // Sweep tries again

	d := &draft{dir: dir, limit: s.MaxSize, sums: map[string]digest.Digest{}, layers: s.layers()}
	err = fill(d)
	switch {
	case d.container != "":
		err = s.commitLayers(ctx, d, err)
	case err == nil:
		err = s.commit(d)
	}
	if err != nil {
		return durable.Explain(err, s.Dir)
	}
	return s.recordOrigin(d.digest(), d.origin)
}

// commit makes a draft the directory of its image, in one step.
func (s Store) commit(d *draft) error {
	if _, err := inspect(d.dir); err != nil {
		return err
	}
	if err := errors.Join(os.Chmod(d.dir, 0o755), durable.SyncDir(d.dir)); err != nil {
		return err
	}
	if s.isDamaged(d.digest()) {
		return s.repair(d)
	}
	if err := durable.Rename(d.dir, s.path(d.digest())); err != nil && !errors.Is(err, fs.ErrExist) {
		return err
	}
	return nil
}

// Export writes an image as a tar archive, and verifies it. Otherwise a backup could have a disk that no node imports.
func (s Store) Export(pinned string, w io.Writer) error {
	i, err := s.Open(pinned)
	if err != nil {
		return err
	}
	if i.Process != nil {
		return s.layers().Export(digest.Digest(pinned), w)
	}

	// Without a byte of the damaged disk, the node can still turn to another source.
	if s.isDamaged(pinned) {
		if err := s.exportDisk(pinned, i, io.Discard); err != nil {
			return err
		}
	}
	return s.exportDisk(pinned, i, w)
}

func (s Store) exportDisk(pinned string, i Image, w io.Writer) error {
	archive, written := tar.NewWriter(w), draft{sums: map[string]digest.Digest{}}
	for _, path := range []string{i.Disk, i.Initramfs, i.Kernel} {
		if path == "" {
			continue
		}
		sum := digest.SHA256.Digester()
		if err := exportPart(archive, path, sum.Hash()); err != nil {
			return err
		}
		written.sums[filepath.Base(path)] = sum.Digest()
	}

	if written.digest() != pinned {
		return s.noteDamage(pinned)
	}
	if err := s.forgetDamage(pinned); err != nil {
		return err
	}
	return archive.Close()
}

// writeArchive writes files as a tar archive. It skips empty paths.
func writeArchive(w io.Writer, paths ...string) error {
	archive := tar.NewWriter(w)
	for _, path := range paths {
		if path == "" {
			continue
		}
		if err := exportPart(archive, path, io.Discard); err != nil {
			return err
		}
	}
	return archive.Close()
}

func exportPart(archive *tar.Writer, path string, also io.Writer) error {
	file, err := os.Open(path)
	if err != nil {
		return err
	}
	defer func() { _ = file.Close() }() // read only
	info, err := file.Stat()
	if err != nil {
		return err
	}
	if err := archive.WriteHeader(&tar.Header{Name: info.Name(), Size: info.Size(), Mode: 0o644}); err != nil {
		return err
	}
	_, err = io.Copy(archive, io.TeeReader(file, also))
	return err
}

// Prune removes the images whose digests are not in keep.
func (s Store) Prune(keep []string) (freed int64, err error) {
	entries, err := os.ReadDir(s.Dir)
	if err != nil {
		return 0, err
	}
	for _, entry := range entries {
		pinned := "sha256:" + entry.Name()
		if !isDigest(pinned) || slices.Contains(keep, pinned) {
			continue
		}
		for _, part := range parts {
			if info, err := os.Stat(filepath.Join(s.path(pinned), part)); err == nil {
				freed += info.Size()
			}
		}
		// A crash must not leave half of an image under its digest.
		removed := filepath.Join(s.Dir, temporary+entry.Name())
		if err := errors.Join(durable.Rename(s.path(pinned), removed), os.RemoveAll(removed)); err != nil {
			return freed, err
		}
		ofLayers, err := s.layers().Remove(digest.Digest(pinned))
		if err != nil {
			return freed, err
		}
		freed += ofLayers
	}
	return freed, nil
}

// Sweep removes what a killed process has left. No other method may run at the same time.
func (s Store) Sweep() error {
	entries, err := os.ReadDir(s.Dir)
	for _, entry := range entries {
		if strings.HasPrefix(entry.Name(), temporary) {
			err = errors.Join(err, os.RemoveAll(filepath.Join(s.Dir, entry.Name())))
		}
	}
	return errors.Join(err, s.sweepLayers())
}
