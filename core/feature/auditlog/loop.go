// Package auditlog is the leader's loop over streams of the audit log: it sends new records to their receivers. Each
// stream has its own worker, so a slow or unreachable receiver does not delay the others.
package auditlog

import (
	"context"
	"maps"
	"time"

	"github.com/hashicorp/go-hclog"
	"golang.org/x/mod/sumdb/note"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/audit"
	"github.com/instarhq/instar/core/feature/auditlog/receiver"
	"github.com/instarhq/instar/core/state"
	"github.com/instarhq/instar/core/state/loop"
)

// Config configures the loop. All fields are required.
type Config struct {
	State    *state.State
	Log      audit.Source
	Past     Past          // needed for notices
	Signers  []note.Signer // of checkpoints
	Node     string
	Dir      string    // the credentials of this node, one directory for each stream
	Progress *Progress // for metrics
	// Open returns the receiver of a stream, usually with receiver.Open.
	Open   func(core.Stream, receiver.Credentials) (receiver.Receiver, error)
	Now    func() time.Time
	Logger hclog.Logger
}

// Loops returns the loop over streams. It waits for the approval of a recovery, so that a test of a backup does not
// write into the archives of the original cluster.
func Loops(config Config) []loop.Loop {
	return []loop.Loop{{
		Name:    "streams",
		Watches: []core.Kind{core.KindStream},
		Writes:  []core.Kind{core.KindStreamStatus},
		Start: func(term *loop.Term) loop.Reconciler {
			return &controller{Config: config, jobs: term.Jobs, started: map[string]core.Stream{}}
		},
	}}
}

// controller runs a worker for each stream, as a job with the stream's name.
type controller struct {
	Config
	jobs    *loop.Jobs
	started map[string]core.Stream
}

// Round stops the workers of deleted or changed streams, and starts missing ones.
func (c *controller) Round(context.Context, loop.Due) (time.Duration, error) {
	declared := maps.Collect(state.Streams.All(c.State.View()))
	for name, stream := range c.started {
		if declared[name] != stream {
			c.jobs.Stop(name)
		}
	}
	for name, stream := range declared {
		c.jobs.Start(name, func(ctx context.Context) { c.send(ctx, stream) })
	}
	c.started = declared
	return 0, nil
}

// send runs the worker of a stream until ctx ends.
func (c *controller) send(ctx context.Context, stream core.Stream) {
	defer c.Progress.forget(stream.Name)
	w := &worker{
		Config: c.Config, stream: stream, log: c.Logger.Named("stream").With("stream", stream.Name), most: maxRecords,
		credentials: receiver.CredentialsOf(c.Dir, stream.Name, c.Node),
	}
	w.run(ctx)
}
