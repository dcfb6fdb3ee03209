package restic

import (
	"context"
	"errors"
	"io"
	"os"
	"sync"
)

// runFed runs restic with the output of c.feed as its input. If that fails, restic is interrupted while its input is
// still open: at the end of the input it would save the incomplete file, and exit with 0.
func (r *Repository) runFed(ctx context.Context, c call) error {
	in, out, err := os.Pipe()
	if err != nil {
		return err
	}
	ctx, cancel := context.WithCancelCause(ctx)
	feed := c.feed
	c.feed, c.stdin = nil, in
	c.activity = new(activity)
	var group sync.WaitGroup
	group.Go(func() {
		if err := c.activity.runFeed(ctx, feed, out); err != nil {
			cancel(err)
			return
		}
		_ = out.Close() // a pipe has nothing to flush
	})
	err = r.run(ctx, c)
	cancel(nil)
	_ = errors.Join(in.Close(), out.Close()) // ends feed; out is closed already after a success
	group.Wait()
	return err
}

// Stream writes the content of a file. It is called again if restic must be started again.
type Stream func(ctx context.Context, w io.Writer) error
