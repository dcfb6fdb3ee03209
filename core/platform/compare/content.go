package compare

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/cespare/xxhash/v2"
	"golang.org/x/sys/unix"
)

const (
	// MaxRead is the most bytes in one call of Tree.Pace.
	MaxRead = ChunkSize
	// blockSize is the unit in which zeros are left out of a hash, so that it does not depend on where the holes are.
	blockSize = 4 << 10
)

// Sums keeps hashes between the listings of one move, so that its pause reads only what has changed or was open for
// writing. It has a file only if nothing could write to it when it was read: then each later write sets its ctime. The
// zero value is empty, and nil keeps nothing.
type Sums struct {
	mu sync.Mutex
	of map[Stamp]hashes
}

type hashes struct{ content, attributes uint64 }

func (s *Sums) recall(e *Entry) bool {
	if s == nil {
		return false
	}

	s.mu.Lock()
	defer s.mu.Unlock()
	known, isKnown := s.of[e.Stamp]
	e.Content, e.Attributes = known.content, known.attributes
	return isKnown
}

func (s *Sums) keep(e *Entry) {
	if s == nil {
		return
	}

	s.mu.Lock()
	defer s.mu.Unlock()
	if s.of == nil {
		s.of = map[Stamp]hashes{}
	}
	s.of[e.Stamp] = hashes{e.Content, e.Attributes}
}

// describeFile describes a regular file. One with several names is read once.
func (l *lister) describeFile(ctx context.Context, dir int, name string, stat *unix.Stat_t, e *Entry) error {
	l.describe(stat, e)
	if l.SkipContents {
		return nil
	}
	if first, isKnown := l.linked[e.Stamp]; isKnown && l.OnlyChunks == nil {
		e.State, e.Link, e.Chunks = first.State, first.Path, first.Chunks
		e.changedAt(first.InodeSince)
		return nil
	}

	if !l.Sums.recall(e) {
		if err := l.readFile(ctx, dir, name, e); err != nil {
			return err
		}
	}
	if stat.Nlink > 1 {
		l.linked[e.Stamp] = *e
	}
	return nil
}

func (l *lister) readFile(ctx context.Context, dir int, name string, e *Entry) error {
	began := time.Now()
	fd, stat, err := open(dir, name, unix.S_IFREG)
	if err != nil {
		return err
	}
	defer func() { _ = unix.Close(fd) }() // only read

	l.describe(&stat, e)
	wasAtRest := l.lastChange(&stat).Before(began) && !mayHaveWriter(fd)

	e.Attributes, err = l.hashAttributes(fd)
	if err != nil {
		return err
	}
	if err := l.hashContent(ctx, newReader(fd, l.Cache), e); err != nil {
		return err
	}

	if err := unix.Fstat(fd, &stat); err != nil {
		return err
	}
	if wasAtRest && l.stampOf(&stat) == e.Stamp {
		l.Sums.keep(e)
	} else {
		e.changedAt(time.Now())
	}
	return nil
}

// mayHaveWriter asks for a lease, which the kernel refuses while a descriptor, a mapping or an asynchronous write can
// change the file.
func mayHaveWriter(fd int) bool {
	if _, err := unix.FcntlInt(uintptr(fd), unix.F_SETLEASE, unix.F_RDLCK); err != nil {
		return true
	}
	_, err := unix.FcntlInt(uintptr(fd), unix.F_SETLEASE, unix.F_UNLCK)
	return err != nil
}

var zeros [blockSize]byte

// hashContent sets the hashes of a file's content. They guard against accidents only: a program that builds a collision
// harms nothing but its own data.
func (l *lister) hashContent(ctx context.Context, file *reader, e *Entry) error {
	only, isPartial := l.OnlyChunks[e.Path]
	isLarge := l.WithChunks && e.Size > ChunkSize
	h := hasher{content: xxhash.New(), hasChunks: isPartial || isLarge}
	if !isPartial {
		err := l.hashRange(ctx, file, &h, 0, e.Size)
		e.Content, e.Chunks = h.content.Sum64(), h.chunks
		return err
	}

	for _, index := range only {
		if err := l.hashRange(ctx, file, &h, index*ChunkSize, min(e.Size, (index+1)*ChunkSize)); err != nil {
			return err
		}
	}
	e.Chunks = h.chunks
	return nil
}

func (l *lister) hashRange(ctx context.Context, file *reader, h *hasher, from, to int64) error {
	// A read after a hole is short, because the next hole may be near.
	for at, length := from, int64(ChunkSize); at < to; {
		asked := min(length, to-at)
		data, err := file.readAt(l.buffer, at, asked)
		if err != nil {
			return err
		}
		for part := range slices.Chunk(data, MaxRead) {
			if err := l.pace(ctx, len(part)); err != nil {
				return err
			}
		}

		endsWithZeros := h.add(data, at)
		if int64(len(data)) < asked { // a program has truncated it
			break
		}
		at, length = at+asked, readSize
		if endsWithZeros {
			at, length = skipHole(file.fd, at, to), ChunkSize
		}
	}
	return nil
}

// hasher hashes the blocks of a file that are not zero, with their offsets.
type hasher struct {
	content   *xxhash.Digest
	hasChunks bool
	chunks    []Chunk
}

// add hashes the data at an offset, and reports whether its last block has only zeros.
func (h *hasher) add(data []byte, at int64) (isZero bool) {
	var offset [8]byte
	for block := range slices.Chunk(data, blockSize) {
		isZero = bytes.Equal(block, zeros[:len(block)])
		if !isZero {
			binary.BigEndian.PutUint64(offset[:], uint64(at))
			_, _ = h.content.Write(offset[:]) // it never fails
			_, _ = h.content.Write(block)
			h.addToChunk(block, at)
		}
		at += int64(len(block))
	}
	return isZero
}

func (h *hasher) addToChunk(block []byte, at int64) {
	if !h.hasChunks {
		return
	}

	index := at / ChunkSize
	if len(h.chunks) == 0 || h.chunks[len(h.chunks)-1].Index != index {
		h.chunks = append(h.chunks, Chunk{Index: index})
	}

	// The odd factor makes the sum depend on where the block is.
	h.chunks[len(h.chunks)-1].Sum += xxhash.Sum64(block) * uint64(2*(at/blockSize)+1)
}

// skipHole returns the offset of the next block that may have data.
func skipHole(fd int, at, size int64) int64 {
	next, err := unix.Seek(fd, at, unix.SEEK_DATA)
	switch {
	case errors.Is(err, unix.ENXIO):
		return size
	case err != nil: // this file system does not report holes
		return at
	}
	return max(at, next-next%blockSize)
}

// hashAttributes hashes the extended attributes, which include ACLs, in any order.
func (l *lister) hashAttributes(fd int) (sum uint64, err error) {
	n, err := unix.Flistxattr(fd, nil)
	if n > 0 {
		n, err = unix.Flistxattr(fd, l.buffer)
	}
	if errors.Is(err, unix.ENOTSUP) {
		return 0, nil
	}
	if err != nil {
		return 0, fmt.Errorf("extended attributes: %w", err)
	}

	for name := range strings.SplitSeq(string(l.buffer[:n]), "\x00") {
		if !l.isCopied(name) {
			continue
		}
		prefix := copy(l.buffer, name+"\x00")
		switch n, err := unix.Fgetxattr(fd, name, l.buffer[prefix:]); {
		case err == nil:
			sum += xxhash.Sum64(l.buffer[:prefix+n])
		case !errors.Is(err, unix.ENODATA):
			return 0, fmt.Errorf("extended attribute %s: %w", name, err)
		}
	}
	return sum, nil
}

// isCopied is false for the attributes that each machine or file system sets by itself, such as labels of SELinux.
func (l *lister) isCopied(name string) bool {
	has := func(prefix string) bool { return strings.HasPrefix(name, prefix) }
	switch {
	case has("user."), has("system.posix_acl_"):
		return true
	case has("security.selinux"), has("security.ima"), has("security.evm"), has("security.SMACK"), has("trusted.SGI_"):
		return false
	}
	return !l.Unprivileged && (has("trusted.") || has("security."))
}
