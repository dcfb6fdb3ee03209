package compare

import (
	"errors"
	"unsafe"

	"golang.org/x/sys/unix"
)

// Cache says how a listing uses the page cache, which may hide what the disk has.
type Cache string

// The values are sent to other nodes.
const (
	UseCache Cache = "" // is fast for what has just been read or written
	// RefreshCache reads each file from the disk into the cache, where a later listing finds it.
	RefreshCache Cache = "refresh"
	// BypassCache reads the disk, and leaves a database the pages that it has in the cache.
	BypassCache Cache = "bypass"
)

const (
	// readSize is the most that is read at once. Nothing reads ahead of a read that bypasses the cache, so it is large.
	readSize = 8 * ChunkSize
	// alignment is that of the memory, the offset and the length of such a read.
	alignment = 4 << 10
)

func newBuffer() []byte {
	buffer := make([]byte, readSize+alignment)
	excess := int(uintptr(unsafe.Pointer(unsafe.SliceData(buffer))) % alignment) //nolint:gosec // reads only the address
	return buffer[alignment-excess:][:readSize]
}

// reader reads one open file.
type reader struct {
	fd       int
	isDirect bool
}

func newReader(fd int, cache Cache) *reader {
	r := &reader{fd: fd}
	if cache == BypassCache {
		r.isDirect = setDirect(fd, true) == nil
	}
	if cache != UseCache && !r.isDirect {
		dropCache(fd)
	}
	return r
}

func setDirect(fd int, isDirect bool) error {
	flags, err := unix.FcntlInt(uintptr(fd), unix.F_GETFL, 0)
	if err != nil {
		return err
	}

	// With O_NONBLOCK, some file systems refuse a direct read that has to wait for the disk.
	flags &^= unix.O_DIRECT | unix.O_NONBLOCK
	if isDirect {
		flags |= unix.O_DIRECT
	}
	_, err = unix.FcntlInt(uintptr(fd), unix.F_SETFL, flags)
	return err
}

func dropCache(fd int) { _ = unix.Fadvise(fd, 0, 0, unix.FADV_DONTNEED) } // only advice

// readAt returns length bytes from an aligned offset, or fewer if the file ends. They are in the buffer.
func (r *reader) readAt(buffer []byte, at, length int64) ([]byte, error) {
	buffer = buffer[:(length+alignment-1)/alignment*alignment]
	filled := int64(0)
	for filled < length {
		n, err := unix.Pread(r.fd, buffer[filled:], at+filled)
		switch {
		case errors.Is(err, unix.EINTR):
		case errors.Is(err, unix.EINVAL) && r.isDirect: // it needs another alignment, or a program has truncated the file
			r.isDirect = false
			if err := setDirect(r.fd, false); err != nil {
				return nil, err
			}
			dropCache(r.fd)
		case err != nil || n == 0:
			return buffer[:filled], err
		default:
			filled += int64(n)
		}
	}
	return buffer[:length], nil
}
