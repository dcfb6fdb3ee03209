package volumedir

import (
	"errors"
	"os"
	"path/filepath"

	"github.com/instarhq/instar/core"
)

// freeBytes is the size up to which a temporary file needs no room. A small state is saved and restored also on a disk
// that has only its reserve left, because that is when an operator needs it.
const freeBytes = 4 << 20

// SparingFile is a temporary file that leaves the applications their room (I17). If that runs out, it gives up its
// content, and only counts the rest, so that its error can say how much is missing.
type SparingFile struct {
	file     *os.File
	budget   *Budget
	bytes    int64
	isFailed bool
}

// Spare returns the writer for an empty file.
func Spare(file *os.File) *SparingFile {
	return &SparingFile{file: file, budget: NewBudget(filepath.Dir(file.Name()))}
}

// Write implements io.Writer.
func (f *SparingFile) Write(data []byte) (int, error) {
	f.bytes += int64(len(data))
	if f.isFailed {
		return len(data), nil
	}
	if f.bytes <= freeBytes {
		return f.file.Write(data)
	}

	err := f.budget.Take(int64(len(data)))
	switch {
	case errors.Is(err, ErrNoRoom):
		f.isFailed = true
		return len(data), f.file.Truncate(0)
	case err != nil:
		return 0, err
	}
	return f.file.Write(data)
}

// Size returns the number of bytes that were written.
func (f *SparingFile) Size() int64 { return f.bytes }

// Check returns an error if the file is incomplete.
func (f *SparingFile) Check() error {
	if !f.isFailed {
		return nil
	}
	dir := filepath.Dir(f.file.Name())
	lack := CheckRoom(dir, Usage{Bytes: f.bytes})
	if lack == nil { // another program had the room for a moment
		lack = ErrNoRoom
	}
	return refuse("a temporary file", f.bytes, lack)
}

// CheckRoomFor returns an error if files of a known size would take the reserve below a directory. what names them.
func CheckRoomFor(dir, what string, bytes int64) error {
	if bytes <= freeBytes {
		return nil
	}
	if lack := CheckRoom(dir, Usage{Bytes: bytes}); lack != nil {
		return refuse(what, bytes, lack)
	}
	return nil
}

func refuse(what string, bytes int64, lack error) error {
	return core.Errorf(core.CodeConflict, "%s of %d MiB finds %w", what, bytes>>20, lack).
		WithHint("free that space on the disk of the data directory; instar leaves a reserve for your applications")
}
