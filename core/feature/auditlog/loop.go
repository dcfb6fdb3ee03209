package auditlog

import (
	"context"
	"maps"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/feature/auditlog/receiver"
	"github.com/instarhq/instar/core/state"
	"github.com/instarhq/instar/core/state/loop"
)

// Loops returns the loop over streams.
func (f *Feature) Loops() []loop.Loop {
	return []loop.Loop{{
		Name:        "streams",
		Watches:     []core.Kind{core.KindStream},
		Writes:      []core.Kind{core.KindStreamStatus},
		ActsOutside: true,
		Start: func(term *loop.Term) loop.Reconciler {
			return &controller{Feature: f, jobs: term.Jobs, started: map[string]core.Stream{}}
		},
	}}
}

// controller runs a worker for each stream, as a job with the stream's name.
type controller struct {
	*Feature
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
		Feature: c.Feature, stream: stream, log: c.Logger.Named("stream").With("stream", stream.Name), most: maxRecords,
		credentials: receiver.CredentialsOf(c.Dir, stream.Name, c.Node),
	}
	w.run(ctx)
}
