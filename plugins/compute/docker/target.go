package docker

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/hashicorp/go-hclog"

	"github.com/instarhq/instar/sdk"
	"github.com/instarhq/instar/sdk/kit/blobs"
	"github.com/instarhq/instar/sdk/kit/durable"
	"github.com/instarhq/instar/sdk/kit/inmemory"
	"github.com/instarhq/instar/sdk/kit/keyed"
	"github.com/instarhq/instar/sdk/kit/shell"
	"github.com/instarhq/instar/sdk/kit/statedir"
	"github.com/instarhq/instar/sdk/serve"
)

// layoutFormat is the format number of the state directory.
const layoutFormat = 1

// target is one configured target: a state directory and an engine.
type target struct {
	isBridgeDivided atomic.Bool // the containers of the default network cannot reach each other

	*shell.Session[*target]
	name   string
	node   string
	dir    string // StateDir without symbolic links
	logger hclog.Logger

	engine      engine
	secrets     *inmemory.Folder // nil if the machine has no file system in memory
	connection  *connection
	refresher   atomic.Pointer[refresher] // of the latest connection
	sessions    sessions
	networks    projectNetworks
	checks      healthCommands
	comparisons comparisons
	copies      *blobs.Store
	configs     sync.Map     // of images in registries: declaredConfig, by pinned name
	bound       sync.Map     // the running containers with mounts: bound, by id
	copying     keyed.Mutex  // held while the copy of an image is made
	pulls       keyed.Mutex  // one pull of an image at a time
	holding     keyed.Mutex  // held while the hold or the pinRecord of an image is set or removed
	images      sync.RWMutex // read-locked while an image is used, locked while unused images are removed
	learning    sync.Mutex   // held while the engine's description is read
	records     sync.Mutex   // held while a record is changed
	publishing  keyed.Mutex  // held while ports of port_range are chosen
	filling     keyed.Mutex  // while volumes get the files of an image

	mu     sync.RWMutex
	config targetConfig
	served []string   // all clusters that the target was configured for
	info   engineInfo // the engine

	knownMu sync.Mutex
	known   known

	// unlimitedLogs has the values of log_driver with which the engine does not limit the logs of a container.
	unlimitedLogs sync.Map
}

// openTarget starts to follow the engine's events.
func openTarget(s *shell.Session[*target], req sdk.ConfigureRequest, cfg targetConfig, e endpoint) (*target, error) {
	dir, err := filepath.EvalSymlinks(req.StateDir)
	if err != nil {
		return nil, fmt.Errorf("state directory: %w", err)
	}
	dir, err = filepath.Abs(dir)
	if err != nil {
		return nil, err
	}
	t := &target{
		Session: s, name: req.Target, dir: dir, logger: serve.Logger("docker"),
		connection: newConnection(), known: known{},
	}
	t.secrets, err = inmemory.Open(dir)
	if err != nil {
		t.logger.Warn("secret files of instances are stored in the state directory", "error", err)
		t.secrets = nil
	}
	if err = t.makeFolders(); err == nil {
		err = t.reconfigure(req, cfg, e)
	}
	if err != nil {
		return nil, durable.Explain(err, dir)
	}
	t.Calls.Go(t.followEvents)
	t.Calls.Go(t.checkBound)
	return t, nil
}

// makeFolders creates the directories in the state directory.
func (t *target) makeFolders() (err error) {
	for _, folder := range []string{instancesDir, imagesDir, holdsDir, publishedDir, pinsDir} {
		if err := os.MkdirAll(filepath.Join(t.dir, folder), 0o700); err != nil {
			return err
		}
	}
	t.copies, err = blobs.Open(filepath.Join(t.dir, copiesDir))
	return err
}

// reconfigure applies a configuration to later calls.
func (t *target) reconfigure(req sdk.ConfigureRequest, cfg targetConfig, e endpoint) error {
	t.mu.Lock()
	defer t.mu.Unlock()
	served, err := statedir.Clusters(t.dir)
	if err != nil {
		return err
	}
	t.node, t.config, t.served = req.Node, cfg, served
	t.engine.setEndpoint(e)
	t.connection.retryNow()
	return nil
}

func (t *target) settings() targetConfig {
	t.mu.RLock()
	defer t.mu.RUnlock()
	return t.config
}

// clusters returns all clusters that the target was configured for.
func (t *target) clusters() []string {
	t.mu.RLock()
	defer t.mu.RUnlock()
	return slices.Clone(t.served)
}

// Release implements shell.Releaser.
func (t *target) Release(context.Context) error {
	t.engine.reconnect()
	return nil
}
