// Package auditlog is the leader's loop over streams of the audit log: it sends new records to their receivers. Each
// stream has its own worker, so a slow or unreachable receiver does not delay the others.
package auditlog

import (
	"context"
	"time"

	"github.com/hashicorp/go-hclog"
	"golang.org/x/mod/sumdb/note"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/audit"
	"github.com/instarhq/instar/core/feature/auditlog/receiver"
	"github.com/instarhq/instar/core/state"
)

// Config configures the loop.
type Config struct {
	State    *state.State
	Log      audit.Source
	Past     Past          // needed for notices
	Signers  []note.Signer // of checkpoints
	Node     string
	Dir      string    // the credentials of this node, one directory for each stream
	Progress *Progress // for metrics; nil: none
	// Open returns the receiver of a stream; nil: receiver.Open.
	Open   func(core.Stream, receiver.Credentials) (receiver.Receiver, error)
	Now    func() time.Time
	Logger hclog.Logger
}

// Controller runs a worker for each stream.
type Controller struct {
	Config
	workers map[string]*worker
}

// New returns a Controller.
func New(c Config) *Controller {
	if c.Logger == nil {
		c.Logger = hclog.NewNullLogger()
	}
	if c.Now == nil {
		c.Now = time.Now
	}
	if c.Open == nil {
		c.Open = receiver.Open
	}
	if c.Progress == nil {
		c.Progress = &Progress{}
	}
	c.Logger = c.Logger.Named("stream")
	return &Controller{Config: c, workers: map[string]*worker{}}
}

// Run runs until ctx ends, and returns its error.
func (c *Controller) Run(ctx context.Context) error {
	if err := c.State.Ready(ctx); err != nil {
		return err
	}
	watch := c.State.Watch()
	defer watch.Stop()
	defer c.match(ctx, nil)
	for {
		c.match(ctx, c.declared())
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-watch.Changed():
			watch.Take()
		}
	}
}

// declared returns the streams that must run. After a restore there are none until the recovery is approved, so that a
// test of a backup does not write into the archives of the original cluster.
func (c *Controller) declared() map[string]core.Stream {
	all := map[string]core.Stream{}
	view := c.State.View()
	if recovery, there := state.Recoveries.Get(view, core.RecoveryObject); there && recovery.Approved.IsZero() {
		return all
	}
	for name, stream := range state.Streams.All(view) {
		all[name] = stream
	}
	return all
}

// match stops the workers of deleted or changed streams, and starts missing ones.
func (c *Controller) match(ctx context.Context, declared map[string]core.Stream) {
	for name, w := range c.workers {
		if now, there := declared[name]; !there || now != w.stream {
			w.cancel()
			<-w.done
			delete(c.workers, name)
			c.Progress.forget(name)
		}
	}
	for name, stream := range declared {
		if c.workers[name] == nil {
			c.workers[name] = c.start(ctx, stream)
		}
	}
}

func (c *Controller) start(ctx context.Context, stream core.Stream) *worker {
	ctx, cancel := context.WithCancel(ctx)
	w := &worker{
		Config: c.Config, stream: stream, cancel: cancel, done: make(chan struct{}), log: c.Logger.With("stream", stream.Name), most: maxRecords,
		credentials: receiver.CredentialsOf(c.Dir, stream.Name, c.Node),
	}
	go func() {
		defer close(w.done)
		w.run(ctx)
	}()
	return w
}
