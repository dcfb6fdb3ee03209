package lockfile

import (
	"errors"
	"os"
	"path/filepath"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/sdk/kit/durable"
)

// Install moves a binary to its path and accepts it. The new binary is the file temporary in the directory of i.Path.
// Install first calls may with the current content, while it holds the guard.
//
// The binary at the path is accepted at every moment, also after a crash: the new digest is added before the move, and
// the old one is removed after it.
func (f *File) Install(temporary string, i Installation, may func(Content) error) (err error) {
	release, err := f.hold()
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, release()) }()
	content, err := f.Read()
	if err != nil {
		return err
	}
	if err := may(content); err != nil {
		return err
	}
	name := filepath.Base(i.Path)
	err = f.edit(func(c *Content) error {
		c.Pending[name] = string(i.Digest)
		return nil
	})
	if err != nil {
		return err
	}
	if err := durable.Rename(temporary, i.Path); err != nil {
		return err
	}
	return f.edit(func(c *Content) error {
		delete(c.Pending, name)
		c.Drivers[name], c.Installed[name] = string(i.Digest), i
		return nil
	})
}

// Remove deletes an installed binary, and then its entries.
func (f *File) Remove(name string) (i Installation, err error) {
	release, err := f.hold()
	if err != nil {
		return i, err
	}
	defer func() { err = errors.Join(err, release()) }()
	content, err := f.Read()
	if err != nil {
		return i, err
	}
	i, ok := content.Installed[name]
	if !ok {
		return i, core.Errorf(core.CodeNotFound, "the lock file %s has no installed driver %s", f.path, name)
	}
	if err := os.Remove(i.Path); err != nil && !errors.Is(err, os.ErrNotExist) {
		return i, err
	}
	if err := durable.SyncDir(filepath.Dir(i.Path)); err != nil && !errors.Is(err, os.ErrNotExist) {
		return i, err
	}
	return i, f.edit(func(c *Content) error {
		c.forget(name)
		return nil
	})
}
