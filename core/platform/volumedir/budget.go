package volumedir

import (
	"errors"
	"os"

	"golang.org/x/sys/unix"
)

// measureEvery is the number of bytes after which a Budget looks at the file system again, because others write, too.
const measureEvery = 8 << 20

// Budget stops a writer before it takes the reserve of a file system (I17). A watcher beside the writer can be too
// slow for that, and btrfs counts written bytes only when they are on the disk. So the budget counts them itself.
type Budget struct {
	dir       string
	left      int64 // bytes beyond the reserve
	unchecked int64 // bytes since the last measurement
}

// NewBudget returns the budget for writes below a directory.
func NewBudget(dir string) *Budget {
	b := &Budget{dir: dir}
	b.left, _ = b.measure() // Take measures again, and reports the error
	return b
}

// Take returns ErrNoRoom if more bytes would take the reserve.
func (b *Budget) Take(bytes int64) error {
	b.unchecked += bytes
	if b.unchecked >= measureEvery {
		measured, _ := b.measure() // as in NewBudget
		b.left = min(b.left, measured)
		b.unchecked = 0
	}

	// Files may have been deleted meanwhile. After a sync, the file system knows its free space.
	if b.left < bytes {
		if err := errors.Join(syncFileSystem(b.dir), CheckRoom(b.dir, Usage{Bytes: bytes})); err != nil {
			return err
		}
		b.left, _ = b.measure() // CheckRoom has just read it
	}
	b.left -= bytes
	return nil
}

func (b *Budget) measure() (int64, error) {
	free, reserve, err := readRoom(b.dir)
	return free.Bytes - reserve.Bytes, err
}

func syncFileSystem(dir string) error {
	file, err := os.Open(dir)
	if err != nil {
		return err
	}
	return errors.Join(unix.Syncfs(int(file.Fd())), file.Close())
}
