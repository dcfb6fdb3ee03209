package btrfs

import (
	"encoding/binary"
	"os"

	"golang.org/x/sys/unix"
)

// Flags of chattr, from linux/fs.h.
const (
	flagNoCOW        = 0x800000
	flagsCompression = 0x4 | 0x400 // btrfs refuses them beside flagNoCOW
)

// IsNoCOW reports whether a file or a directory has the flag of `chattr +C`.
func IsNoCOW(f *os.File) bool {
	flags, err := unix.IoctlGetUint32(int(f.Fd()), unix.FS_IOC_GETFLAGS)
	return err == nil && flags&flagNoCOW != 0
}

// SetNoCOW sets or clears that flag of a directory or of an empty file.
func SetNoCOW(f *os.File, isSet bool) error {
	flags, err := unix.IoctlGetUint32(int(f.Fd()), unix.FS_IOC_GETFLAGS)
	if err != nil {
		return &os.PathError{Op: "lsattr", Path: f.Name(), Err: err}
	}

	steps := []uint32{flags &^ flagNoCOW}
	if isSet {
		steps = []uint32{flags &^ flagsCompression, flags&^flagsCompression | flagNoCOW}
	}
	for _, flags := range steps {
		if err := unix.IoctlSetPointerInt(int(f.Fd()), unix.FS_IOC_SETFLAGS, int(flags)); err != nil {
			return &os.PathError{Op: "chattr", Path: f.Name(), Err: err}
		}
	}
	return nil
}

// FindNoCOW reports whether anything in a snapshot has that flag, which Send drops. It reads only what was written
// since a generation. next is that for a later snapshot of the same subvolume.
func FindNoCOW(snapshot string, since uint64) (isFound bool, next uint64, err error) {
	dir, err := os.Open(snapshot)
	if err != nil {
		return false, since, err
	}
	defer func() { _ = dir.Close() }() // only read

	next = since
	s := &search{minInode: rootInode, maxInode: lastInode, maxType: extentItem, minGeneration: since}
	err = s.forEach(dir, func(found item) bool {
		next = max(next, found.generation)
		isFound = found.kind == inodeItem && binary.LittleEndian.Uint64(found.data[inodeFlags:])&noCopyOnWrite != 0
		return !isFound
	})
	if isFound || err != nil {
		return isFound, since, err
	}
	return false, next, nil
}
