package volumedir

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/sdk/kit/durable"
)

// FileSystem identifies the file system of a directory. It has no device number, because that can change at a reboot.
// It needs no file in the directory, which may be read-only.
type FileSystem struct {
	Mount string `json:"mount"` // the mount point
	// Created is the time at which its root directory was created, in Unix seconds; 0: unknown, or not the same after a
	// reboot.
	Created int64 `json:"created,omitempty"`
}

// IsSame reports whether nothing shows that two file systems differ.
func (f FileSystem) IsSame(other FileSystem) bool {
	return f.Mount == other.Mount && (f.Created == other.Created || f.Created == 0 || other.Created == 0)
}

// FileSystemOf identifies the file system of a directory. The path must be absolute, and have no symbolic links.
func FileSystemOf(dir string) (FileSystem, error) {
	here, err := statx(dir)
	if err != nil {
		return FileSystem{}, err
	}
	for dir != "/" && here.Attributes&unix.STATX_ATTR_MOUNT_ROOT == 0 {
		parent, err := statx(filepath.Dir(dir))
		if err != nil {
			return FileSystem{}, err
		}
		if parent.Dev_major != here.Dev_major || parent.Dev_minor != here.Dev_minor {
			break
		}
		dir, here = filepath.Dir(dir), parent
	}
	found := FileSystem{Mount: dir}
	if here.Mask&unix.STATX_BTIME != 0 && isOnDisk(dir) {
		found.Created = here.Btime.Sec
	}
	return found, nil
}

func statx(path string) (info unix.Statx_t, err error) {
	if err := unix.Statx(unix.AT_FDCWD, path, 0, unix.STATX_BTIME, &info); err != nil {
		return info, &fs.PathError{Op: "statx", Path: path, Err: err}
	}
	return info, nil
}

// zfsMagic is the type of ZFS, which is not part of Linux.
const zfsMagic = 0x2fc12fc1

// isOnDisk reports whether a file system is of a type that keeps the creation time of its root.
func isOnDisk(dir string) bool {
	var system unix.Statfs_t
	types := []uint32{unix.EXT4_SUPER_MAGIC, unix.XFS_SUPER_MAGIC, unix.BTRFS_SUPER_MAGIC, unix.F2FS_SUPER_MAGIC, zfsMagic}
	return unix.Statfs(dir, &system) == nil && slices.Contains(types, uint32(system.Type)) // magic numbers have 32 bits
}

// MissingMount returns a mount point of the file fstab that is not mounted, and would hide a directory; empty: there is
// none.
func MissingMount(fstab, dir string) string {
	table, err := os.ReadFile(fstab)
	if err != nil {
		return "" // containers have none
	}
	for line := range strings.Lines(string(table)) {
		fields := strings.Fields(line)
		if len(fields) < 4 || strings.HasPrefix(fields[0], "#") || slices.Contains(strings.Split(fields[3], ","), "noauto") {
			continue
		}
		point, err := filepath.EvalSymlinks(strings.ReplaceAll(fields[1], `\040`, " "))
		if err != nil || !core.ContainsSource(point, dir) {
			continue
		}
		if found, err := FileSystemOf(point); err == nil && found.Mount != point {
			return point
		}
	}
	return ""
}

// IsEmpty reports whether a directory has no files, except those of a new file system.
func IsEmpty(dir string) bool {
	f, err := os.Open(dir)
	if err != nil {
		return false
	}
	defer func() { _ = f.Close() }() // only read
	names, _ := f.Readdirnames(2)    // the error of an empty directory is io.EOF
	return len(names) == 0 || slices.Equal(names, []string{"lost+found"})
}

// Use is a node's record that a volume has used a source.
type Use struct {
	Service string `json:"service"`
	Volume  string `json:"volume"`
	Number  int    `json:"number"` // of the volume; 0: it does not stay on one node
	Source  string `json:"source"` // as declared
	// Resolved is the source without symbolic links.
	Resolved   string      `json:"resolved"`
	FileSystem *FileSystem `json:"file_system,omitempty"` // nil: not known yet
}

func (d Dir) usesRoot() string { return filepath.Join(string(d)+".created", ".sources") }

// UseFile returns the file with the record of a use. An operator empties it to accept the directory as it is.
func (d Dir) UseFile(u *Use) string {
	_, sum, _ := strings.Cut(string(core.DigestBytes([]byte(u.Source))), ":")
	return filepath.Join(d.usesRoot(), fmt.Sprintf("%s.%s.%d.%.12s", u.Service, u.Volume, u.Number, sum))
}

// ReadUse returns the record of an earlier use with the same volume and source; nil: there is none. accepted: the file
// is empty.
func (d Dir) ReadUse(u *Use) (earlier *Use, accepted bool, err error) {
	if err := os.MkdirAll(d.usesRoot(), 0o700); err != nil { // so that an operator can create the file
		return nil, false, err
	}
	return readUse(d.UseFile(u))
}

func readUse(path string) (u *Use, accepted bool, err error) {
	data, err := os.ReadFile(path)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return nil, false, nil
	case err != nil:
		return nil, false, err
	case len(strings.TrimSpace(string(data))) == 0:
		return nil, true, nil
	}
	u = &Use{}
	if err := json.Unmarshal(data, u); err != nil {
		return nil, false, fmt.Errorf("%s is damaged: %w; empty the file to accept the directory as it is", path, err)
	}
	return u, false, nil
}

// WriteUse records a use.
func (d Dir) WriteUse(u *Use) error {
	data, err := json.Marshal(u)
	if err != nil {
		return err
	}
	return durable.WriteFile(d.UseFile(u), data, 0o600)
}

// Uses returns all recorded uses that can be read.
func (d Dir) Uses() (uses []Use) {
	entries, _ := os.ReadDir(d.usesRoot()) // it does not exist before the first use
	for _, entry := range entries {
		if u, _, _ := readUse(filepath.Join(d.usesRoot(), entry.Name())); u != nil { // ReadUse reports a damaged one
			uses = append(uses, *u)
		}
	}
	return uses
}

// ForgetUse deletes the record of a use.
func (d Dir) ForgetUse(u *Use) error {
	if err := d.WriteDisks(u, nil); err != nil {
		return err
	}
	if err := os.Remove(d.UseFile(u)); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return nil
}
