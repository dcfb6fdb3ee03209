package artifact

import (
	"archive/tar"
	"bufio"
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

// directory is a source that is stored as a canonical tar file: sorted entries, with only the metadata that a tree
// keeps (kind, name, executable or not, target of a link). So the digest of a directory is that of its tar file, and
// does not depend on owners or times.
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
	buffered := bufio.NewWriterSize(w, copyBuffer)
	p := &packer{
		directory: d, top: top, ignored: ignored, progress: progress, out: tar.NewWriter(buffered),
		buffer: make([]byte, copyBuffer),
	}
	if err := p.addChildren(ctx, root, "."); err != nil {
		return err
	}
	if len(p.outside) > 0 {
		return refuseLinks(p.outside)
	}
	if err := p.out.Close(); err != nil {
		return err
	}
	return buffered.Flush()
}

const copyBuffer = 128 << 10

// packer writes the tar file of a directory.
type packer struct {
	directory
	top      *opened
	ignored  ignored
	progress Progress
	out      *tar.Writer
	buffer   []byte
	done     int64
	outside  []*tar.Header // links that lead out of the directory. After the first one, the packer only looks for more.
}

// addChildren adds everything below a directory, sorted by name. dir is that directory: os.Root opens each element of a
// path, which is slow in deep trees such as node_modules.
func (p *packer) addChildren(ctx context.Context, dir *os.Root, parent string) error {
	children, err := fs.ReadDir(dir.FS(), ".")
	if err != nil {
		return sourceError(filepath.Join(p.path, parent), err)
	}
	for _, entry := range children {
		if ctx.Err() != nil {
			return context.Cause(ctx)
		}
		name := filepath.Join(parent, entry.Name())
		skip, err := p.ignored.has(name)
		if err == nil && !skip {
			err = p.addCounted(dir, name, entry)
		}
		if err == nil && entry.IsDir() && (!skip || p.ignored.mayKeepBelow(name)) {
			err = p.descend(ctx, dir, name)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

func (p *packer) descend(ctx context.Context, parent *os.Root, name string) error {
	dir, err := parent.OpenRoot(filepath.Base(name))
	if err != nil {
		return sourceError(filepath.Join(p.path, name), err)
	}
	defer func() { _ = dir.Close() }() // only read
	return p.addChildren(ctx, dir, name)
}

// addCounted adds an entry, reports the progress and checks the limit.
func (p *packer) addCounted(dir *os.Root, name string, entry fs.DirEntry) error {
	n, err := p.add(dir, name, entry)
	p.done += n
	if p.progress != nil && n > 0 {
		p.progress(p.done, 0)
	}
	if err == nil && p.done > p.limits.Bytes {
		err = refuse("%s is larger than the limit of %d bytes (artifact_max_bytes of the target)", p.path, p.limits.Bytes)
	}
	return err
}

func (p *packer) add(dir *os.Root, name string, entry fs.DirEntry) (_ int64, err error) {
	path := filepath.Join(p.path, name)
	if entry.Type() == fs.ModeSocket {
		return 0, nil // a left-over of a running program; the instance creates its own
	}
	info, err := entry.Info()
	if err == nil {
		err = p.top.reader.Check(filepath.Join(p.top.place, name), info)
	}
	if err != nil {
		return 0, sourceError(path, err)
	}
	h := &tar.Header{Name: name, Format: tar.FormatPAX}
	switch entry.Type() {
	case fs.ModeDir:
		h.Typeflag, h.Mode = tar.TypeDir, 0o555
		h.Name += "/"
		return 0, p.out.WriteHeader(h)
	case fs.ModeSymlink:
		h.Typeflag, h.Mode = tar.TypeSymlink, 0o777
		h.Linkname, err = dir.Readlink(entry.Name())
		if err != nil {
			return 0, sourceError(path, err)
		}
		if leadsOut(h) {
			p.outside = append(p.outside, h)
		}
		return 0, p.out.WriteHeader(h)
	case 0:
		if len(p.outside) > 0 {
			return 0, nil
		}
		return p.addFile(dir, path, h)
	}
	return 0, refuse("%s is not a file, directory or link: remove it, or deploy a copy of the directory without it", path)
}

func (p *packer) addFile(dir *os.Root, path string, h *tar.Header) (int64, error) {
	// O_NONBLOCK, because the file may have been replaced by a pipe.
	in, err := dir.OpenFile(filepath.Base(h.Name), os.O_RDONLY|syscall.O_NONBLOCK, 0)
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
	if err := p.top.reader.Check(filepath.Join(p.top.place, h.Name), info); err != nil { // the file may have been replaced
		return 0, sourceError(path, err)
	}
	h.Typeflag, h.Size, h.Mode = tar.TypeReg, info.Size(), 0o444
	if info.Mode()&0o111 != 0 {
		h.Mode = 0o555
	}
	if err := p.out.WriteHeader(h); err != nil {
		return 0, err
	}
	n, err := io.CopyBuffer(p.out, io.LimitReader(in, h.Size), p.buffer)
	if err == nil && n < h.Size {
		return n, changing(path, errors.New("it was truncated"))
	}
	if err != nil {
		return n, fmt.Errorf("copy %s: %w", path, err)
	}
	return n, nil
}

func changing(path string, err error) error {
	return sdk.Unavailable(0, "artifact source %s has changed while it was read (%w): wait until it is complete",
		path, err)
}
