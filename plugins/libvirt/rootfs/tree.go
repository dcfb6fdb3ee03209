package rootfs

import (
	"archive/tar"
	"bufio"
	"context"
	"errors"
	"io"
	"io/fs"
	"maps"
	"os"
	"slices"
	"strings"
	"syscall"

	securejoin "github.com/cyphar/filepath-securejoin"
	"github.com/moby/go-archive/chrootarchive"
	"github.com/moby/go-archive/compression"

	"github.com/instarhq/instar/sdk"
)

const (
	blockSize  = 4096
	bufferSize = 256 << 10
)

// tree is a directory with the files of an image.
type tree struct {
	dir   string
	limit int64
	// bytes and files count all that was unpacked, also what a later layer has deleted.
	bytes, files int64
	parents      map[string]bool // the directories of the last entry
}

func (t *tree) unpackFile(ctx context.Context, path string) error {
	file, err := os.Open(path)
	if err != nil {
		return err
	}
	defer func() { _ = file.Close() }() // read only

	plain, err := compression.DecompressStream(file)
	if err != nil {
		return refuse("a layer of the image is damaged: %w", err)
	}
	defer func() { _ = plain.Close() }() // read only
	return t.unpack(ctx, plain)
}

// unpack applies a layer, with its deletions.
func (t *tree) unpack(ctx context.Context, layer io.Reader) error {
	r, w := io.Pipe()
	filtered := make(chan error, 1)
	go func() {
		err := t.filter(layer, w)
		w.CloseWithError(err)
		filtered <- err
	}()
	defer context.AfterFunc(ctx, func() { _ = r.Close() })()

	_, err := chrootarchive.ApplyUncompressedLayer(t.dir, bufio.NewReaderSize(r, bufferSize), nil)
	_ = r.Close() // ends the filter
	if ofFilter := <-filtered; ofFilter != nil && !errors.Is(ofFilter, io.ErrClosedPipe) {
		err = ofFilter
	}

	var number syscall.Errno
	errors.As(err, &number)
	switch {
	case ctx.Err() != nil:
		return context.Cause(ctx)
	case err == nil, errors.Is(err, ErrTooLarge):
		return err
	case slices.Contains([]syscall.Errno{syscall.ENOSPC, syscall.EDQUOT, syscall.EIO, syscall.EROFS}, number):
		return err
	case number == syscall.EPERM, number == syscall.ENOTSUP:
		return sdk.Unavailable(0, "unpacking an image needs root, and a storage with owners and extended attributes: %w", err)
	}
	return refuse("a layer of the image cannot be unpacked: %.300q", err)
}

// filter copies a layer without what could act on the node, and enforces the limit before anything is written.
func (t *tree) filter(layer io.Reader, w io.Writer) error {
	buffered, buffer := bufio.NewWriterSize(w, bufferSize), make([]byte, bufferSize)
	in, out := tar.NewReader(layer), tar.NewWriter(buffered)
	for {
		header, err := in.Next()
		if errors.Is(err, io.EOF) {
			return errors.Join(out.Close(), buffered.Flush())
		}
		if err != nil {
			return err
		}
		if err := t.count(header); err != nil {
			return err
		}

		switch header.Typeflag {
		case tar.TypeBlock, tar.TypeChar, tar.TypeXGlobalHeader: // the kernel of the guest makes its devices
			continue
		case tar.TypeGNUSparse:
			header.Typeflag = tar.TypeReg
		}
		maps.DeleteFunc(header.PAXRecords, func(key, _ string) bool { return !isKeptAttribute(key) })
		header.Format, header.Xattrs = tar.FormatPAX, nil //nolint:staticcheck // it would bring the attributes back

		if err := out.WriteHeader(header); err != nil {
			return err
		}
		if _, err := io.CopyBuffer(out, in, buffer); err != nil {
			return err
		}
	}
}

// count adds the room that an entry takes. Even an empty one costs a block, as does each directory above it that may
// be new: a layer need not list those.
func (t *tree) count(header *tar.Header) error {
	files, parents := int64(1), map[string]bool{}
	if len(header.Name) >= syscall.PathMax {
		return syscall.ENAMETOOLONG
	}
	for at, letter := range header.Name {
		if letter == '/' {
			parents[header.Name[:at]] = true
			if !t.parents[header.Name[:at]] {
				files++
			}
		}
	}

	size := max(header.Size, 0)
	if size > t.limit-t.bytes-files*blockSize {
		return ErrTooLarge
	}
	t.bytes, t.files, t.parents = t.bytes+size+files*blockSize, t.files+files, parents
	return nil
}

// isKeptAttribute leaves out extended attributes that the node would obey, such as labels of SELinux.
func isKeptAttribute(key string) bool {
	name, isAttribute := strings.CutPrefix(key, "SCHILY.xattr.")
	return isAttribute && slices.ContainsFunc([]string{"security.capability", "system.posix_acl_", "user."},
		func(prefix string) bool { return strings.HasPrefix(name, prefix) })
}

// find returns the path on the node of a file of some type, following links as the guest would; empty: it has none.
// Nothing else writes to the tree, so the result stays true.
func (t *tree) find(name string, kind fs.FileMode) string {
	path, err := securejoin.SecureJoin(t.dir, name)
	if err != nil {
		return ""
	}
	if info, err := os.Lstat(path); err != nil || info.Mode().Type() != kind {
		return ""
	}
	return path
}

// file is find for a regular file. Opening a named pipe would wait for ever.
func (t *tree) file(name string) string { return t.find(name, 0) }

// first returns the first of some names that is a regular file; empty: none.
func (t *tree) first(names ...string) string {
	for _, name := range names {
		if t.file(name) != "" {
			return name
		}
	}
	return ""
}

func (t *tree) copyOut(name, to string) error {
	source, err := os.Open(t.file(name))
	if err != nil {
		return err
	}
	defer func() { _ = source.Close() }() // read only

	target, err := os.Create(to)
	if err != nil {
		return err
	}
	_, err = io.Copy(target, source)
	return errors.Join(err, finish(target))
}
