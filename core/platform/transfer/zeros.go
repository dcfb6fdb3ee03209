package transfer

import (
	"bytes"
	"errors"
	"io"
	"io/fs"
	"os"
	"sort"
	"syscall"

	"golang.org/x/sys/unix"

	"github.com/instarhq/instar/core/platform/volumedir"
)

// With --inplace and --sparse, rsync 3.2.7 does not write the zeros at the end of a file. The old bytes stay there, and
// it reports success. So the source says where those zeros begin, and the target writes them before rsync runs.

// isDense reports whether a file uses as much space as it is long, so that a copy without holes needs no more.
func isDense(root *os.Root, path string) bool {
	info, err := root.Lstat(path)
	if err != nil {
		return false
	}
	stat, ok := info.Sys().(*syscall.Stat_t)
	return ok && stat.Blocks*512 >= stat.Size
}

// holeFinder finds the holes of a file, from its beginning to its end.
type holeFinder struct {
	file *os.File
	data int64 // the offset of the next data
}

// hasWindow reports whether the window at an offset is all in a hole.
func (h *holeFinder) hasWindow(at int64) bool {
	if h.data <= at {
		h.data = volumedir.NextData(h.file, at)
	}
	return h.data >= at+windowSize
}

// findFinalZeros returns the offset from which a file has only zeros. After an error it returns 0, so that the whole
// file is copied.
func findFinalZeros(root *os.Root, path string, buffer []byte) int64 {
	f, err := root.OpenFile(path, os.O_RDONLY|unix.O_NONBLOCK, 0)
	if err != nil {
		return 0
	}
	defer func() { _ = f.Close() }() // only read
	info, err := f.Stat()
	if err != nil {
		return 0
	}

	isAfterData := func(at int) bool { return volumedir.NextData(f, int64(at)) >= info.Size() }
	for end := int64(sort.Search(int(info.Size()), isAfterData)); end > 0; {
		begin := max(0, end-int64(len(buffer)))
		n, err := f.ReadAt(buffer[:end-begin], begin)
		if err != nil && !errors.Is(err, io.EOF) {
			return 0
		}
		if bytes.Count(buffer[:n], []byte{0}) < n {
			return begin + int64(len(bytes.TrimRight(buffer[:n], "\x00")))
		}
		end = begin
	}
	return 0
}

// clearEnd replaces the end of a file below dir by a hole. It does nothing unless name is a regular file with no link
// in its path: rsync replaces anything else.
func clearEnd(dir, name string, from int64) error {
	err := volumedir.Below(dir, name, func(path string) error {
		info, err := os.Lstat(path)
		if err != nil || !info.Mode().IsRegular() || info.Size() <= from {
			return err
		}
		return errors.Join(os.Truncate(path, from), os.Truncate(path, info.Size()))
	})
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	return err
}
