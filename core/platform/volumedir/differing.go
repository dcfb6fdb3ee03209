package volumedir

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"time"
)

// differingDir has the files in which copies have differed from their volumes, as SERVICE/MOMENT/SERVICE/VOLUME/PATH.
// They are no volume snapshots, because a restore of some files would delete all others. Only an operator deletes them.
const differingDir = ".differing"

// NewDiffering returns an unused path for SetFilesAside.
func (d Dir) NewDiffering(service string) string {
	moment := strings.ToLower(time.Now().UTC().Format("20060102T150405Z-") + rand.Text()[:4])
	return filepath.Join(string(d), differingDir, service, moment)
}

// Differing returns the directory with all files of a service that were set aside; empty: there are none.
func (d Dir) Differing(service string) string {
	dir := filepath.Join(string(d), differingDir, service)
	if !isPresent(dir) || IsEmpty(dir) {
		return ""
	}
	return dir
}

// MeasureDiffering returns, by service, the bytes that the files of Differing use; at least 1.
func (d Dir) MeasureDiffering() (map[string]int64, error) {
	services, err := os.ReadDir(filepath.Join(string(d), differingDir))
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}

	sizes := map[string]int64{}
	for _, service := range services {
		dir := d.Differing(service.Name())
		if dir == "" || !service.IsDir() {
			continue
		}

		size, err := Size(dir)
		if err != nil {
			return nil, err
		}
		sizes[service.Name()] = max(1, size)
	}
	return sizes, nil
}

// SetFilesAside copies some files and symbolic links of a tree into a private directory, and syncs them. The tree stays
// whole, because a failover may need it. A name that is taken gets a number.
func SetFilesAside(ctx context.Context, tree string, paths []string, dir string) error {
	from, err := os.OpenRoot(tree)
	if err != nil {
		return err
	}
	defer func() { _ = from.Close() }() // only read

	if err := os.MkdirAll(dir, 0o700); err != nil {
		return err
	}
	to, err := os.OpenRoot(dir)
	if err != nil {
		return err
	}
	defer func() { _ = to.Close() }() // only a path

	return WhileRoomLasts(ctx, dir, func(ctx context.Context) error {
		for _, path := range paths {
			if err := setFileAside(ctx, from, to, path); err != nil {
				return fmt.Errorf("set the copy's %.200q aside: %w", path, err)
			}
		}
		return syncAll(dir)
	})
}

func setFileAside(ctx context.Context, from, to *os.Root, path string) error {
	info, err := from.Lstat(path)
	if err != nil {
		return err
	}
	stat, _ := info.Sys().(*syscall.Stat_t) // Linux has no other
	if err := CheckRoom(to.Name(), Usage{Bytes: usedBytes(stat), Inodes: 1}); err != nil {
		return err
	}
	if err := to.MkdirAll(filepath.Dir(path), 0o700); err != nil {
		return err
	}

	name := unusedName(to, path)
	if info.Mode().Type() == fs.ModeSymlink {
		target, err := from.Readlink(path)
		if err != nil {
			return err
		}
		return to.Symlink(target, name)
	}

	source, err := from.Open(path)
	if err != nil {
		return err
	}
	defer func() { _ = source.Close() }() // only read
	file, err := to.OpenFile(name, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
	if err != nil {
		return err
	}

	if _, err := copyData(ctx, file, source); err != nil {
		return errors.Join(err, file.Close(), to.Remove(name))
	}
	_ = file.Chown(int(stat.Uid), int(stat.Gid)) // only root may
	return errors.Join(file.Chmod(info.Mode().Perm()), file.Close(), to.Chtimes(name, time.Time{}, info.ModTime()))
}

func unusedName(root *os.Root, path string) string {
	dir, base := filepath.Split(path)
	for n := 2; ; n++ {
		if _, err := root.Lstat(path); err != nil {
			return path
		}
		path = fmt.Sprintf("%s%s.%d", dir, base[:min(len(base), 240)], n)
	}
}
