package build

import (
	"archive/tar"
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"path"
	"strings"

	"github.com/klauspost/compress/gzip"
	"github.com/klauspost/compress/zstd"
)

const (
	// manifestFile lists the images in the output of `docker save`.
	manifestFile = "manifest.json"
	// largestDocument limits the JSON files of an image.
	largestDocument = 4 << 20
)

// Save writes an image as an archive. With a name that has no tag, it would have all tags.
func Save(ctx context.Context, id string, w io.Writer) error { return run(ctx, w, "save", id) }

// SaveExpanded is Save with layers that are not compressed, as the classic store has them. In a compressed layer, a
// small edit changes all the bytes behind it, so an upload could reuse none of its pieces.
func SaveExpanded(ctx context.Context, id string, w io.Writer) error {
	store, _ := ask(ctx, "info", "--format", "{{.DriverStatus}}") // Podman has no such field
	if !strings.Contains(store, "io.containerd.snapshotter") {
		return Save(ctx, id, w)
	}

	// The list of the layers comes at the end of the archive.
	file, err := os.CreateTemp("", "instar-image-")
	if err != nil {
		return err
	}
	if os.Remove(file.Name()) != nil { // Windows removes no open file
		defer func() { _ = os.Remove(file.Name()) }()
	}
	defer func() { _ = file.Close() }() // its content is not needed any more

	if err := Save(ctx, id, file); err != nil {
		return fmt.Errorf("save the image in %s: %w", os.TempDir(), err)
	}
	info, err := file.Stat()
	if err != nil {
		return err
	}
	return expandArchive(io.NewSectionReader(file, 0, info.Size()), w)
}

// savedFiles has the files of an archive by name.
type savedFiles map[string]*io.SectionReader

// savedImage is an entry of manifestFile.
type savedImage struct {
	Config string
	Layers []string
}

// expandArchive leaves an archive as it is unless that has exactly one image, for one platform. The node then chooses
// its platform, or says what is missing.
func expandArchive(archive *io.SectionReader, w io.Writer) error {
	files, err := indexArchive(archive)
	if err != nil {
		return err
	}
	image, ok := files.onlyImage()
	if !ok {
		_, err := io.Copy(w, fromStart(archive))
		return err
	}

	out, expanded := tar.NewWriter(w), savedImage{Config: image.Config}
	for i, layer := range image.Layers {
		name := fmt.Sprintf("%d/layer.tar", i)
		expanded.Layers = append(expanded.Layers, name)
		if err := addExpanded(out, name, files[layer]); err != nil {
			return err
		}
	}
	if err := addExpanded(out, image.Config, files[image.Config]); err != nil {
		return err
	}

	list, err := json.Marshal([]savedImage{expanded})
	if err != nil {
		return err
	}
	if err := addExpanded(out, manifestFile, sectionOf(list)); err != nil {
		return err
	}
	return out.Close()
}

func sectionOf(data []byte) *io.SectionReader {
	return io.NewSectionReader(bytes.NewReader(data), 0, int64(len(data)))
}

func fromStart(file *io.SectionReader) io.Reader { return io.NewSectionReader(file, 0, file.Size()) }

func indexArchive(archive *io.SectionReader) (savedFiles, error) {
	files := savedFiles{}
	for entries := tar.NewReader(archive); ; {
		header, err := entries.Next()
		if errors.Is(err, io.EOF) {
			return files, nil
		}
		if err != nil {
			return nil, fmt.Errorf("read the saved image: %w", err)
		}

		if header.Typeflag == tar.TypeReg {
			offset, _ := archive.Seek(0, io.SeekCurrent) // that never fails
			files[path.Clean(header.Name)] = io.NewSectionReader(archive, offset, header.Size)
		}
	}
}

func (files savedFiles) onlyImage() (_ savedImage, ok bool) {
	var images []savedImage
	platforms := 0
	for name, file := range files {
		var config description
		decoder := json.NewDecoder(io.LimitReader(fromStart(file), largestDocument))
		if name == manifestFile {
			_ = decoder.Decode(&images) // then there is none
		} else if decoder.Decode(&config) == nil && config.Architecture != "" && config.Architecture != "unknown" {
			platforms++ // "unknown" is an attestation
		}
	}
	if len(images) != 1 || platforms != 1 {
		return savedImage{}, false
	}

	for _, layer := range images[0].Layers {
		if files[layer] == nil {
			return savedImage{}, false
		}
	}
	return images[0], files[images[0].Config] != nil
}

// addExpanded reads a file twice, because its header needs the size, and the disk may have no room for the content.
func addExpanded(out *tar.Writer, name string, file *io.SectionReader) error {
	size, err := expand(io.Discard, file)
	if err != nil {
		return fmt.Errorf("expand %s: %w", name, err)
	}
	if err := out.WriteHeader(&tar.Header{Name: name, Mode: 0o644, Size: size}); err != nil {
		return err
	}
	_, err = expand(out, file)
	return err
}

func expand(w io.Writer, file *io.SectionReader) (int64, error) {
	var magic [4]byte
	_, _ = file.ReadAt(magic[:], 0) // a shorter file is not compressed

	switch {
	case string(magic[:3]) == "\x1f\x8b\x08":
		content, err := gzip.NewReader(fromStart(file))
		if err != nil {
			return 0, err
		}
		return io.Copy(w, content)
	case string(magic[:]) == "\x28\xb5\x2f\xfd":
		content, err := zstd.NewReader(fromStart(file))
		if err != nil {
			return 0, err
		}
		defer content.Close()
		return io.Copy(w, content)
	}
	return io.Copy(w, fromStart(file))
}
