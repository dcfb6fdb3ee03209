package volumedir

import (
	"context"
	"errors"
	"os"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

// writerSearch finds the suspects that are open for writing, or mapped so. They can change without an event.
type writerSearch struct {
	open suspects
	seen map[uint64]bool // inodes; nil: all are visited
}

// findWriters returns the files that stay suspects. isNamed is false if a suspect has only names that no event has
// told. Each file has a lease for a moment, in which an open for writing waits, or fails if it has O_NONBLOCK. So the
// programs are frozen, except for the rare search of all files, which would stop them for up to minutes.
func findWriters(ctx context.Context, dir string, among suspects) (open suspects, isNamed bool, err error) {
	root, err := openTree(dir)
	if err != nil {
		return suspects{}, false, err
	}
	defer func() { _ = root.dir.Close() }() // only read

	s := writerSearch{open: noSuspects()}
	if among.names != nil {
		s.seen = map[uint64]bool{}
	}
	if err := s.visit(ctx, root, among.names); err != nil {
		return suspects{}, false, err
	}

	for h := range among.files {
		if !s.isSeenOrDeleted(root.dir, h) {
			return suspects{}, false, nil
		}
	}
	return s.open, true, nil
}

func (s *writerSearch) visit(ctx context.Context, e entry, only named) error {
	stat, err := e.stat()
	if err != nil {
		return err
	}
	if s.seen != nil {
		s.seen[stat.Ino] = true
	}
	if fileType(stat) != unix.S_IFDIR && fileType(stat) != unix.S_IFREG {
		return nil
	}

	f, err := e.open(stat)
	if err != nil {
		return err
	}
	defer func() { _ = f.Close() }() // only read
	if fileType(stat) == unix.S_IFREG {
		return s.probe(f, e.path)
	}

	return forEachNamed(ctx, f, only, func(name string) error {
		if err := s.visit(ctx, e.child(f, name), only[name]); !errors.Is(err, errGone) {
			return err
		}
		return nil
	})
}

// mayHaveWriter asks for a lease for reading, which the kernel refuses while anything can write to the file.
func mayHaveWriter(f *os.File) bool {
	if _, err := unix.FcntlInt(f.Fd(), unix.F_SETLEASE, unix.F_RDLCK); err != nil {
		return true
	}
	_, _ = unix.FcntlInt(f.Fd(), unix.F_SETLEASE, unix.F_UNLCK) // closing the file ends it, too
	return false
}

// isUnsettled reports whether the content of a file can still change without a new ctime or size. The kernel sets the
// ctime when a write begins, and neither a sync nor a freeze waits for asynchronous direct I/O. A pass must ask before
// it reads the file, and the next pass must read it again.
func isUnsettled(f *os.File, stat *syscall.Stat_t) bool {
	isBusy := time.Since(time.Unix(stat.Ctim.Unix())) < markMargin // a lease could disturb its program
	return stat.Size > 0 && (isBusy || mayHaveWriter(f))
}

// probe keeps a file as a suspect if it has a writer.
func (s *writerSearch) probe(f *os.File, path string) error {
	if !mayHaveWriter(f) {
		return nil
	}

	h, err := handleOf(f)
	s.open.names.add(path, false)
	s.open.files[h] = true
	return err
}

func (s *writerSearch) isSeenOrDeleted(root *os.File, h handle) bool {
	fd, err := unix.OpenByHandleAt(int(root.Fd()), unix.NewFileHandle(h.kind, []byte(h.bytes)), unix.O_PATH|unix.O_CLOEXEC)
	if err != nil {
		return errors.Is(err, unix.ESTALE)
	}
	defer func() { _ = unix.Close(fd) }() // only a path

	var stat syscall.Stat_t
	return syscall.Fstat(fd, &stat) == nil && (stat.Nlink == 0 || s.seen[stat.Ino])
}
