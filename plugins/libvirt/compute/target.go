package compute

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/instarhq/instar/plugins/libvirt/image"
	"github.com/instarhq/instar/sdk"
	"github.com/instarhq/instar/sdk/kit/durable"
	"github.com/instarhq/instar/sdk/kit/inmemory"
	"github.com/instarhq/instar/sdk/kit/keyed"
	"github.com/instarhq/instar/sdk/kit/shell"
	"github.com/instarhq/instar/sdk/kit/statedir"
)

// stateFormat is the format of the state directory.
const stateFormat = 1

// target is one configuration of the driver. Configure replaces it, and does not change it.
type target struct {
	*session
	config     targetConfig
	name, node string
	clusters   []string // all that the target was configured for
	// home has the images and the directories of instances. QEMU cannot enter the state directory.
	home   string
	images image.Store
	host   atomic.Pointer[host] // nil until it is probed
	// allProven is set once no guest of an older driver may lack its volumes.
	allProven atomic.Bool
}

// session has what lasts from the first Configure until Close.
type session struct {
	*shell.Session[*target]
	pool    pool
	seeds   *inmemory.Folder
	probing keyed.Mutex  // held while the host is probed
	pruning sync.RWMutex // Create holds it for reading
	changes atomic.Int64 // counts the calls of Create and Destroy that have ended
	// outOfSpace has the ids of the machines that a full storage has ended. Their records may be on the same disk.
	outOfSpace sync.Map
}

// openTarget returns the first target of a session.
func openTarget(s *shell.Session[*target], req sdk.ConfigureRequest, config targetConfig) (*target, error) {
	seeds, err := inmemory.OpenShared(s.StateDir)
	if err != nil {
		return nil, err
	}
	t, err := newTarget(&session{Session: s, seeds: seeds}, req, config)
	if err != nil {
		return nil, err
	}
	return t, t.images.Sweep()
}

// Release implements shell.Releaser.
func (s *session) Release(context.Context) error {
	s.pool.close()
	return nil
}

func newTarget(s *session, req sdk.ConfigureRequest, config targetConfig) (*target, error) {
	clusters, err := statedir.Clusters(s.StateDir)
	if err != nil {
		return nil, err
	}
	t := &target{session: s, config: config, name: req.Target, node: req.Node, clusters: clusters}
	t.home = filepath.Join(config.Storage, shortHash(s.StateDir))
	t.images = image.Store{
		Dir: filepath.Join(t.home, "images"), MaxSize: int64(config.MaxImageSize),
		Credentials: config.RegistryConfig, InsecureRegistries: config.InsecureRegistries,
	}
	for _, dir := range []string{t.images.Dir, t.instanceDir("")} {
		if err := makePassable(dir); err != nil {
			return nil, sdk.InvalidConfig("storage", "%w", err)
		}
	}
	return t, os.Chmod(t.home, 0o710) // probeHost gives it to QEMU's group
}

func (t *target) instanceDir(id string) string { return filepath.Join(t.home, "instances", id) }

// makePassable creates a directory and its missing parents, so that QEMU can pass through them, whatever the umask is.
func makePassable(dir string) error {
	if _, err := os.Stat(dir); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	if err := makePassable(filepath.Dir(dir)); err != nil {
		return err
	}
	if err := os.MkdirAll(dir, 0o711); err != nil {
		return err
	}
	return os.Chmod(dir, 0o711)
}

func shortHash(text string) string {
	sum := sha256.Sum256([]byte(text))
	return hex.EncodeToString(sum[:4])
}

// Prune removes unused images, and the files of domains that were removed by hand.
func (t *target) Prune(ctx context.Context, keep []string) (int64, error) {
	// It waits for the domains that are being defined. If it gave way to them, a busy node would never prune.
	t.pruning.Lock()
	defer t.pruning.Unlock()

	all, err := t.listAll(ctx) // also those of a cluster that had this state directory before
	if err != nil {
		return 0, err
	}
	keep = slices.Clone(keep)
	exists := map[string]bool{}
	for _, m := range all {
		if m.record.StateDir == t.StateDir {
			keep, exists[m.record.ID] = append(keep, m.record.Image), true
		}
	}
	entries, err := os.ReadDir(t.instanceDir(""))
	for _, entry := range entries {
		if !exists[entry.Name()] {
			err = errors.Join(err, durable.RemoveTree(t.instanceDir(entry.Name())))
		}
	}
	err = errors.Join(err, t.seeds.Sweep(func(id string) bool { return exists[id] }), statedir.PruneDestroyed(t.StateDir))
	if err != nil {
		return 0, err
	}
	return t.images.Prune(keep)
}
