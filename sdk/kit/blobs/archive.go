package blobs

import (
	"archive/tar"
	"bufio"
	"bytes"
	"compress/gzip"
	"context"
	"errors"
	"io"
	"io/fs"
	"os"
	"path"
	"regexp"
	"slices"

	"github.com/opencontainers/go-digest"
	ocispec "github.com/opencontainers/image-spec/specs-go/v1"

	"github.com/instarhq/instar/sdk"
)

// savedFile lists the images in the output of `docker save`.
const savedFile = "manifest.json"

// saved is an entry of savedFile.
type saved struct {
	Config   string
	RepoTags []string
	Layers   []string
}

// AddArchive stores the only image of an OCI archive or of the output of `docker save`, and returns its digest. The
// archive may be compressed with gzip.
func (s *Store) AddArchive(ctx context.Context, r io.Reader, platform ocispec.Platform) (digest.Digest, error) {
	return s.add(func(st *stage) (parts, error) {
		files, err := st.unpack(ctx, r)
		if err != nil {
			return parts{}, err
		}
		p, err := st.findImage(ctx, files, platform)
		if err != nil {
			return p, err
		}
		err = p.checkPlatform(platform)
		return p, err
	})
}

// AddSaved stores an image that this node's engine has saved.
func (s *Store) AddSaved(ctx context.Context, image digest.Digest, r io.Reader, platform ocispec.Platform) error {
	_, err := s.add(func(st *stage) (parts, error) {
		if _, err := st.unpack(ctx, r); err != nil {
			return parts{}, err
		}
		return st.walk(image, platform, refuseMissing(platform))
	})
	return err
}

// unpack reads a tar archive to its end, and returns the digests of its files by name. The names never become paths.
func (st *stage) unpack(ctx context.Context, r io.Reader) (map[string]digest.Digest, error) {
	r, err := decompressed(r)
	if err != nil {
		return nil, explainArchive(ctx, err)
	}
	files, archive := map[string]digest.Digest{}, tar.NewReader(r)
	for range maxFiles {
		h, err := archive.Next()
		if errors.Is(err, io.EOF) {
			return files, explainArchive(ctx, st.copyLimited(ctx, io.Discard, r))
		}
		const maxName = 256 // no manifest names a longer one
		if err == nil && h.Typeflag == tar.TypeReg && len(h.Name) <= maxName {
			files[path.Clean(h.Name)], err = st.put(ctx, archive)
		}
		if err != nil {
			return nil, explainArchive(ctx, err)
		}
	}
	return nil, refuse("the archive has %d files or more, so it is not that of an image", maxFiles)
}

func decompressed(r io.Reader) (io.Reader, error) {
	buffered := bufio.NewReader(r)
	magic, err := buffered.Peek(2)
	if err != nil || !bytes.Equal(magic, []byte{0x1f, 0x8b}) {
		return buffered, err
	}
	return gzip.NewReader(buffered)
}

// explainArchive blames the archive for an error, unless that is one of the disk or has a code.
func explainArchive(ctx context.Context, err error) error {
	_, isOfDisk := errors.AsType[*fs.PathError](err)
	_, hasCode := errors.AsType[*sdk.Error](err)
	if err == nil || isOfDisk || hasCode || ctx.Err() != nil {
		return err
	}
	return refuse("the file is not a complete tar archive of an image: %w", err)
}

// findImage finds the only image of an archive. Docker 25 and later write both formats at once. The classic id is tried
// first: it fits only layers that are not compressed, and is then the id that the user's engine shows.
func (st *stage) findImage(
	ctx context.Context, files map[string]digest.Digest, platform ocispec.Platform,
) (parts, error) {
	index, hasIndex := files[ocispec.ImageIndexFile]
	var images []saved
	if list, has := files[savedFile]; has {
		if err := st.decode(list, &images); err != nil {
			return parts{}, err
		}
	}
	if len(images) == 1 {
		if !hasIndex {
			if err := st.expandLayers(ctx, files, images[0].Layers); err != nil {
				return parts{}, err
			}
		}
		p, err := st.walkSaved(files, images[0].Config, platform)
		if !hasIndex || err == nil && p.checkPlatform(platform) == nil {
			return p, err
		}
	}
	if !hasIndex {
		return parts{}, refuseCount(len(images))
	}
	image, err := st.onlyEntry(index)
	if err != nil {
		return parts{}, err
	}
	return st.walk(image, platform, refuseMissing(platform))
}

// walkSaved is walk from the name of a config. Only that name shows whether the config is damaged.
func (st *stage) walkSaved(files map[string]digest.Digest, config string, platform ocispec.Platform) (parts, error) {
	id, has := files[path.Clean(config)]
	if named := hexRE.FindString(config); !has || named != "" && named != id.Encoded() {
		return parts{}, refuse("the archive is damaged or incomplete: it lacks the config %.100q", config)
	}
	return st.walk(id, platform, refuseMissing(platform))
}

var hexRE = regexp.MustCompile(`[0-9a-f]{64}`)

// expandLayers adds the content of compressed layers, as some builders write them. A config names only that.
func (st *stage) expandLayers(ctx context.Context, files map[string]digest.Digest, layers []string) error {
	for name, blob := range files {
		if !slices.Contains(layers, name) {
			continue
		}
		file, err := os.Open(st.path(blob))
		if err != nil {
			return err
		}
		if content, notGzip := gzip.NewReader(file); notGzip == nil {
			_, err = st.put(ctx, content)
		}
		if err := errors.Join(err, file.Close()); err != nil {
			return explainArchive(ctx, err)
		}
	}
	return nil
}

// onlyEntry returns the image in the index of an OCI archive, which lists it once for each of its names.
func (st *stage) onlyEntry(index digest.Digest) (digest.Digest, error) {
	var doc document
	if err := st.decode(index, &doc); err != nil {
		return "", err
	}
	var image digest.Digest
	images := map[digest.Digest]bool{}
	for _, e := range doc.Manifests {
		if e.Annotations["io.containerd.manifest.subject"] == "" { // otherwise it is attached to an image
			image, images[e.Digest] = e.Digest, true
		}
	}
	if len(images) != 1 {
		return "", refuseCount(len(images))
	}
	return image, nil
}

func refuseCount(images int) error {
	return refuse("the archive has %d images, and must have one (example: docker save -o web.tar web:1)", images)
}
