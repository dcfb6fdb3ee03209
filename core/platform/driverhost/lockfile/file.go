package lockfile

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"sync"
	"syscall"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/platform/aside"
)

// Paths of a node's drivers in its data directory.
const (
	Name      = "drivers.json" // the lock file
	PluginDir = "plugins"      // default directory of instar driver install
)

// File is a lock file. It is safe for concurrent use by several goroutines and processes.
type File struct {
	path string
	mu   sync.Mutex // flock is between open files, not between goroutines
}

// Content is the content of the file.
type Content struct {
	Format  int               `json:"format"`
	Drivers map[string]string `json:"drivers"` // "instar-compute-process" → "sha256:…"
	// Pending are additional accepted digests during the replacement of a binary. So both the old and the new one may be
	// launched, also after a crash.
	Pending   map[string]string       `json:"pending,omitempty"`
	Installed map[string]Installation `json:"installed,omitempty"`
}

// Accepts reports whether a binary with a digest may be launched.
func (c *Content) Accepts(binary string, found core.Digest) bool {
	name := filepath.Base(binary)
	return c.Drivers[name] == string(found) || c.Pending[name] == string(found)
}

// Installation describes the origin and the description of an installed binary.
type Installation struct {
	Path     string          `json:"path"` // absolute
	Kind     core.DriverKind `json:"kind"`
	Name     string          `json:"name"`
	Version  string          `json:"version"`
	Protocol int             `json:"protocol"`
	Digest   core.Digest     `json:"digest"`
	Size     int64           `json:"size"`
	Origin   string          `json:"origin"` // path or URL
	At       time.Time       `json:"at"`
}

// Open returns the lock file at path. The file need not exist yet.
func Open(path string) *File { return &File{path: path} }

// Path returns the path of the file.
func (f *File) Path() string { return f.path }

// Verify compares a binary with its entry. It returns the digest of the binary also with an error.
func (f *File) Verify(binary string) (core.Digest, error) {
	found, err := Digest(binary)
	if err != nil {
		return "", err
	}
	return found, f.Check(binary, found)
}

// Check returns an error for a binary whose digest is not in the file.
func (f *File) Check(binary string, found core.Digest) error {
	content, err := f.Read()
	if err != nil {
		return err
	}
	switch expected, ok := content.Drivers[filepath.Base(binary)]; {
	case content.Accepts(binary, found):
		return nil
	case !ok:
		return core.Errorf(core.CodeDenied, "%s (%s) is not in the lock file %s", binary, found, f.path).
			WithHint("if you trust it: %s", f.command(binary))
	default:
		return core.Errorf(core.CodeDenied, "%s has changed: %s expects %s, found %s", binary, f.path, expected, found).
			WithHint("if you meant to replace it: %s; otherwise restore the file", f.command(binary))
	}
}

// command returns the command that accepts the current binary. The lock file is in the daemon's data directory.
func (f *File) command(binary string) string {
	return fmt.Sprintf("instard lock -data-dir %s %s", filepath.Dir(f.path), binary)
}

// Lock accepts the current content of a binary, and returns its digest.
func (f *File) Lock(binary string) (core.Digest, error) {
	found, err := Digest(binary)
	if err != nil {
		return "", err
	}
	return found, f.Edit(func(c *Content) error {
		c.Drivers[filepath.Base(binary)] = string(found)
		return nil
	})
}

// LockNew accepts a binary only if it has no entry yet.
func (f *File) LockNew(binary string, digest core.Digest) error {
	if content, err := f.Read(); err != nil || content.Drivers[filepath.Base(binary)] != "" {
		return err // without a change, the guard is not needed
	}
	return f.Edit(func(c *Content) error {
		if _, ok := c.Drivers[filepath.Base(binary)]; !ok {
			c.Drivers[filepath.Base(binary)] = string(digest)
		}
		return nil
	})
}

func (c *Content) forget(name string) {
	delete(c.Drivers, name)
	delete(c.Pending, name)
	delete(c.Installed, name)
}

// Edit changes the content, unless change fails. It excludes concurrent changes.
func (f *File) Edit(change func(*Content) error) (err error) {
	release, err := f.hold()
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, release()) }()
	return f.edit(change)
}

// edit is like Edit. The caller holds the guard.
func (f *File) edit(change func(*Content) error) error {
	content, err := f.Read()
	if err != nil {
		return err
	}
	before, err := json.Marshal(content)
	if err != nil {
		return fmt.Errorf("lock file: %w", err)
	}
	if err := change(&content); err != nil {
		return err
	}
	after, err := json.Marshal(content)
	if err != nil {
		return fmt.Errorf("lock file: %w", err)
	}
	if string(before) == string(after) {
		return nil
	}
	data, err := json.MarshalIndent(content, "", "  ")
	if err != nil {
		return fmt.Errorf("lock file: %w", err)
	}
	if err := replace(f.path, append(data, '\n')); err != nil {
		return fmt.Errorf("lock file: %w", err)
	}
	return nil
}

// hold locks the guard, a separate file, because each change replaces the lock file itself.
func (f *File) hold() (release func() error, err error) {
	f.mu.Lock()
	guard, err := os.OpenFile(f.path+".guard", os.O_CREATE|os.O_RDWR, 0o600)
	if err == nil {
		err = sameOwner(guard, filepath.Dir(f.path))
	}
	if err == nil {
		err = flock(guard)
	}
	if err != nil {
		f.mu.Unlock()
		return nil, fmt.Errorf("guard of the lock file: %w", err)
	}
	return func() error {
		defer f.mu.Unlock()
		return guard.Close() // also releases the lock
	}, nil
}

func flock(file *os.File) error {
	for {
		err := syscall.Flock(int(file.Fd()), syscall.LOCK_EX)
		if !errors.Is(err, syscall.EINTR) {
			return err
		}
	}
}

// Read returns the content. A missing file is empty. A damaged one is an error, because an empty one would accept
// everything with AutoLock.
func (f *File) Read() (Content, error) {
	content := Content{Format: core.Format}
	data, err := os.ReadFile(f.path)
	switch {
	case errors.Is(err, fs.ErrNotExist):
	case err != nil:
		// A lack of descriptors or of permissions says nothing about the content (I16).
		return content, core.Errorf(core.CodeUnavailable, "the lock file cannot be read: %w", err)
	default:
		if err := json.Unmarshal(data, &content); err != nil {
			return content, core.Errorf(core.CodeCorrupt, "lock file: %s is damaged: %w", f.path, err).
				WithHint("restore the file, or run `mv %s %s`, which forgets the accepted drivers: instard then treats "+
					"each one as new", aside.Quote(f.path), aside.Quote(f.path+".damaged"))
		}
	}
	if content.Format != core.Format {
		return content, core.Errorf(core.CodeUnsupported, "lock file %s is in format %d, this instar reads format %d",
			f.path, content.Format, core.Format)
	}
	for _, m := range []*map[string]string{&content.Drivers, &content.Pending} {
		if *m == nil {
			*m = map[string]string{}
		}
	}
	if content.Installed == nil {
		content.Installed = map[string]Installation{}
	}
	return content, nil
}
