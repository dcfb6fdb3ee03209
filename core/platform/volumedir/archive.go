package volumedir

import (
	"archive/tar"
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"syscall"

	"golang.org/x/sys/unix"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/sdk/kit/durable"
)

// An archive is a snapshot as a tar file, for transfer to another machine. It has a directory for each volume. Extended
// attributes have the format of GNU tar.

// attributePrefix is the prefix of PAX records with extended attributes.
const attributePrefix = "SCHILY.xattr."

// Archive writes a snapshot to w as an archive.
func (d Dir) Archive(ctx context.Context, service, name string, w io.Writer) error {
	if err := d.CheckSnapshot(service, name); err != nil {
		return err
	}
	whole, _ := d.snapshotPaths(service, name)
	out, links := tar.NewWriter(w), map[inode]string{}
	err := Walk(whole, func(f Found) error {
		if f.Name == "." || ctx.Err() != nil {
			return context.Cause(ctx)
		}
		return archiveEntry(out, f.Path, f.Name, links)
	})
	if err != nil {
		return fmt.Errorf("snapshot %s of %s: %w", name, service, err)
	}

	// Walk skips what a removal has taken meanwhile.
	if err := d.CheckSnapshot(service, name); err != nil {
		return err
	}
	return out.Close()
}

func archiveEntry(out *tar.Writer, file, name string, links map[inode]string) error {
	info, err := os.Lstat(file)
	if err != nil {
		return err
	}
	target := ""
	if info.Mode().Type() == fs.ModeSymlink {
		target, err = os.Readlink(file)
		if err != nil {
			return err
		}
	}
	header, err := tar.FileInfoHeader(info, target)
	if err != nil {
		return err
	}
	header.Name, header.Format, header.Uname, header.Gname = name, tar.FormatPAX, "", ""
	if info.IsDir() {
		header.Name += "/"
	}
	regular := info.Mode().IsRegular()
	if stat, ok := info.Sys().(*syscall.Stat_t); ok && regular && stat.Nlink > 1 {
		id := inode{stat.Dev, stat.Ino}
		if first := links[id]; first != "" {
			header.Typeflag, header.Linkname, header.Size, regular = tar.TypeLink, first, 0, false
		} else {
			links[id] = name
		}
	}
	if !regular && !info.IsDir() {
		return out.WriteHeader(header)
	}
	f, err := os.Open(file)
	if err != nil {
		return err
	}
	defer func() { _ = f.Close() }() // only read
	header.PAXRecords, err = readAttributes(f)
	if err != nil {
		return err
	}
	if err := out.WriteHeader(header); err != nil || !regular {
		return err
	}
	_, err = io.Copy(out, f)
	return err
}

// readAttributes returns the extended attributes of a file as PAX records.
func readAttributes(f *os.File) (map[string]string, error) {
	records := map[string]string{}
	err := forEachAttribute(f, func(name string, value []byte) error {
		records[attributePrefix+name] = string(value)
		return nil
	})
	return records, err
}

// Unpack creates a snapshot from an archive, unless the snapshot exists already.
func (d Dir) Unpack(ctx context.Context, service, name string, r io.Reader) error {
	whole, partial := d.snapshotPaths(service, name)
	if _, err := os.Lstat(whole); err == nil {
		return nil
	}
	err := durable.RemoveTree(partial)
	if err == nil {
		err = d.prepareSnapshots(service, filepath.Base(partial))
	}
	if err == nil {
		err = WhileRoomLasts(ctx, partial, func(ctx context.Context) error { return unpack(ctx, partial, r) })
	}
	if err == nil {
		err = syncAll(partial)
	}
	if err == nil {
		err = durable.Rename(partial, whole)
	}
	if err != nil {
		return errors.Join(fmt.Errorf("snapshot %s of %s: %w", name, service, err), durable.RemoveTree(partial))
	}
	return nil
}

func unpack(ctx context.Context, to string, r io.Reader) error {
	root, err := os.OpenRoot(to) // no path or link in the archive can escape from it
	if err != nil {
		return err
	}
	defer func() { _ = root.Close() }() // the files in it are closed separately
	var dirs []*tar.Header
	for in := tar.NewReader(r); ; {
		header, err := in.Next()
		if errors.Is(err, io.EOF) {
			break
		}
		if err != nil {
			return core.Errorf(core.CodeCorrupt, "the archive of the data is damaged: %w", err)
		}
		if ctx.Err() != nil {
			return context.Cause(ctx)
		}
		header.Name = path.Clean(header.Name)
		if header.Typeflag == tar.TypeDir {
			dirs = append(dirs, header)
		}
		if err := unpackEntry(ctx, root, header, in); err != nil {
			return fmt.Errorf("%s: %w", header.Name, err)
		}
	}
	for _, header := range slices.Backward(dirs) {
		// last, because new entries change the times, and the mode may forbid writes
		if err := setMetadata(root, header); err != nil {
			return fmt.Errorf("%s: %w", header.Name, err)
		}
	}
	return nil
}

func unpackEntry(ctx context.Context, root *os.Root, header *tar.Header, content io.Reader) error {
	switch header.Typeflag {
	case tar.TypeDir:
		return root.Mkdir(header.Name, 0o700)
	case tar.TypeLink:
		return root.Link(header.Linkname, header.Name)
	case tar.TypeSymlink:
		if err := root.Symlink(header.Linkname, header.Name); err != nil {
			return err
		}
		if err := root.Lchown(header.Name, header.Uid, header.Gid); err != nil {
			return err
		}
		return setTime(root, header)
	case tar.TypeReg:
		file, err := root.OpenFile(header.Name, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
		if err != nil {
			return err
		}
		if err := errors.Join(writeSparse(ctx, file, content, header.Size), file.Close()); err != nil {
			return err
		}
	case tar.TypeFifo, tar.TypeChar, tar.TypeBlock:
		if err := makeNode(root, header); err != nil {
			return err
		}
	default:
		return core.Errorf(core.CodeCorrupt, "the archive has an entry of the unknown type %q", header.Typeflag)
	}
	return setMetadata(root, header)
}

// makeNode creates a named pipe or a device.
func makeNode(root *os.Root, header *tar.Header) error {
	kind := map[byte]uint32{
		tar.TypeFifo: unix.S_IFIFO, tar.TypeChar: unix.S_IFCHR, tar.TypeBlock: unix.S_IFBLK,
	}[header.Typeflag]
	device := unix.Mkdev(uint32(header.Devmajor), uint32(header.Devminor)) //nolint:gosec // as the kernel gave them
	return inParent(root, header.Name, func(dir int, base string) error {
		return unix.Mknodat(dir, base, kind|0o600, int(device))
	})
}

// setTime sets the modification time of an entry. It does not follow symbolic links.
func setTime(root *os.Root, header *tar.Header) error {
	at := unix.NsecToTimespec(header.ModTime.UnixNano())
	return inParent(root, header.Name, func(dir int, base string) error {
		return unix.UtimesNanoAt(dir, base, []unix.Timespec{at, at}, unix.AT_SYMLINK_NOFOLLOW)
	})
}

// inParent calls do with the open parent directory of an entry, and with the entry's base name.
func inParent(root *os.Root, name string, do func(dir int, base string) error) error {
	dir, err := root.Open(path.Dir(name))
	if err != nil {
		return err
	}
	defer func() { _ = dir.Close() }() // only read
	return do(int(dir.Fd()), path.Base(name))
}

// setMetadata sets the owner, extended attributes, mode and time of an entry.
func setMetadata(root *os.Root, header *tar.Header) error {
	if err := root.Lchown(header.Name, header.Uid, header.Gid); err != nil {
		return err
	}
	if header.Typeflag == tar.TypeReg || header.Typeflag == tar.TypeDir {
		if err := setAttributes(root, header); err != nil {
			return err
		}
	}
	if err := root.Chmod(header.Name, header.FileInfo().Mode()); err != nil {
		return err
	}
	return setTime(root, header)
}

func setAttributes(root *os.Root, header *tar.Header) error {
	for key, value := range header.PAXRecords {
		name, is := strings.CutPrefix(key, attributePrefix)
		if !is {
			continue
		}
		file, err := root.Open(header.Name)
		if err != nil {
			return err
		}
		err = unix.Fsetxattr(int(file.Fd()), name, []byte(value), 0)
		if err := errors.Join(err, file.Close()); err != nil {
			return fmt.Errorf("extended attribute %s: %w", name, err)
		}
	}
	return nil
}

// writeSparse writes a file, and leaves holes in place of blocks of zeros.
func writeSparse(ctx context.Context, file *os.File, content io.Reader, size int64) error {
	buffer := make([]byte, 64<<10)
	zeros := make([]byte, len(buffer))
	for at := int64(0); at < size; {
		if ctx.Err() != nil {
			return context.Cause(ctx)
		}
		n, err := io.ReadFull(content, buffer[:min(int64(len(buffer)), size-at)])
		if err != nil {
			return err
		}
		if !bytes.Equal(buffer[:n], zeros[:n]) {
			if _, err := file.WriteAt(buffer[:n], at); err != nil {
				return err
			}
		}
		at += int64(n)
	}
	return file.Truncate(size)
}
