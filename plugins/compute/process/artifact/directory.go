package artifact

import (
	"archive/tar"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"syscall"

	"github.com/instarhq/instar/sdk"
	"github.com/instarhq/instar/sdk/kit/nodefile"
)

// directory is a source that is stored as a canonical tar file: sorted entries, with only the metadata that a tree keeps
// (kind, name, executable or not, target of a link). So the digest of a directory is that of its tar file, and does not
// depend on owners or times.
type directory struct{ local }

func (d directory) isLocal() bool { return true }

func (d directory) stream(ctx context.Context, w io.Writer, progress Progress) error {
	// With os.Root, links that change during the walk cannot lead out of the directory.
	top, err := d.open()
	if err != nil {
		return err
	}
	defer func() { _ = top.Close() }() // only read
	root, err := nodefile.Root(top.File)
	if err != nil {
		return sourceError(d.path, err)
	}
	defer func() { _ = root.Close() }()
	ignored, err := readIgnored(root, d.path)
	if err != nil {
		return err
	}
	out := tar.NewWriter(w)
	var done int64
	err = fs.WalkDir(root.FS(), ".", func(name string, entry fs.DirEntry, err error) error {
		if err != nil {
			return sourceError(filepath.Join(d.path, name), err)
		}
		if ctx.Err() != nil {
			return context.Cause(ctx)
		}
		if name == "." {
			return nil
		}
		if skip, err := ignored.skip(name, entry); skip || err != nil {
			return err
		}
		n, err := d.add(out, root, top, name, entry)
		if done += n; progress != nil && n > 0 {
			progress(done, 0)
		}
		if err == nil && done > d.limits.Bytes {
			err = refuse("%s is larger than the limit of %d bytes (artifact_max_bytes of the target)", d.path, d.limits.Bytes)
		}
		return err
	})
	if err != nil {
		return err
	}
	return out.Close()
}

func (d directory) add(out *tar.Writer, root *os.Root, top *opened, name string, entry fs.DirEntry) (_ int64, err error) {
	path := filepath.Join(d.path, name)
	if entry.Type() == fs.ModeSocket {
		return 0, nil // a left-over of a running program; the instance creates its own
	}
	info, err := entry.Info()
	if err == nil {
		err = top.reader.Check(filepath.Join(top.place, name), info)
	}
	if err != nil {
		return 0, sourceError(path, err)
	}
	h := &tar.Header{Name: name, Format: tar.FormatPAX}
	switch entry.Type() {
	case fs.ModeDir:
		h.Typeflag, h.Mode = tar.TypeDir, 0o555
		h.Name += "/"
		return 0, out.WriteHeader(h)
	case fs.ModeSymlink:
		h.Typeflag, h.Mode = tar.TypeSymlink, 0o777
		if h.Linkname, err = root.Readlink(name); err != nil {
			return 0, sourceError(path, err)
		}
		return 0, out.WriteHeader(h)
	case 0:
		return addFile(out, root, top, path, h)
	}
	return 0, refuse("%s is not a file, directory or link: remove it, or deploy a copy of the directory without it", path)
}

func addFile(out *tar.Writer, root *os.Root, top *opened, path string, h *tar.Header) (int64, error) {
	// O_NONBLOCK, because the file may have been replaced by a pipe.
	in, err := root.OpenFile(h.Name, os.O_RDONLY|syscall.O_NONBLOCK, 0)
	if err != nil {
		return 0, sourceError(path, err)
	}
	defer func() { _ = in.Close() }()
	info, err := in.Stat()
	if err != nil {
		return 0, sourceError(path, err)
	}
	if !info.Mode().IsRegular() {
		return 0, changing(path, errors.New("it is not a regular file any more"))
	}
	if err := top.reader.Check(filepath.Join(top.place, h.Name), info); err != nil { // the file may have been replaced
		return 0, sourceError(path, err)
	}
	h.Typeflag, h.Size, h.Mode = tar.TypeReg, info.Size(), 0o444
	if info.Mode()&0o111 != 0 {
		h.Mode = 0o555
	}
	if err := out.WriteHeader(h); err != nil {
		return 0, err
	}
	n, err := io.CopyN(out, in, h.Size)
	if errors.Is(err, io.EOF) {
		return n, changing(path, errors.New("it was truncated"))
	}
	if err != nil {
		return n, fmt.Errorf("copy %s: %w", path, err)
	}
	return n, nil
}

func changing(path string, err error) error {
	return sdk.Unavailable(0, "artifact source %s has changed while it was read (%w): wait until it is complete", path, err)
}
