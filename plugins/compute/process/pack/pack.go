// Package pack writes the canonical tar file of a folder, for the process driver and for uploads of the client.
package pack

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
	"github.com/instarhq/instar/sdk/kit/setting"
)

// Folder describes a folder to pack.
type Folder struct {
	Path     string // for messages
	MaxBytes int64
	Progress func(done, total int64)                   // may be nil
	Check    func(name string, info fs.FileInfo) error // may refuse an entry
	Explain  func(path string, err error) error        // wraps errors of reading, and those of Check
}

func refuse(format string, args ...any) error {
	return sdk.InvalidConfig("artifact.source", format, args...)
}

// Write writes the tar file. root is the open folder.
func (f Folder) Write(ctx context.Context, root *os.Root, w io.Writer) error {
	ignored, err := f.readIgnored(root)
	if err != nil {
		return err
	}
	buffered := bufio.NewWriterSize(w, copyBuffer)
	p := &packer{
		Folder: f, ignored: ignored, out: tar.NewWriter(buffered),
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
	Folder
	ignored ignored
	out     *tar.Writer
	buffer  []byte
	done    int64
	outside []*tar.Header // links that lead out of the directory. After the first one, the packer only looks for more.
}

// addChildren adds everything below a directory, sorted by name. dir is that directory: os.Root opens each element of a
// path, which is slow in deep trees such as node_modules.
func (p *packer) addChildren(ctx context.Context, dir *os.Root, parent string) error {
	children, err := fs.ReadDir(dir.FS(), ".")
	if err != nil {
		return p.Explain(filepath.Join(p.Path, parent), err)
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
		return p.Explain(filepath.Join(p.Path, name), err)
	}
	defer func() { _ = dir.Close() }() // only read
	return p.addChildren(ctx, dir, name)
}

// addCounted adds an entry, reports the progress and checks the limit.
func (p *packer) addCounted(dir *os.Root, name string, entry fs.DirEntry) error {
	n, err := p.add(dir, name, entry)
	p.done += n
	if p.Progress != nil && n > 0 {
		p.Progress(p.done, 0)
	}
	if err == nil && p.done > p.MaxBytes {
		err = refuse("%s is larger than the limit of %d bytes; %s", p.Path, p.MaxBytes,
			setting.InTarget("artifact_max_bytes", max(2*p.MaxBytes, 4<<30)))
	}
	return err
}

func (p *packer) add(dir *os.Root, name string, entry fs.DirEntry) (_ int64, err error) {
	path := filepath.Join(p.Path, name)
	if entry.Type() == fs.ModeSocket {
		return 0, nil // a left-over of a running program; the instance creates its own
	}
	info, err := entry.Info()
	if err == nil {
		err = p.Check(name, info)
	}
	if err != nil {
		return 0, p.Explain(path, err)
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
			return 0, p.Explain(path, err)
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
		return 0, p.Explain(path, err)
	}
	defer func() { _ = in.Close() }()
	info, err := in.Stat()
	if err != nil {
		return 0, p.Explain(path, err)
	}
	if !info.Mode().IsRegular() {
		return 0, Changing(path, errors.New("it is not a regular file any more"))
	}
	if err := p.Check(h.Name, info); err != nil { // the file may have been replaced
		return 0, p.Explain(path, err)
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
		return n, Changing(path, errors.New("it was truncated"))
	}
	if err != nil {
		return n, fmt.Errorf("copy %s: %w", path, err)
	}
	return n, nil
}

// Changing returns the error for a source that has changed while it was read.
func Changing(path string, err error) error {
	return sdk.Unavailable(0, "artifact source %s has changed while it was read (%w): wait until it is complete",
		path, err)
}
