package artifacts

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/audit"
	"github.com/instarhq/instar/core/platform/snapshotfile"
	"github.com/instarhq/instar/core/state"
	"github.com/instarhq/instar/sdk"
	"github.com/instarhq/instar/sdk/kit/durable"
)

const (
	// keptDir has the artifacts of a snapshot as DRIVER/HEX, from the restore until this node's drivers have imported
	// them.
	keptDir = "artifacts"
	// importEvery is the pause after a failed import.
	importEvery = 10 * time.Second
)

// Keep stores the artifacts of a snapshot in a data directory, and resets the file to its beginning. It is called
// before the restore of the state, so that a crash in between does not lose artifacts.
func Keep(dataDir string, file io.ReadSeeker) error {
	r, err := snapshotfile.Open(file, audit.Trust{})
	if err != nil {
		return err
	}
	defer r.Close()
	for len(r.Manifest.Artifacts) > 0 {
		a, content, err := r.Artifact()
		if errors.Is(err, io.EOF) {
			break
		}
		if err == nil {
			err = keep(filepath.Join(dataDir, keptDir), artifactKey{a.Driver, a.Digest}, content)
		}
		if err != nil {
			return fmt.Errorf("artifact %s of the snapshot: %w", a.Digest, err)
		}
	}
	if _, err := file.Seek(0, io.SeekStart); err != nil {
		return fmt.Errorf("restore: %w", err)
	}
	return nil
}

func keep(root string, k artifactKey, content io.Reader) error {
	if err := k.check(); err != nil {
		return err
	}
	dir := filepath.Join(root, k.driver)
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return err
	}
	if _, err := durable.WriteFrom(filepath.Join(dir, strings.TrimPrefix(string(k.digest), "sha256:")), content,
		0o600); err != nil {
		return err
	}
	return syncDirs(root, filepath.Dir(root))
}

func syncDirs(paths ...string) error {
	for _, path := range paths {
		if err := durable.SyncDir(path); err != nil {
			return err
		}
	}
	return nil
}

// Load finds the stored files.
func (x *Exchange) Load() error {
	found := map[artifactKey]string{}
	root := filepath.Join(x.DataDir, keptDir)
	err := filepath.WalkDir(root, func(path string, entry fs.DirEntry, err error) error {
		if err != nil || !entry.Type().IsRegular() || entry.Name() == retentionFile {
			return err
		}
		key := artifactKey{filepath.Base(filepath.Dir(path)), core.Digest("sha256:" + entry.Name())}
		if key.check() != nil {
			return os.Remove(path) // an incomplete file from a crash; the restore is repeated
		}
		found[key] = path
		return nil
	})
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("artifacts of a restored snapshot: %w", err)
	}
	x.mu.Lock()
	x.kept = found
	x.mu.Unlock()
	select {
	case x.wake <- struct{}{}:
	default:
	}
	return nil
}

// Run imports the stored artifacts into the drivers of this node. Artifacts of missing drivers stay available for other
// nodes, as long as a service needs them.
func (x *Exchange) Run(ctx context.Context) error {
	if err := x.State.Ready(ctx); err != nil {
		return err
	}

	tick := time.NewTicker(importEvery)
	defer tick.Stop()
	refused := map[artifactKey]bool{} // refused by the driver; the next daemon retries them
	for {
		for _, key := range x.waiting() {
			if refused[key] || key.driver == documents {
				continue
			}
			if err := x.handOver(ctx, key); err != nil && ctx.Err() == nil {
				refused[key] = sdk.CodeOf(err) == sdk.CodeInvalidConfig || sdk.CodeOf(err) == sdk.CodeUnsupported
				x.log.Warn("an artifact of the restored snapshot is not imported", "driver", key.driver, "artifact", key.digest,
					"trying_again", !refused[key], "error", err)
			}
		}
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-x.wake:
		case <-tick.C:
		}
	}
}

func (x *Exchange) waiting() []artifactKey {
	x.mu.Lock()
	defer x.mu.Unlock()
	keys := make([]artifactKey, 0, len(x.kept))
	for key := range x.kept {
		keys = append(keys, key)
	}
	slices.SortFunc(keys, func(x, y artifactKey) int {
		return cmp.Or(strings.Compare(x.driver, y.driver), strings.Compare(string(x.digest), string(y.digest)))
	})
	return keys
}

// handOver imports a stored artifact into every target of its driver, and then deletes the file.
func (x *Exchange) handOver(ctx context.Context, key artifactKey) error {
	if key.driver == core.VolumesDriver {
		if _, isKnown := volumeSnapshot(x.State.View(), key); !isKnown && !x.canDelete(ctx) {
			return nil
		}
		return x.unpackVolumes(ctx, key)
	}
	targets := x.targets(key.driver)
	if len(targets) == 0 && !x.isObsolete(ctx, key) {
		return nil
	}
	for _, target := range targets {
		keeper, err := x.keeper(key.driver, target)
		if err == nil {
			err = x.importKept(ctx, keeper, key)
		}
		if err != nil {
			return err
		}
		x.log.Info("imported from the restored snapshot", "driver", key.driver, "target", target, "artifact", key.digest)
	}
	x.mu.Lock()
	path := x.kept[key]
	delete(x.kept, key)
	x.mu.Unlock()
	return os.Remove(path)
}

// isObsolete reports whether an artifact is certainly not needed.
func (x *Exchange) isObsolete(ctx context.Context, key artifactKey) bool {
	if x.needed(key) || !x.canDelete(ctx) {
		return false
	}
	retained, err := x.retainedDigests(key.driver, time.Now())
	return err == nil && !slices.Contains(retained, string(key.digest))
}

func (x *Exchange) needed(key artifactKey) bool {
	_, needed := state.RollbackArtifacts(x.State.View())[key.driver][key.digest]
	return needed
}

// importKept imports a stored file; CodeNotFound if there is none.
func (x *Exchange) importKept(ctx context.Context, keeper sdk.ArtifactKeeper, key artifactKey) error {
	file, err := x.openKept(key)
	if err != nil {
		return err
	}
	defer func() { _ = file.Close() }() // only read
	return keeper.ImportArtifact(ctx, string(key.digest), file)
}

func (x *Exchange) openKept(key artifactKey) (*os.File, error) {
	x.mu.Lock()
	path, ok := x.kept[key]
	x.mu.Unlock()
	if ok {
		file, err := os.Open(path)
		if !errors.Is(err, fs.ErrNotExist) {
			return file, err
		}
	}
	return nil, sdk.NotFound("artifact %s is in no restored snapshot that this node keeps", key.digest)
}
