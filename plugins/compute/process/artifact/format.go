package artifact

import (
	"archive/tar"
	"bufio"
	"bytes"
	"compress/gzip"
	"errors"
	"io"

	"github.com/klauspost/compress/zstd"
)

// maxWindow limits the memory for a zstd frame. The zstd program has the same limit.
const maxWindow = 128 << 20

// foreign are common formats that are not supported, by their first bytes.
var foreign = []struct{ magic, name string }{
	{"\xfd7zXZ\x00", "xz"},
	{"BZh", "bzip2"},
	{"7z\xbc\xaf\x27\x1c", "7z"},
	{"!<arch>\n", "ar (a .deb?)"},
	{"\xed\xab\xee\xdb", "rpm"},
	{"Rar!\x1a\x07", "rar"},
}

// open detects the format of content and returns a reader of its entries, or nil if it is not an archive but a single
// file. It uses only the bytes and not the name, so that a digest always means the same tree.
func open(content io.Reader, size int64, limits Limits) (entries *tar.Reader, err error) {
	in := bufio.NewReaderSize(content, 64<<10)
	// For a short or empty file this returns fewer bytes and an error, which can be ignored.
	head, _ := in.Peek(512)
	for _, f := range foreign {
		if bytes.HasPrefix(head, []byte(f.magic)) {
			return nil, refuse("this is %s, which is not supported: use tar, tar.gz, tar.zst, a directory or a single program",
				f.name)
		}
	}
	switch {
	case bytes.HasPrefix(head, []byte("\x1f\x8b")):
		z, err := gzip.NewReader(in)
		if err != nil {
			return nil, refuse("the gzip header is damaged: %w", err)
		}
		return compressed(z, "gzip", size, limits)
	case bytes.HasPrefix(head, []byte("\x28\xb5\x2f\xfd")):
		z, err := zstd.NewReader(in, zstd.WithDecoderConcurrency(1), zstd.WithDecoderLowmem(true),
			zstd.WithDecoderMaxWindow(maxWindow))
		if err != nil {
			return nil, refuse("the zstd header is damaged: %w", err)
		}
		return compressed(z.IOReadCloser(), "zstd", size, limits)
	case isTar(head):
		return tar.NewReader(guard(in, size, limits)), nil
	}
	return nil, nil
}

func compressed(z io.Reader, name string, size int64, limits Limits) (*tar.Reader, error) {
	in := bufio.NewReaderSize(guard(z, size, limits), 64<<10)
	head, err := in.Peek(512)
	if err != nil && !errors.Is(err, io.EOF) {
		return nil, damaged(err)
	}
	if !isTar(head) {
		return nil, refuse("the %s file does not contain a tar archive: use the uncompressed program, or a tar archive", name)
	}
	return tar.NewReader(in), nil
}

// isTar reports whether a block is a tar header. The reader verifies the header's checksum.
func isTar(block []byte) bool {
	if len(block) < 512 {
		return false
	}
	_, err := tar.NewReader(bytes.NewReader(block)).Next()
	// After a header of an extended header the reader needs more than this block.
	return err == nil || errors.Is(err, io.ErrUnexpectedEOF)
}

func damaged(err error) error {
	if isTyped(err) {
		return err
	}
	if errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) {
		return refuse("the archive is truncated")
	}
	return refuse("the archive is damaged: %w", err)
}
