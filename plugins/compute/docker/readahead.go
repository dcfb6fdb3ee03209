package docker

import (
	"context"
	"io"
	"time"
)

const (
	chunkSize = 32 << 10
	// chunksAhead are read before the client takes them. After the end of the command chunksAtEnd more are, which is
	// more than the engine buffers.
	chunksAhead = 16
	chunksAtEnd = 128
	maxChunks   = 1024
	// askEvery is how often the engine is asked whether the command of a slow client still runs.
	askEvery = 250 * time.Millisecond
)

// aheadReader reads the output of a command. dockerd discards what is unread two seconds after the command's end, and
// still reports the status 0: a slow client would get a dump without its end. So aheadReader slows down only a running
// command, and takes the rest at once.
type aheadReader struct {
	ctx    context.Context
	chunks chan []byte
	taken  chan struct{}
	rest   []byte
	err    error // set before chunks is closed
}

// readAhead reads from output until it fails or ctx ends.
func readAhead(ctx context.Context, output io.Reader, isRunning func() bool) io.Reader {
	r := &aheadReader{ctx: ctx, chunks: make(chan []byte, maxChunks), taken: make(chan struct{}, 1)}
	go func() {
		r.err = r.fill(output, isRunning)
		close(r.chunks)
	}()
	return r
}

func (r *aheadReader) fill(output io.Reader, isRunning func() bool) error {
	ask := time.NewTicker(askEvery)
	defer ask.Stop()

	for limit := chunksAhead; ; {
		for len(r.chunks) < limit {
			chunk := make([]byte, chunkSize)
			n, err := output.Read(chunk)
			r.chunks <- chunk[:n]
			if err != nil {
				return err
			}
		}

		select {
		case <-r.taken:
		case <-ask.C:
			limit = min(len(r.chunks)+chunksAtEnd, maxChunks)
			if isRunning() {
				limit = chunksAhead
			}
		case <-r.ctx.Done():
			return context.Cause(r.ctx)
		}
	}
}

// Read implements io.Reader.
func (r *aheadReader) Read(p []byte) (int, error) {
	for len(r.rest) == 0 {
		select {
		case chunk, open := <-r.chunks:
			if !open {
				return 0, r.err
			}
			r.rest = chunk
		case <-r.ctx.Done():
			return 0, context.Cause(r.ctx)
		}

		select {
		case r.taken <- struct{}{}:
		default:
		}
	}

	n := copy(p, r.rest)
	r.rest = r.rest[n:]
	return n, nil
}
