package volumedirtest

import (
	"bytes"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strconv"

	"golang.org/x/sys/unix"
)

// ChangeAtRandom makes count attempts to change a tree. It uses few names, sizes and times, so that they collide. An
// attempt that does not fit the tree fails, and changes nothing.
func ChangeAtRandom(dir string, random *rand.Rand, count int) {
	pick := func() string {
		path := dir
		for range 1 + random.IntN(3) {
			path = filepath.Join(path, string(rune('a'+random.IntN(3))))
		}
		return path
	}
	for range count {
		_ = changeEntry(pick(), pick(), random)
	}
}

func changeEntry(path, other string, random *rand.Rand) error {
	size := []int{0, 1, 4096, 5000, 200_000}[random.IntN(5)]
	switch random.IntN(16) {
	case 0, 1:
		return os.MkdirAll(path, 0o750)
	case 2, 3, 4, 5:
		_ = os.MkdirAll(filepath.Dir(path), 0o750) // if this fails, the write does
		data := bytes.Repeat([]byte{byte(random.IntN(256))}, size)
		if err := writeAt(path, data, int64(random.IntN(2)*6000)); err != nil {
			return err
		}
		return os.Chtimes(path, sameTime, sameTime)
	case 6:
		return os.Truncate(path, int64(size))
	case 7:
		return punch(path, int64(random.IntN(3)*4096), int64(size))
	case 8:
		return unix.Rename(path, other)
	case 9:
		return unix.Renameat2(unix.AT_FDCWD, path, unix.AT_FDCWD, other, unix.RENAME_EXCHANGE)
	case 10:
		return os.Link(path, other)
	case 11:
		return os.RemoveAll(path)
	case 12:
		return os.Symlink("nowhere/"+strconv.Itoa(size), path)
	case 13:
		return os.Chmod(path, os.FileMode(0o700|random.IntN(0o100)))
	case 14:
		return unix.Lsetxattr(path, "user.size", []byte(strconv.Itoa(size)), 0)
	default:
		return unix.Lremovexattr(path, "user.size")
	}
}

// KeepChanging changes a tree at random until stop is called.
func KeepChanging(dir string, seed uint64) (stop func()) {
	stopping, stopped := make(chan struct{}), make(chan struct{})
	go func() {
		defer close(stopped)
		random := rand.New(rand.NewPCG(seed, 0))
		for {
			select {
			case <-stopping:
				return
			default:
				ChangeAtRandom(dir, random, 10)
			}
		}
	}()
	return func() { close(stopping); <-stopped }
}
