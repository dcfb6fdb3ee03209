package snapshot

import (
	"errors"
	"os"
	"path/filepath"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/platform/volumedir"
)

// freeBytes is the size up to which a temporary file needs no room. A small state is saved also from a disk that has
// only its reserve left, because that is when an operator needs it.
const freeBytes = 4 << 20

// sparingFile is a temporary file that leaves the applications their room (I17). If that runs out, it gives up its
// content, and only counts the rest, so that its error can say how much is missing.
type sparingFile struct {
	file     *os.File
	budget   *volumedir.Budget
	bytes    int64
	isFailed bool
}

func spare(file *os.File) *sparingFile {
	return &sparingFile{file: file, budget: volumedir.NewBudget(filepath.Dir(file.Name()))}
}

// Write implements io.Writer.
func (f *sparingFile) Write(data []byte) (int, error) {
	f.bytes += int64(len(data))
	if f.isFailed {
		return len(data), nil
	}
	if f.bytes <= freeBytes {
		return f.file.Write(data)
	}

	err := f.budget.Take(int64(len(data)))
	switch {
	case errors.Is(err, volumedir.ErrNoRoom):
		f.isFailed = true
		return len(data), f.file.Truncate(0)
	case err != nil:
		return 0, err
	}
	return f.file.Write(data)
}

// check returns an error if the file is incomplete.
func (f *sparingFile) check() error {
	if !f.isFailed {
		return nil
	}
	dir := filepath.Dir(f.file.Name())
	lack := volumedir.CheckRoom(dir, volumedir.Usage{Bytes: f.bytes})
	if lack == nil { // another program had the room for a moment
		lack = volumedir.ErrNoRoom
	}
	return core.Errorf(core.CodeConflict, "a temporary file of %d MiB finds %w", f.bytes>>20, lack).
		WithHint("free that space on the disk of the data directory; instar leaves a reserve for your applications")
}
