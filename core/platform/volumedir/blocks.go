package volumedir

import (
	"bytes"
	"context"
	"errors"
	"io"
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

// update makes the content of to equal to that of from, which has the given size unless a program changes it. It shares
// the blocks if the file system can, and otherwise writes those that differ.
func (w *blockWriter) update(ctx context.Context, to, from *os.File, size int64) error {
	if err := to.Truncate(size); err != nil {
		return err
	}
	if unix.IoctlFileClone(int(to.Fd()), int(from.Fd())) == nil {
		return nil
	}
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
