// Package inmemory stores files of instances that must not be written to a disk, such as secrets. They are in a file
// system in memory, in a directory for each instance that only one user can enter.
package inmemory

import (
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"sync"
)

// The file systems in memory that Linux has.
const (
	// runRoot is only for root.
	runRoot = "/run"
	// sharedRoot is for all users. When a user logs out, systemd-logind deletes the files of that user there, except
	// for root and system users.
	sharedRoot = "/dev/shm"
)

// Folder has the files of the instances of one state directory. They are lost when the machine restarts, as are the
// instances.
type Folder struct {
	dir    place      // for new instances
	shared place      // in sharedRoot, where older versions have all files; may be the same as dir
	mu     sync.Mutex // held while directories are created and removed
}

// File is one file of an instance.
type File struct {
	Data     []byte
	Mode     os.FileMode
	UID, GID int // the owner; -1: the user of this process
}

// Open returns the Folder of a state directory. It is in /run if this process is root, and otherwise in /dev/shm. Open
// fails if the machine has no file system in memory. The driver then has to use the state directory, or to refuse such
// files.
func Open(stateDir string) (*Folder, error) {
	if os.Geteuid() == 0 {
		f, err := openIn(runRoot, stateDir)
		if err == nil {
			return f, nil
		}
	}
	return OpenShared(stateDir)
}

// OpenShared is Open, but always in /dev/shm. Use it for files whose owner never logs in. Their paths are the same in
// all versions and after each boot, so they may be stored.
func OpenShared(stateDir string) (*Folder, error) { return openIn(sharedRoot, stateDir) }

func openIn(root, stateDir string) (*Folder, error) {
	if !isMemory(root) {
		return nil, fmt.Errorf("%s is not a file system in memory", root)
	}
	path, err := filepath.Abs(stateDir)
	if err != nil {
		return nil, err
	}
	sum := sha256.Sum256([]byte(path))
	name := "instar-" + hex.EncodeToString(sum[:8])
	f := &Folder{dir: place(filepath.Join(root, name)), shared: place(filepath.Join(sharedRoot, name))}
	if err := f.dir.make(); err != nil {
		return nil, err
	}
	err = f.dir.tidy()
	return f, err
}

// Path returns the path of an instance's file number n.
func (f *Folder) Path(id string, n int) string {
	return filepath.Join(f.placeOf(id).path(id), strconv.Itoa(n))
}

// placeOf returns the place for the files of an instance. Existing files do not move, because the instance knows their
// paths.
func (f *Folder) placeOf(id string) place {
	if f.shared.has(id) {
		return f.shared
	}
	return f.dir
}

// Write replaces the files of an instance. Only the user reader and root can access them, whatever their mode is. With
// -1 it is the user of this process.
func (f *Folder) Write(id string, reader int, files []File) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	if len(files) == 0 {
		return f.remove(id)
	}
	at := f.placeOf(id)
	var err error
	if at != f.shared && slices.ContainsFunc(files, isProgram) && isNoexec(runRoot) && isMemory(sharedRoot) {
		at, err = f.shared, f.dir.link(id, f.shared) // the caller may have the path already
	}
	if err == nil {
		err = at.write(id, reader, files)
	}
	if err != nil {
		return errors.Join(err, f.remove(id))
	}
	return nil
}

func isProgram(file File) bool { return file.Mode&0o111 != 0 }

// Dir returns the directory of an id, for a caller that writes files itself. With create, it creates the directory,
// which only the user of this process can enter.
func (f *Folder) Dir(id string, create bool) (string, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	at := f.placeOf(id)
	if at.has(id) {
		return at.path(id), nil
	}
	if !create {
		return "", fmt.Errorf("%s: %w", at.path(id), fs.ErrNotExist)
	}
	if err := at.make(); err != nil {
		return "", err
	}
	return at.path(id), os.MkdirAll(at.path(id), 0o700)
}

// Remove removes the files of an instance, if there are any.
func (f *Folder) Remove(id string) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.remove(id)
}

func (f *Folder) remove(id string) error { return errors.Join(f.dir.remove(id), f.shared.remove(id)) }

// Sweep removes the files of all instances for which keep returns false.
func (f *Folder) Sweep(keep func(id string) bool) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	var errs []error
	for _, at := range slices.Compact([]place{f.dir, f.shared}) {
		entries, err := at.list()
		errs = append(errs, err)
		for _, entry := range entries {
			if !keep(entry.Name()) {
				errs = append(errs, f.remove(entry.Name()))
			}
		}
	}
	return errors.Join(errs...)
}
