package driverhost

import (
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/platform/nodesettings"
	"github.com/instarhq/instar/core/platform/scrub"
)

// target is a configured driver with its process. Its directory has
//
//	state/        what the driver keeps; survives every process
//	process.json  how to attach to the process (see record)
//	launch/ID/    keys of one launch
//	log, log.1    standard error of the process
//
// Only supervise writes the files and current.
type target struct {
	host *Host
	key  targetKey
	dir  string
	log  hclog.Logger
	wake chan struct{} // receives a value when there is a new configuration

	upgrade  upgradePlan                    // used only by supervise
	scrubber atomic.Pointer[scrub.Scrubber] // of secrets
	secrets  nodesettings.Values            // of each configuration that a process may have; used only by supervise

	mu      sync.Mutex
	config  json.RawMessage
	version int // number of the configuration
	waiters []waiter
	current *session      // nil: away
	gate    chan struct{} // calls wait until it is closed; nil: they do not wait
	status  core.Target
	// outdated is the reason why an old version runs; empty: it does not.
	outdated string
	// repaired has the last changes from outside that a traffic driver has corrected, in its words.
	repaired string
	// launches and failures count the started processes and the failed ones since the start of this Host.
	launches, failures uint64
	// driver is the description of the last process, and driverUp the time when it became current; zero: there was none.
	driver   core.Driver
	driverUp time.Time
	// attributes are those that the processes of the target have had in their target schemas.
	attributes []core.Attribute
}

// waiter waits for the first attempt with a configuration.
type waiter struct {
	version int
	result  chan error
}

func newTarget(h *Host, key targetKey) (*target, error) {
	t := &target{
		host: h, key: key, dir: filepath.Join(h.cfg.StateDir, "targets", key.dir()),
		log: h.log.With("kind", string(key.kind), "driver", key.driver, "target", key.name), wake: make(chan struct{}, 1),
		status: core.Target{Kind: key.kind, Driver: key.driver, Name: key.name, Reason: core.TargetStarting},
	}
	if err := errors.Join(os.MkdirAll(t.stateDir(), 0o700), os.MkdirAll(t.launchRoot(), 0o700)); err != nil {
		return nil, fmt.Errorf("%s: %w", key, err)
	}
	return t, nil
}

func (t *target) stateDir() string   { return filepath.Join(t.dir, "state") }
func (t *target) logPath() string    { return filepath.Join(t.dir, "log") }
func (t *target) launchRoot() string { return filepath.Join(t.dir, "launch") }

// configured sets the configuration. The channel receives the result of the first attempt with it.
func (t *target) configured(config json.RawMessage) <-chan error {
	result := make(chan error, 1)
	t.mu.Lock()
	t.version++
	t.config = config
	t.waiters = append(t.waiters, waiter{t.version, result})
	t.mu.Unlock()
	wake(t.wake)
	return result
}

// wanted returns the desired configuration.
func (t *target) wanted() (json.RawMessage, int) {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.config, t.version
}

// attempted passes the result to all waiters for this configuration or an older one.
func (t *target) attempted(version int, err error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	waiting := t.waiters[:0]
	for _, w := range t.waiters {
		if w.version > version {
			waiting = append(waiting, w)
			continue
		}
		w.result <- err
	}
	t.waiters = waiting
}

// snapshot returns the current state of the target.
func (t *target) snapshot() core.Target {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.status
}

// setStatus publishes a status, and wakes the readers if it has changed.
func (t *target) setStatus(change func(*core.Target)) {
	t.mu.Lock()
	before := t.status
	change(&t.status)
	if t.status.Healthy {
		t.status.Reason = t.outdated
	}
	t.status.Reason = t.scrub(t.status.Reason)
	after := t.status
	t.mu.Unlock()
	if before == after {
		return
	}
	if before.Healthy != after.Healthy || before.Reason != after.Reason {
		t.log.Info("target", "healthy", after.Healthy, "reason", after.Reason)
	}
	t.host.notify()
}
