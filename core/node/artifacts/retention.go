package artifacts

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/state"
	"github.com/instarhq/instar/sdk/kit/durable"
)

const (
	// retentionFile is in keptDir.
	retentionFile = "retention.json"
	// keepAside is how long artifacts stay after a restore of a state that does not need them.
	keepAside = 30 * 24 * time.Hour
	// keepPinned is how long a pinned artifact stays until a revision has it.
	keepPinned = time.Hour
	// currentTimeout is how long the leader may take to confirm that this node's state is current.
	currentTimeout = 5 * time.Second
)

// retention knows the artifacts that must stay although the state does not name them (I15). A restored state lacks
// those of later deploys, and an upload has no other source. Each is identified as DRIVER/DIGEST.
type retention struct {
	mu     sync.Mutex
	saved  *retained            // the content of the file; nil until it was read
	pinned map[string]time.Time // until when
}

// retained is the content of retentionFile.
type retained struct {
	Generation uint64               `json:"generation"`      // of the cluster
	Needed     []string             `json:"needed"`          // by the state of that generation; sorted
	Aside      map[string]time.Time `json:"aside,omitempty"` // until when
}

func retentionID(driver string, digest core.Digest) string { return driver + "/" + string(digest) }

// next returns what is retained with a state.
func (r *retained) next(view *state.View, now time.Time) *retained {
	next := &retained{Generation: state.Generation(view), Aside: map[string]time.Time{}}
	for driver, artifacts := range state.RollbackArtifacts(view) {
		for digest := range artifacts {
			next.Needed = append(next.Needed, retentionID(driver, digest))
		}
	}
	for digest := range referred(view) {
		next.Needed = append(next.Needed, retentionID(documents, digest))
	}
	slices.Sort(next.Needed)

	maps.Copy(next.Aside, r.Aside)
	if next.Generation != r.Generation {
		for _, id := range r.Needed {
			next.Aside[id] = now.Add(keepAside)
		}
	}
	next.release(next.Aside, now)
	return next
}

// release deletes the entries that have expired, and those about which the state decides from now on.
func (r *retained) release(until map[string]time.Time, now time.Time) {
	maps.DeleteFunc(until, func(id string, end time.Time) bool {
		_, isNeeded := slices.BinarySearch(r.Needed, id)
		return isNeeded || now.After(end)
	})
}

func (r *retained) equals(other *retained) bool {
	return r.Generation == other.Generation && slices.Equal(r.Needed, other.Needed) &&
		maps.EqualFunc(r.Aside, other.Aside, time.Time.Equal)
}

// notePinned keeps an artifact that a driver of this node has just stored for a plan or an apply.
func (x *Exchange) notePinned(driver string, digest core.Digest) {
	r := &x.retention
	r.mu.Lock()
	defer r.mu.Unlock()
	if digest != "" {
		r.pinned[retentionID(driver, digest)] = time.Now().Add(keepPinned)
	}
}

// updateRetention records what the state needs now, and returns the ids of all that must stay.
func (x *Exchange) updateRetention(now time.Time) ([]string, error) {
	r, path := &x.retention, filepath.Join(x.DataDir, keptDir, retentionFile)
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.saved == nil {
		saved := &retained{Generation: 1}
		if err := durable.ReadJSON(path, saved); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return nil, fmt.Errorf("no artifact is deleted until %s is readable or removed: %w", path, err)
		}
		r.saved = saved
	}

	next := r.saved.next(x.State.View(), now)
	if !next.equals(r.saved) {
		// A failure is no error, because pruning must work on a full disk.
		if err := next.write(path); err != nil {
			x.log.Warn("cannot record which artifacts are needed", "error", err)
		}
	}
	r.saved = next

	next.release(r.pinned, now)
	return slices.Concat(next.Needed, slices.Collect(maps.Keys(next.Aside)), slices.Collect(maps.Keys(r.pinned))), nil
}

func (r *retained) write(path string) error {
	if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
		return err
	}
	return durable.WriteJSON(path, r)
}

// retainedDigests returns the artifacts of a driver that must stay.
func (x *Exchange) retainedDigests(driver string, now time.Time) (digests []string, err error) {
	ids, err := x.updateRetention(now)
	for _, id := range ids {
		if digest, ok := strings.CutPrefix(id, driver+"/"); ok {
			digests = append(digests, digest)
		}
	}
	return digests, err
}

// Prune implements sdk.Compute.
func (f *fetcher) Prune(ctx context.Context, keep []string) (int64, error) {
	all, err := f.artifacts.retainedDigests(f.driver, time.Now())
	if err != nil {
		return 0, err
	}

	all = append(all, keep...)
	slices.Sort(all)
	return f.Compute.Prune(ctx, slices.Compact(all))
}

// canDelete reports whether the state can tell that a file is not needed: it is current, and no restore of it waits
// for approval (I16).
func (x *Exchange) canDelete(ctx context.Context) bool {
	ctx, cancel := context.WithTimeout(ctx, currentTimeout)
	defer cancel()
	return x.Current(ctx) == nil && !state.IsFrozen(x.State.View())
}
