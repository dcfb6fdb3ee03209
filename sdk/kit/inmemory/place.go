package inmemory

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strconv"

	"github.com/instarhq/instar/sdk/kit/durable"
)

// place is the directory of a Folder in one file system. It exists only while it has files.
type place string

func (p place) path(id string) string { return filepath.Join(string(p), id) }

// exists reports whether the directory exists and belongs to this user. All users may create files in sharedRoot.
func (p place) exists() bool {
	info, err := os.Lstat(string(p))
	return err == nil && info.IsDir() && isOwn(info)
}

// has reports whether an instance has files here.
func (p place) has(id string) bool {
	if !p.exists() {
		return false
	}
	_, err := os.Stat(p.path(id))
	return err == nil
}

// make creates the directory.
func (p place) make() error {
	if err := os.Mkdir(string(p), 0o711); err != nil && !errors.Is(err, fs.ErrExist) {
		return err
	}
	if !p.exists() {
		return fmt.Errorf("%s belongs to another user", p)
	}
	return os.Chmod(string(p), 0o711) // whatever the umask is
}

func (p place) list() ([]fs.DirEntry, error) {
	if !p.exists() {
		return nil, nil
	}
	return os.ReadDir(string(p))
}

// tidy removes the directory if it is empty.
func (p place) tidy() error {
	left, err := os.ReadDir(string(p))
	if err != nil || len(left) > 0 {
		return err
	}
	return os.Remove(string(p))
}

// link replaces the files of an instance with a link to those in another place.
func (p place) link(id string, to place) error {
	if err := errors.Join(p.remove(id), p.make(), to.make()); err != nil {
		return err
	}
	return os.Symlink(to.path(id), p.path(id))
}

func (p place) write(id string, reader int, files []File) error {
	if err := p.make(); err != nil {
		return err
	}
	dir := p.path(id)
	err := durable.RemoveTree(dir)
	if err == nil {
		err = os.Mkdir(dir, 0o700)
	}
	for n, file := range files {
		if err == nil {
			err = write(filepath.Join(dir, strconv.Itoa(n)), file)
		}
	}
	if err == nil {
		err = os.Chmod(dir, 0o500)
	}
	if err == nil && reader >= 0 {
		err = os.Chown(dir, reader, -1)
	}
	return err
}

func write(path string, file File) error {
	if err := os.WriteFile(path, file.Data, 0o600); err != nil {
		return err
	}
	if err := os.Chmod(path, file.Mode); err != nil || file.UID < 0 {
		return err
	}
	return os.Chown(path, file.UID, file.GID)
}

func (p place) remove(id string) error {
	if !p.exists() {
		return nil
	}
	err := durable.RemoveTree(p.path(id))
	if err == nil {
		err = p.tidy()
	}
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	return err
}
