// Package shutdown moves and stops the instances of a node whose machine shuts down. Command is `instard shutdown`, and
// Node is its counterpart in the daemon. DESIGN.md has the steps.
package shutdown

import (
	"encoding/json"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"time"

	"golang.org/x/sys/unix"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/platform/driverhost/lockfile"
	"github.com/instarhq/instar/core/state"
	"github.com/instarhq/instar/sdk/kit/durable"
	"github.com/instarhq/instar/sdk/kit/inmemory"
)

// files is the directory through which the command and the daemon communicate. A file that cannot be written there,
// such as on a full disk, is in memory instead.
type files struct {
	dir    string
	memory *inmemory.Folder // nil: the machine has no file system in memory
}

// memoryID names the directory in files.memory.
const memoryID = "shutdown"

func filesOf(dataDir string) files {
	f := files{dir: filepath.Join(dataDir, "shutdown")}
	resolved, err := filepath.EvalSymlinks(dataDir) // the command and the daemon may know it by different paths
	if err == nil {
		f.memory, _ = inmemory.Open(resolved)
	}
	return f
}

const (
	requestFile  = "request.json"  // written by the command; the daemon removes it when the node has returned
	progressFile = "progress.json" // written by the process that stops the instances
	stoppedFile  = "stopped.json"  // ids of the instances that the last shutdown has stopped
	orderFile    = "order.json"    // written by the daemon for a command that runs without it
	bootFile     = "boot.json"     // the boot id at the last start of the daemon
	lockFile     = "lock"          // held by the command
)

// request asks for a shutdown.
type request struct {
	Boot     string    `json:"boot"`
	Began    time.Time `json:"began"`
	Deadline time.Time `json:"deadline"`
}

// progress is the state of a shutdown. The daemon writes it at least every second, which shows that it works.
type progress struct {
	Began   time.Time `json:"began"` // of the request
	Updated time.Time `json:"updated"`
	Steps   []string  `json:"steps,omitempty"`
	Halted  bool      `json:"halted,omitempty"` // listeners close and instances stop
	Done    bool      `json:"done,omitempty"`
	Failure string    `json:"failure,omitempty"`
}

// order is what the store says about how to stop instances.
type order struct {
	Calls  state.Calls              `json:"calls"`
	Graces map[string]core.Duration `json:"graces"` // by core.RevisionID
}

func (f files) path(name string) string { return filepath.Join(f.dir, name) }

// memoryPath returns the path of a file in memory. With create, it creates the directory.
func (f files) memoryPath(name string, create bool) (string, error) {
	if f.memory == nil {
		return "", errors.New("the machine has no file system in memory")
	}
	dir, err := f.memory.Dir(memoryID, create)
	return filepath.Join(dir, name), err
}

// read returns the content of a file; false if it is missing or damaged. A shutdown goes on without it.
func read[T any](f files, name string) (value T, ok bool) {
	path, err := f.memoryPath(name, false)
	if err == nil {
		err = durable.ReadJSON(path, &value)
	}
	if err != nil {
		err = durable.ReadJSON(f.path(name), &value)
	}
	return value, err == nil
}

// write writes a file to the disk, or else to memory.
func write[T any](f files, name string, value T) error {
	onDisk := f.writeToDisk(name, value)
	if onDisk == nil {
		return nil
	}
	path, err := f.memoryPath(name, true)
	if err == nil {
		err = durable.WriteJSON(path, value)
	}
	if err != nil {
		return errors.Join(onDisk, err)
	}
	return nil
}

func (f files) writeToDisk(name string, value any) error {
	if err := os.MkdirAll(f.dir, 0o700); err != nil {
		return err
	}
	if err := durable.WriteJSON(f.path(name), value); err != nil {
		return err
	}
	f.removeFromMemory(name)
	return nil
}

// removeFromMemory reports whether the file was in memory.
func (f files) removeFromMemory(name string) bool {
	path, err := f.memoryPath(name, false)
	return err == nil && os.Remove(path) == nil
}

func (f files) remove(name string) error {
	wasInMemory := f.removeFromMemory(name)
	err := os.Remove(f.path(name))
	if wasInMemory && errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	return err
}

// moveToDisk moves a file from memory to the disk, where it survives a reboot.
func (f files) moveToDisk(name string) error {
	path, err := f.memoryPath(name, false)
	var content json.RawMessage
	if err != nil || durable.ReadJSON(path, &content) != nil {
		return nil //nolint:nilerr // it is not in memory
	}
	return f.writeToDisk(name, content)
}

// moveAllToDisk leaves nothing in memory, if the disk has space. No other process may use the files.
func (f files) moveAllToDisk() error {
	for _, name := range []string{requestFile, progressFile, stoppedFile, orderFile, bootFile} {
		if err := f.moveToDisk(name); err != nil {
			return err
		}
	}
	if f.memory == nil {
		return nil
	}
	return f.memory.Remove(memoryID)
}

var errLocked = errors.New("another `instard shutdown` is running")

// lock takes the lock of the command, or returns errLocked. lockfile.Release releases it.
func (f files) lock() (*os.File, error) {
	file, err := f.openLock()
	if err != nil {
		return nil, err
	}
	if err := unix.Flock(int(file.Fd()), unix.LOCK_EX|unix.LOCK_NB); err != nil {
		_ = file.Close() // nothing was written
		if errors.Is(err, unix.EWOULDBLOCK) {
			return nil, errLocked
		}
		return nil, err
	}
	return file, nil
}

func (f files) openLock() (*os.File, error) {
	if err := os.MkdirAll(f.dir, 0o700); err != nil {
		return nil, err
	}
	return lockfile.OpenToLock(f.path(lockFile), true)
}

// createLock creates the file of the lock while the disk has space.
func (f files) createLock() error {
	file, err := f.openLock()
	if err != nil {
		return err
	}
	return file.Close()
}

// hasCommand reports whether `instard shutdown` is running.
func (f files) hasCommand() bool {
	file, err := f.lock()
	if err == nil {
		_ = lockfile.Release(file) // nothing was written
	}
	return errors.Is(err, errLocked)
}
