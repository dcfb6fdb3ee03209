package image

import (
	"archive/tar"
	"bufio"
	"bytes"
	"compress/bzip2"
	"compress/gzip"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"

	"github.com/dustin/go-humanize"
	"github.com/klauspost/compress/zstd"
	"github.com/opencontainers/go-digest"
	"github.com/ulikunitz/xz"

	"github.com/instarhq/instar/sdk"
	"github.com/instarhq/instar/sdk/kit/blobs"
	"github.com/instarhq/instar/sdk/kit/setting"
)

// draft is an image whose parts are being written.
type draft struct {
	dir         string
	size, limit int64
	sums        map[string]digest.Digest // by part
	origin      string                   // the checksum of the source; empty for an import
	progress    func(sdk.FetchProgress)  // may be nil
	wanted      string                   // the digest that Fetch needs; empty: any

	layers    *blobs.Store
	container digest.Digest // of a container image in layers; then sums is empty
}

// digest returns the digest of the image. That of a single disk is the one that its publisher lists.
func (d *draft) digest() string {
	if d.container != "" {
		return d.container.String()
	}
	if sum, ok := d.sums[partDisk]; ok && len(d.sums) == 1 {
		return sum.String()
	}
	var list bytes.Buffer
	for _, part := range parts {
		fmt.Fprintln(&list, part, d.sums[part])
	}
	return digest.FromBytes(list.Bytes()).String()
}

// partOf returns the part for a file of a directory or an archive, or "" if the file does not belong to the image.
func partOf(name string) string {
	base := strings.ToLower(path.Base(name))
	switch {
	case strings.HasPrefix(base, "."), slices.Contains([]string{".sha256", ".sig", ".asc", ".old"}, path.Ext(base)):
		return ""
	case base == "kernel", base == "bzimage", strings.HasPrefix(base, "vmlinu"):
		return partKernel
	case strings.HasPrefix(base, "initramfs"), strings.HasPrefix(base, "initrd"):
		return partInitramfs
	case base == "disk", path.Dir(path.Join("/", name)) == "/disk",
		slices.Contains([]string{".qcow2", ".img", ".raw"}, path.Ext(base)):
		return partDisk
	}
	return ""
}

// addStream adds a disk or a tar archive, which may be compressed.
func (d *draft) addStream(ctx context.Context, r io.Reader) error {
	plain, err := decompress(bufio.NewReader(r))
	if err != nil {
		return readError(err)
	}
	defer func() { _ = plain.Close() }() // read only
	content := bufio.NewReaderSize(plain, headSize)
	head, err := content.Peek(headSize)
	if err != nil && !errors.Is(err, io.EOF) {
		return readError(err)
	}
	if d.size == 0 && isSavedImage(head) {
		return d.addLayers(func() (digest.Digest, error) { return d.layers.AddArchive(ctx, d.counted(content), platform) })
	}
	if hasMagic(head, 257, "ustar") {
		return d.addArchive(ctx, content)
	}
	return d.addPart(ctx, partDisk, content)
}

func decompress(r *bufio.Reader) (io.ReadCloser, error) {
	head, err := r.Peek(6)
	switch {
	case err != nil && !errors.Is(err, io.EOF):
		return nil, err
	case hasMagic(head, 0, "\x1f\x8b"):
		return gzip.NewReader(r)
	case hasMagic(head, 0, "BZh"):
		return io.NopCloser(bzip2.NewReader(r)), nil
	case hasMagic(head, 0, "\xfd7zXZ\x00"):
		plain, err := xz.NewReader(r)
		return io.NopCloser(plain), err
	case hasMagic(head, 0, "\x28\xb5\x2f\xfd"):
		plain, err := zstd.NewReader(r, zstd.WithDecoderConcurrency(1))
		if err != nil {
			return nil, err
		}
		return plain.IOReadCloser(), nil
	}
	return io.NopCloser(r), nil
}

func (d *draft) addArchive(ctx context.Context, r io.Reader) error {
	archive := tar.NewReader(r)
	for ctx.Err() == nil {
		header, err := archive.Next()
		if errors.Is(err, io.EOF) {
			return nil
		}
		if err != nil {
			return readError(err)
		}
		isFile := header.Typeflag == tar.TypeReg || header.Typeflag == tar.TypeGNUSparse
		if part := partOf(header.Name); isFile && part != "" {
			if err := d.addPart(ctx, part, archive); err != nil {
				return err
			}
		}
	}
	return context.Cause(ctx)
}

func (d *draft) addPart(ctx context.Context, part string, r io.Reader) error {
	if _, exists := d.sums[part]; exists || d.container != "" {
		return invalid("the source has more than one %s", part)
	}
	file, err := os.Create(filepath.Join(d.dir, part))
	if err != nil {
		return err
	}
	sum := digest.SHA256.Digester()
	err = d.copySparse(ctx, file, io.TeeReader(r, sum.Hash()))
	d.sums[part] = sum.Digest()
	return errors.Join(err, file.Chmod(0o444), file.Sync(), file.Close())
}

// copySparse does not write blocks of zeros, because most of a raw disk is empty.
func (d *draft) copySparse(ctx context.Context, file *os.File, r io.Reader) error {
	const blockSize = 1 << 20
	var block bytes.Buffer
	for offset := int64(0); ctx.Err() == nil; offset += blockSize {
		block.Reset()
		n, err := block.ReadFrom(io.LimitReader(r, blockSize))
		if err != nil {
			return readError(err)
		}
		if err := d.grow(n); err != nil {
			return err
		}
		if bytes.Count(block.Bytes(), []byte{0}) < block.Len() {
			if _, err := file.WriteAt(block.Bytes(), offset); err != nil {
				return err
			}
		}
		if n < blockSize {
			return file.Truncate(offset + n)
		}
	}
	return context.Cause(ctx)
}

// grow counts bytes of the source, before they are written.
func (d *draft) grow(n int64) error {
	const reportEvery = 1 << 20
	isDue := d.size == 0 || d.size/reportEvery != (d.size+n)/reportEvery
	d.size += n
	if d.size > d.limit {
		return d.tooLarge()
	}

	if d.progress != nil && isDue {
		d.progress(sdk.FetchProgress{Done: d.size})
	}
	return nil
}

func (d *draft) tooLarge() error {
	return invalid("the image is larger than %s, the max_image_size of the target; %s", humanize.IBytes(uint64(d.limit)),
		setting.InTarget("max_image_size", humanize.IBytes(2*uint64(d.limit))))
}

// readError keeps the code of an interrupted download. Other errors mean damaged data.
func readError(err error) error {
	if sdk.CodeOf(err) != sdk.CodeInternal {
		return err
	}
	return invalid("the image is damaged or incomplete: %w", err)
}

func invalid(format string, args ...any) error {
	return sdk.InvalidConfig("artifact.source", format, args...)
}
