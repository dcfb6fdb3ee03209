package secrets

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/cluster"
	"github.com/instarhq/instar/core/platform/identity/keyfile"
)

// ringFile is in the same directory as the CA's key.
const ringFile = "secrets.json"

// Key is a key with the time since when this node has it.
type Key struct {
	core.SecretKey
	Since time.Time `json:"since"`
}

// Ring is the file with the keys of one node.
type Ring struct {
	path string

	mu   sync.Mutex
	keys map[string]Key // by id
}

type ringContent struct {
	Format int   `json:"format"`
	Keys   []Key `json:"keys"`
}

// OpenRing reads the keys in a data directory. It succeeds if there are none.
func OpenRing(dataDir string) (*Ring, error) {
	r := &Ring{path: filepath.Join(cluster.IdentityDir(dataDir), ringFile), keys: map[string]Key{}}
	data, err := keyfile.ReadSecret(r.path)
	if errors.Is(err, fs.ErrNotExist) {
		return r, nil
	}
	if err != nil {
		return nil, fmt.Errorf("keys of secrets: %w", err)
	}
	var content ringContent
	if json.Unmarshal(data, &content) != nil || content.Format != core.Format {
		return nil, core.Errorf(core.CodeCorrupt, "%s does not decode", r.path).
			WithHint("on a voter of several: remove the file, the others have the keys; else restore it from a backup")
	}
	for _, k := range content.Keys {
		r.keys[k.ID] = k
	}
	return r, nil
}

// Get returns a key; false if this node does not have it.
func (r *Ring) Get(id string) (Key, bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	k, ok := r.keys[id]
	return k, ok
}

// All returns the keys, sorted by id.
func (r *Ring) All() []Key {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.sorted(r.keys)
}

func (r *Ring) sorted(keys map[string]Key) []Key {
	list := make([]Key, 0, len(keys))
	for _, id := range slices.Sorted(maps.Keys(keys)) {
		list = append(list, keys[id])
	}
	return list
}

// Add stores keys. They are on disk when it returns.
func (r *Ring) Add(keys ...Key) error {
	return r.change(func(all map[string]Key) {
		for _, k := range keys {
			all[k.ID] = k
		}
	})
}

// Destroy destroys the keys for which gone returns true.
func (r *Ring) Destroy(gone func(Key) bool) error {
	return r.change(func(all map[string]Key) { maps.DeleteFunc(all, func(_ string, k Key) bool { return gone(k) }) })
}

func (r *Ring) change(edit func(map[string]Key)) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	next := maps.Clone(r.keys)
	edit(next)
	if maps.EqualFunc(next, r.keys, func(a, b Key) bool { return a.ID == b.ID }) {
		return nil
	}
	data, err := json.Marshal(ringContent{Format: core.Format, Keys: r.sorted(next)})
	if err != nil {
		return fmt.Errorf("keys of secrets: %w", err)
	}
	old, err := os.OpenFile(r.path, os.O_WRONLY, 0)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("keys of secrets: %w", err)
	}
	if err := keyfile.Write(r.path, data, keyfile.Secret); err != nil {
		if old != nil {
			err = errors.Join(err, old.Close())
		}
		return fmt.Errorf("keys of secrets: %w", err)
	}
	r.keys = next
	if err := blank(old); err != nil {
		return fmt.Errorf("overwrite the keys of secrets as they were: %w", err)
	}
	return nil
}

// blank overwrites a replaced file, so that destroyed keys do not stay on the disk.
func blank(old *os.File) error {
	if old == nil {
		return nil
	}
	info, err := old.Stat()
	if err == nil {
		_, err = old.WriteAt(make([]byte, info.Size()), 0)
	}
	return errors.Join(err, old.Sync(), old.Close())
}
