// Package shell is the outer part of a compute driver. It binds the process to one target, owns the state directory,
// refuses calls before Configure, and ends them at Close.
//
// A driver embeds [Compute], and adds Describe and Configure. The work is done by the methods of its [Target], which
// run only while the driver is configured.
package shell

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"time"

	"github.com/instarhq/instar/sdk"
	"github.com/instarhq/instar/sdk/kit/calls"
	"github.com/instarhq/instar/sdk/kit/keyed"
	"github.com/instarhq/instar/sdk/kit/statedir"
	"github.com/instarhq/instar/sdk/kit/watch"
)

// Target is a configured target. Its methods are those of sdk.Compute, and their contexts also end at Close. It may
// implement the optional interfaces of a compute driver, such as sdk.WorkloadChecker.
type Target interface {
	Probe(ctx context.Context, report func(sdk.Health) error) error
	Resolve(ctx context.Context, artifact sdk.Artifact) (sdk.Artifact, error)
	Fetch(ctx context.Context, artifact sdk.Artifact, progress func(sdk.FetchProgress)) error
	Create(ctx context.Context, spec sdk.InstanceSpec) (sdk.Instance, error)
	Destroy(ctx context.Context, id string, grace time.Duration) error
	Inspect(ctx context.Context, id string) (sdk.Instance, error)
	List(ctx context.Context, cluster string) ([]sdk.Instance, error)
	Watch(ctx context.Context, event func(sdk.Instance) error) error
	Logs(ctx context.Context, id string, opts sdk.LogOptions, line func(sdk.LogLine) error) error
	Usage(ctx context.Context, interval time.Duration, report func([]sdk.Usage) error) error
	Prune(ctx context.Context, keep []string) (freed int64, err error)
}

// Releaser is an optional part of a Target that holds connections or files.
type Releaser interface {
	// Release is called by Close, after the calls have ended and before the state directory is unlocked. It must not
	// change instances.
	Release(ctx context.Context) error
}

// Session has what lasts from the first Configure until Close. A target usually embeds it.
type Session[T any] struct {
	StateDir string          // locked for this process
	Calls    *calls.Group    // the running calls; also for goroutines that must end at Close
	IDs      keyed.Mutex     // for Create and Destroy of one id, one at a time
	Probes   watch.Health    // for Probe; every Configure makes it check the health again
	Watchers watch.Instances // for Watch

	name    string
	unlock  func() error
	current atomic.Pointer[T]
}

// Current returns the target of the latest Configure, also after Close. During the first Configure it returns the zero
// T. If Configure replaces targets, then endless calls such as Watch use Current to follow the configuration.
func (s *Session[T]) Current() (target T) {
	if current := s.current.Load(); current != nil {
		target = *current
	}
	return target
}

// Compute implements serve.Closer, and sdk.Compute except for Describe and Configure. It also has the methods of the
// optional interfaces, which return sdk.Unsupported if T does not have them. The zero Compute is ready for use.
type Compute[T Target] struct {
	mu      sync.RWMutex // locked by Bind and Close
	session *Session[T]  // nil before the first Bind and after Close
}

// Bind is the end of Configure, after the configuration has been decoded and checked. At the first call it locks the
// state directory and checks its format (see statedir.CheckFormat). At every call it refuses another state directory
// and an older generation of the cluster.
//
// Then it calls configure, which returns the target for later calls: a new one, or Session.Current after changing it.
// If configure fails, the previous target stays. If there is none, the state directory is unlocked.
func (c *Compute[T]) Bind(
	ctx context.Context, req sdk.ConfigureRequest, format int, configure func(*Session[T]) (T, error),
) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.session != nil {
		return c.session.apply(req, configure)
	}
	unlock, err := statedir.Lock(ctx, req.StateDir)
	if err != nil {
		return err
	}
	s := &Session[T]{StateDir: req.StateDir, Calls: calls.New(), name: req.Target, unlock: unlock}
	err = statedir.CheckFormat(s.StateDir, format)
	if err == nil {
		err = s.apply(req, configure)
	}
	if err != nil {
		return errors.Join(err, s.Calls.Close(ctx), unlock())
	}
	c.session = s
	return nil
}

func (s *Session[T]) apply(req sdk.ConfigureRequest, configure func(*Session[T]) (T, error)) error {
	if req.StateDir != s.StateDir {
		return sdk.Conflict("this process serves target %q with state in %s; another target needs another process",
			s.name, s.StateDir)
	}
	if err := statedir.RaiseGeneration(s.StateDir, req.Cluster, req.Generation); err != nil {
		return err
	}
	target, err := configure(s)
	if err != nil {
		return err
	}
	s.current.Store(&target)
	s.Probes.Changed()
	return nil
}

// Close cancels all calls, waits for them, and releases the target for another process. Instances continue.
func (c *Compute[T]) Close(ctx context.Context) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	s := c.session
	if s == nil {
		return nil
	}
	c.session = nil
	err := s.Calls.Close(ctx)
	if target, ok := Target(s.Current()).(Releaser); ok {
		err = errors.Join(err, target.Release(ctx))
	}
	return errors.Join(err, s.unlock())
}

// Session returns the session, or sdk.Unavailable if the driver is not configured. A driver needs it only for a method
// that Close must not wait for.
func (c *Compute[T]) Session() (*Session[T], error) {
	c.mu.RLock()
	defer c.mu.RUnlock()
	if c.session == nil {
		return nil, sdk.Unavailable(time.Second, "the driver is not configured yet")
	}
	return c.session, nil
}
