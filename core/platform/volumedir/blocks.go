package volumedir

import (
	"bytes"
	"context"
	"errors"
	"io"
	"math"
	"os"

	"golang.org/x/sys/unix"
)

const (
	// blockSize is the unit in which files are compared and written.
	blockSize = 4 << 10
	// windowSize is how much of both files is read at once. It fits into the processor's cache.
	windowSize = 128 << 10
)

// blockWriter updates existing copies of files. It reuses its buffers.
type blockWriter struct {
	source, copied [windowSize]byte
}

// update makes the content of to equal to that of from. Both have the given size, unless a program writes. It writes
// only the blocks that differ.
func (w *blockWriter) update(ctx context.Context, to, from *os.File, size int64) error {
	for at := int64(0); at < size; {
		begin, end := findData(from, at, size)
		begin = min(begin, size)
		if begin > at && punchHole(to, at, begin, size) != nil {
			begin = at // this file system has no holes, so it gets zeros
		}
		if err := w.updateRange(ctx, to, from, begin, end); err != nil {
			return err
		}
		at = end
	}
	return nil
}

// isEqual reports whether two files of a size could be read, and have the same content. It skips their common holes.
func (w *blockWriter) isEqual(ctx context.Context, copied, source *os.File, size int64) bool {
	for at := int64(0); ctx.Err() == nil; at += windowSize {
		at = min(NextData(source, at), NextData(copied, at))
		if at >= size {
			return true
		}

		n := min(windowSize, size-at)
		if _, err := source.ReadAt(w.source[:n], at); err != nil {
			return false
		}
		if _, err := copied.ReadAt(w.copied[:n], at); err != nil || !bytes.Equal(w.source[:n], w.copied[:n]) {
			return false
		}
	}
	return false
}

// NextData returns the first offset from at on that is not in a hole; math.MaxInt64: there is none.
func NextData(f *os.File, at int64) int64 {
	next, err := unix.Seek(int(f.Fd()), at, unix.SEEK_DATA)
	if errors.Is(err, unix.ENXIO) {
		return math.MaxInt64
	}
	return max(at, next) // -1 if the file system does not report holes
}

// punchHole frees a range of a file that has the given size.
func punchHole(f *os.File, begin, end, size int64) error {
	if end == size {
		end += blockSize // or the last block would stay
	}
	return unix.Fallocate(int(f.Fd()), unix.FALLOC_FL_PUNCH_HOLE|unix.FALLOC_FL_KEEP_SIZE, begin, end-begin)
}

func (w *blockWriter) updateRange(ctx context.Context, to, from *os.File, begin, end int64) error {
	for at := begin; at < end; at += windowSize {
		if ctx.Err() != nil {
			return context.Cause(ctx)
		}
		n, err := from.ReadAt(w.source[:min(windowSize, end-at)], at)
		if errors.Is(err, io.EOF) { // the file was truncated during the copy
			return nil
		}
		if err != nil {
			return err
		}
		if _, err := to.ReadAt(w.copied[:n], at); err != nil {
			return err
		}
		if err := writeDifferences(to, w.source[:n], w.copied[:n], at); err != nil {
			return err
		}
	}
	return nil
}

// writeDifferences writes each run of blocks in which source differs from copied. Both begin at the offset at.
func writeDifferences(to *os.File, source, copied []byte, at int64) error {
	differs := func(begin int) bool {
		end := min(begin+blockSize, len(source))
		return !bytes.Equal(source[begin:end], copied[begin:end])
	}
	for begin := 0; begin < len(source); begin += blockSize {
		end := begin
		for end < len(source) && differs(end) {
			end = min(end+blockSize, len(source))
		}
		if end > begin {
			if _, err := to.WriteAt(source[begin:end], at+int64(begin)); err != nil {
				return err
			}
			begin = end
		}
	}
	return nil
}
