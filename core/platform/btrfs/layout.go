package btrfs

import (
	"encoding/binary"
	"errors"
	"iter"
	"math"
	"os"
	"unsafe"

	"golang.org/x/sys/unix"
)

// MaxExtents limits a Layout to 40 MiB.
const MaxExtents = 1 << 20

// Layout says where the content of a file is stored. btrfs never overwrites data that has checksums, so a range with
// the same Origin in two layouts has the same content. That holds across a crash only if the file system was synced
// after the earlier layout was read.
type Layout struct {
	System  unix.Fsid
	Size    int64
	Extents []Extent // in order; holes lie between them
}

// Extent is a range of a file that was written at once.
type Extent struct {
	Begin, End int64
	Origin     Origin
}

// Origin identifies one write. An address is only used again in a later generation. The zero value is a hole.
type Origin struct {
	Generation uint64 // 0: the space is only reserved
	Address    uint64
	Start      int64 // the offset in the file that its first byte would have
}

// ErrNoLayout says that the extents of a file do not identify its content.
var ErrNoLayout = errors.New("the file has no usable extents of btrfs")

// From linux/btrfs.h and linux/btrfs_tree.h.
const (
	treeSearchV2 = 0xc0709411
	getRootRefs  = 0xd000943d

	lastInode  = 1<<64 - 256
	inodeFlags = 64 // their offset in the item

	inodeItem  = 1
	extentItem = 108

	noChecksums   = 1 << 0
	noCopyOnWrite = 1 << 1

	inlineExtent   = 0
	reservedExtent = 2
)

// search is btrfs_ioctl_search_args_v2.
type search struct {
	_                            uint64 // the tree: that of the file
	minInode, maxInode           uint64
	minOffset, maxOffset         uint64
	minGeneration, maxGeneration uint64
	minType, maxType             uint32
	count                        uint32
	_                            [9]uint32
	size                         uint64
	buffer                       [64 << 10]byte
}

// ReadLayout returns the layout of a file. It needs root, and can miss writes since the last sync of the file system.
func ReadLayout(f *os.File) (*Layout, error) {
	var stat unix.Stat_t
	var system unix.Statfs_t
	if err := errors.Join(unix.Fstat(int(f.Fd()), &stat), unix.Fstatfs(int(f.Fd()), &system)); err != nil {
		return nil, err
	}
	if system.Type != unix.BTRFS_SUPER_MAGIC {
		return nil, ErrNoLayout
	}

	layout := &Layout{System: system.Fsid, Size: stat.Size}
	s, isUsable := &search{minInode: stat.Ino, maxInode: stat.Ino, maxType: extentItem}, true
	err := s.forEach(f, func(found item) bool {
		isUsable = layout.add(found.kind, int64(found.offset), found.data)
		return isUsable
	})
	if err != nil {
		return nil, err
	}
	if !isUsable {
		return nil, ErrNoLayout
	}
	return layout, nil
}

// item is a result of a search.
type item struct {
	generation, inode, offset uint64
	kind                      uint32
	data                      []byte
}

// forEach searches the tree of a file's subvolume, until use returns false.
func (s *search) forEach(f *os.File, use func(item) bool) error {
	s.maxOffset, s.maxGeneration = math.MaxUint64, math.MaxUint64
	for {
		s.count, s.size = math.MaxUint32, uint64(len(s.buffer))
		if _, _, errno := unix.Syscall(unix.SYS_IOCTL, f.Fd(), treeSearchV2, uintptr(unsafe.Pointer(s))); errno != 0 {
			return os.NewSyscallError("search the tree of btrfs", errno)
		}
		if s.count == 0 {
			return nil
		}

		// Each item follows a btrfs_ioctl_search_header.
		rest, order := s.buffer[:], binary.NativeEndian
		for range s.count {
			end := 32 + order.Uint32(rest[28:])
			found := item{
				generation: order.Uint64(rest), inode: order.Uint64(rest[8:]), offset: order.Uint64(rest[16:]),
				kind: order.Uint32(rest[24:]), data: rest[32:end],
			}
			if !use(found) {
				return nil
			}
			s.minInode, s.minType, s.minOffset, rest = found.inode, found.kind, found.offset+1, rest[end:]
		}
	}
}

// add reads a btrfs_inode_item or a btrfs_file_extent_item, and reports whether the layout is still usable.
func (l *Layout) add(kind uint32, begin int64, item []byte) bool {
	field := func(at int) uint64 { return binary.LittleEndian.Uint64(item[at:]) }
	if kind == inodeItem {
		return field(inodeFlags)&(noChecksums|noCopyOnWrite) == 0
	}
	if kind != extentItem {
		return true
	}
	if item[20] == inlineExtent {
		return false
	}

	origin := Origin{Generation: field(0), Address: field(21), Start: begin - int64(field(37))}
	if item[20] == reservedExtent {
		origin.Generation = 0
	}
	if origin.Address != 0 && begin < l.Size {
		l.Extents = append(l.Extents, Extent{begin, min(begin+int64(field(45)), l.Size), origin})
	}
	return len(l.Extents) <= MaxExtents
}

// Changes yields the beginning and the end of each range that may differ from an earlier layout.
func (l *Layout) Changes(earlier *Layout) iter.Seq2[int64, int64] {
	return func(yield func(begin, end int64) bool) {
		if l.System != earlier.System {
			yield(0, l.Size)
			return
		}

		ours, theirs := cursor(l.Extents), cursor(earlier.Extents)
		for at := int64(0); at < l.Size; {
			now, before := ours.seek(at), theirs.seek(at)
			end := min(now.End, before.End, l.Size)
			if now.Origin != before.Origin && !yield(at, end) {
				return
			}
			at = end
		}
	}
}

// cursor has the extents that are not passed yet.
type cursor []Extent

// seek returns the extent or the hole at an offset.
func (c *cursor) seek(at int64) Extent {
	for ; len(*c) > 0; *c = (*c)[1:] {
		switch next := (*c)[0]; {
		case at < next.Begin:
			return Extent{End: next.Begin}
		case at < next.End:
			return next
		}
	}
	return Extent{End: math.MaxInt64}
}

// cloneStep is how much is cloned at once. Writers of the file wait meanwhile.
const cloneStep = 32 << 20

// CloneFile returns a file without a name in dir that shares the blocks of f, and its layout. Unlike that of a file in
// use, it is sure to describe what is read. The clone need not have one instant of f.
func CloneFile(f *os.File, size int64, dir string) (*os.File, *Layout, error) {
	if os.Geteuid() != 0 || !Has(dir) {
		return nil, nil, ErrNoLayout
	}
	clone, err := os.OpenFile(dir, os.O_RDWR|unix.O_TMPFILE, 0o600)
	if err != nil {
		return nil, nil, err
	}

	layout, err := fillClone(clone, f, size)
	if err != nil {
		return nil, nil, errors.Join(err, clone.Close())
	}
	return clone, layout, nil
}

func fillClone(clone, f *os.File, size int64) (*Layout, error) {
	// The clone has the flags of its directory. btrfs refuses to share between files with and without checksums.
	if _, err := ReadLayout(clone); err != nil {
		return nil, err
	}

	for at := int64(0); at < size; at += cloneStep {
		step := unix.FileCloneRange{Src_fd: int64(f.Fd()), Src_offset: uint64(at), Dest_offset: uint64(at)}
		if at+cloneStep < size { // the last step goes to the current end
			step.Src_length = cloneStep
		}
		if err := unix.IoctlFileCloneRange(int(clone.Fd()), &step); err != nil {
			return nil, err
		}
	}
	return ReadLayout(clone)
}
