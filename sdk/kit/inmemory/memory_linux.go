package inmemory

import (
	"io/fs"
	"os"
	"syscall"
)

// The types of file systems in memory, as returned by statfs.
const (
	typeTmpfs = 0x01021994
	typeRamfs = 0x858458f6
)

func isMemory(path string) bool {
	var s syscall.Statfs_t
	// 32 bits on every processor
	return syscall.Statfs(path, &s) == nil && (uint32(s.Type) == typeTmpfs || uint32(s.Type) == typeRamfs)
}

func isNoexec(path string) bool {
	var s syscall.Statfs_t
	return syscall.Statfs(path, &s) == nil && s.Flags&syscall.MS_NOEXEC != 0
}

func isOwn(info fs.FileInfo) bool {
	st, ok := info.Sys().(*syscall.Stat_t)
	return ok && int(st.Uid) == os.Geteuid()
}
