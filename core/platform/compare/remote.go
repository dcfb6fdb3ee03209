package compare

import (
	"context"
	"encoding/gob"
	"fmt"
	"net"
	"time"
)

const (
	// batchSize is the most entries in one message, and sendEvery the longest time between two while the disk answers.
	batchSize = 256
	sendEvery = 250 * time.Millisecond
	// maxSilence ends the wait for a disk that hangs, or for a peer that has vanished.
	maxSilence = 10 * time.Minute
)

// batch is a part of the listing that answers a Scope.
type batch struct {
	Entries []Entry
	Bytes   int64 // read since the previous one, in whole blocks like the size of a volume
	Sent    time.Time
	IsLast  bool
}

// Serve answers Remote with the listing of a tree. The peer chooses its Scope, and learns no contents.
func Serve(ctx context.Context, conn net.Conn, tree Tree) error {
	if err := gob.NewDecoder(conn).Decode(&tree.Scope); err != nil {
		return err
	}

	out, pace := gob.NewEncoder(conn), tree.Pace
	var next batch
	send := func() error {
		next.Sent = time.Now()
		err := out.Encode(&next)
		next.Entries, next.Bytes = next.Entries[:0], 0
		return err
	}
	tree.Pace = func(ctx context.Context, bytes int) error {
		next.Bytes += int64((bytes + blockSize - 1) / blockSize * blockSize)
		if len(next.Entries) >= batchSize || time.Since(next.Sent) >= sendEvery {
			if err := send(); err != nil {
				return err
			}
		}
		if pace == nil {
			return nil
		}
		return pace(ctx, bytes)
	}

	err := tree.List(ctx, func(e Entry) error {
		next.Entries = append(next.Entries, e)
		return nil
	})
	if err != nil {
		return err
	}
	next.IsLast = true
	return send()
}

// Remote returns the listing that Serve sends, with Since on this machine's clock. progress gets the bytes that the
// peer has read since its previous call.
func Remote(conn net.Conn, scope Scope, progress func(bytes int64)) Listing {
	return func(ctx context.Context, emit func(Entry) error) error {
		defer context.AfterFunc(ctx, func() { _ = conn.Close() })()
		if err := gob.NewEncoder(conn).Encode(scope); err != nil {
			return err
		}

		for in := gob.NewDecoder(conn); ; {
			var got batch
			_ = conn.SetReadDeadline(time.Now().Add(maxSilence)) // on a closed connection, the read fails
			if err := in.Decode(&got); err != nil {
				return fmt.Errorf("the list of files has broken off: %w", err)
			}

			received := time.Now()
			progress(got.Bytes)
			for _, e := range got.Entries {
				e.Since, e.InodeSince = received.Add(e.Since.Sub(got.Sent)), received.Add(e.InodeSince.Sub(got.Sent))
				if err := emit(e); err != nil {
					return err
				}
			}
			if got.IsLast {
				return nil
			}
		}
	}
}
