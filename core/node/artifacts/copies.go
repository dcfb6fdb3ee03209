package artifacts

import (
	"context"
	"io"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/platform/scanner"
	"github.com/instarhq/instar/core/state"
	"github.com/instarhq/instar/sdk"
	"github.com/instarhq/instar/sdk/kit/retry"
)

const (
	// copyDelay is the pause before each round of copies. So the agent fetches first, and reports the progress.
	copyDelay = 2 * time.Second
	// copyLimit is the timeout for one copy.
	copyLimit = time.Hour
	// verifyEvery is the interval at which a copy is read again.
	verifyEvery = 24 * time.Hour
	// reportAfter is the number of failures in a row that make a problem.
	reportAfter = 3
)

// Copies has the results of KeepCopies. The zero value is ready, and it is safe for concurrent use.
type Copies struct {
	mu sync.Mutex
	of map[artifactKey]copyState
}

// copyState is the result of the attempts to copy an artifact.
type copyState struct {
	err      error // of the last attempt
	failures int
	pause    retry.Backoff
	next     time.Time
}

// Verified returns the artifacts that this node has exported completely.
func (c *Copies) Verified() (digests []core.Digest) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for key, s := range c.of {
		if s.err == nil {
			digests = append(digests, key.digest)
		}
	}
	return digests
}

// Failures says, for each artifact that this node must keep and cannot get, why that is so.
func (c *Copies) Failures() map[core.Digest]string {
	c.mu.Lock()
	defer c.mu.Unlock()
	reasons := map[core.Digest]string{}
	for key, s := range c.of {
		if s.failures >= reportAfter {
			reasons[key.digest] = s.err.Error()
		}
	}
	return reasons
}

// due forgets the artifacts that are not wanted. It returns those that need an attempt, new ones first, and the time
// until the next of the others does.
func (c *Copies) due(wanted map[artifactKey]bool) (keys []artifactKey, wait time.Duration) {
	c.mu.Lock()
	defer c.mu.Unlock()
	maps.DeleteFunc(c.of, func(key artifactKey, _ copyState) bool { return !wanted[key] })
	wait = verifyEvery
	for key := range wanted {
		if left := time.Until(c.of[key].next); left > 0 {
			wait = min(wait, left)
		} else {
			keys = append(keys, key)
		}
	}
	slices.SortFunc(keys, func(a, b artifactKey) int { return c.of[a].next.Compare(c.of[b].next) })
	return keys, wait
}

// note records an attempt, and returns the number of failures in a row.
func (c *Copies) note(key artifactKey, err error) int {
	c.mu.Lock()
	defer c.mu.Unlock()
	s := c.of[key]
	if err == nil || core.CodeOf(err) == core.CodeUnsupported {
		s = copyState{err: err, next: time.Now().Add(verifyEvery)}
	} else {
		s.pause.First, s.pause.Most = copyDelay, 30*time.Minute // registries limit requests
		s.next = time.Now().Add(s.pause.Next())
		s.err, s.failures = err, s.failures+1
	}
	if c.of == nil {
		c.of = map[artifactKey]copyState{}
	}
	c.of[key] = s
	return s.failures
}

// KeepCopies gets the artifacts of which this node is one of the state.ArtifactKeepers, until ctx ends. It never
// removes one: the agent prunes.
func (x *Exchange) KeepCopies(ctx context.Context, copies *Copies) error {
	return x.State.RunUnfrozen(ctx, func(ctx context.Context, view func() *state.View) error {
		watch := x.State.Watch(core.KindService, core.KindRollout, core.KindNode, core.KindNodeStatus, core.KindMember,
			core.KindDriver, core.KindPatch)
		defer watch.Stop()
		for retry.Pause(ctx, copyDelay) == nil {
			watch.Take()
			_, _ = x.updateRetention(time.Now()) // the next Prune reports the error
			keys, wait := copies.due(x.wantedCopies(view()))
			if len(keys) > 0 {
				x.copySome(ctx, copies, keys)
				continue
			}
			select {
			case <-ctx.Done():
			case <-watch.Changed():
			case <-time.After(wait):
			}
		}
		return ctx.Err()
	})
}

func (x *Exchange) wantedCopies(view *state.View) map[artifactKey]bool {
	wanted := map[artifactKey]bool{}
	for driver, artifacts := range state.RollbackArtifacts(view) {
		if state.HasCapability(view, core.DriverCompute, driver, string(sdk.CapArtifacts)) &&
			slices.Contains(state.ArtifactKeepers(view, driver), x.Node) {
			for digest := range artifacts {
				wanted[artifactKey{driver, digest}] = true
			}
		}
	}
	return wanted
}

// copySome exports artifacts, which fetches and verifies them. It returns early, so that slow failures do not delay the
// artifact of a new deploy.
func (x *Exchange) copySome(ctx context.Context, copies *Copies, keys []artifactKey) {
	began := time.Now()
	for _, key := range keys {
		err := x.copyOne(ctx, key)
		if ctx.Err() != nil {
			return
		}
		if copies.note(key, err) == reportAfter {
			x.log.Warn("cannot keep a copy of an artifact", "driver", key.driver, "artifact", key.digest, "error", err)
		}
		if time.Since(began) > artifactStall {
			return
		}
	}
}

func (x *Exchange) copyOne(ctx context.Context, key artifactKey) error {
	ctx, cancel := context.WithTimeout(ctx, copyLimit)
	defer cancel()
	ctx, done := scanner.WithRoom(ctx, x.DataDir)
	defer done()
	err := x.exportFromAnyNode(ctx, key.driver, key.digest, io.Discard)
	if err != nil && ctx.Err() != nil {
		return context.Cause(ctx)
	}
	return err
}
