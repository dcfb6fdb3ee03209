// Package shutdown moves and stops the instances of a node whose machine shuts down. Command is `instard shutdown`, and
// Node is its counterpart in the daemon. DESIGN.md has the steps.
package shutdown

import (
	"errors"
	"os"
	"path/filepath"
	"time"

	"golang.org/x/sys/unix"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/state"
	"github.com/instarhq/instar/sdk/kit/durable"
)

// files is the directory through which the command and the daemon communicate.
type files string

func filesOf(dataDir string) files { return files(filepath.Join(dataDir, "shutdown")) }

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

func (f files) path(name string) string { return filepath.Join(string(f), name) }

// read returns the content of a file; false if it is missing or damaged. A shutdown goes on without it.
func read[T any](f files, name string) (value T, ok bool) {
	err := durable.ReadJSON(f.path(name), &value)
	return value, err == nil
}

func write[T any](f files, name string, value T) error {
	if err := os.MkdirAll(string(f), 0o700); err != nil {
		return err
	}
	return durable.WriteJSON(f.path(name), value)
}

var errLocked = errors.New("another `instard shutdown` is running")

// lock takes the lock of the command, or returns errLocked. Closing the file releases it.
func (f files) lock() (*os.File, error) {
	if err := os.MkdirAll(string(f), 0o700); err != nil {
		return nil, err
	}
	file, err := os.OpenFile(f.path(lockFile), os.O_RDWR|os.O_CREATE, 0o600)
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

// hasCommand reports whether `instard shutdown` is running.
func (f files) hasCommand() bool {
	file, err := f.lock()
	if err == nil {
		_ = file.Close() // nothing was written
	}
	return errors.Is(err, errLocked)
}
