package statusapi

import (
	"context"
	"math"
	"strconv"
	"time"

	"github.com/danielgtaylor/huma/v2/sse"

	"github.com/instarhq/instar/core"
)

// heartbeat is the time between two heartbeats of an idle stream.
const heartbeat = 10 * time.Second

// Heartbeat is sent on an idle stream. It has the position of the stream.
type Heartbeat struct {
	Seq uint64 `json:"seq"`
}

// endless is the end of a stream that waits for new records.
const endless = math.MaxUint64

// follow sends the events of each record after seq, up to the record end. It sends a heartbeat at the beginning, at the
// end, and while it is idle.
//
// The write deadline of package sse (5 s) disconnects a client that does not read. It can resume where it was; nothing
// is buffered for it.
func follow[E any](ctx context.Context, log Log, seq, end uint64, send sse.Sender, eventsOf func(*core.Record) []E) {
	beat := func() error { return send(sse.Message{IDString: eventID(seq), Data: Heartbeat{Seq: seq}}) }
	if beat() != nil || seq >= end {
		return
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	next, tick := records(ctx, log, seq), time.NewTicker(heartbeat)
	defer tick.Stop()
	for seq < end {
		select {
		case rec, ok := <-next:
			if !ok || sendEvents(send, rec.Seq, eventsOf(&rec)) != nil {
				return
			}
			seq = rec.Seq
		case <-tick.C:
			if beat() != nil {
				return
			}
		case <-ctx.Done():
			return
		}
	}
	_ = beat() // fails only if the client has disconnected
}

// records returns the records after a sequence number, until ctx ends or the log is replaced.
func records(ctx context.Context, log Log, after uint64) <-chan core.Record {
	out := make(chan core.Record)
	go func() {
		defer close(out)
		for rec, err := range log.Changes(ctx, after) {
			if err != nil {
				return
			}
			select {
			case out <- rec:
			case <-ctx.Done():
				return
			}
		}
	}()
	return out
}

// sendEvents sends the events of one record. Only the last one has the id, so that a client which was disconnected in
// between gets the whole record again.
func sendEvents[E any](send sse.Sender, seq uint64, events []E) error {
	for i := range events {
		m := sse.Message{Data: events[i]}
		if i == len(events)-1 {
			m.IDString = eventID(seq)
		}
		err := send(m)
		if err != nil {
			return err
		}
	}
	return nil
}

// eventID returns the id of an event at a sequence number. Before the first record, an event has none.
func eventID(seq uint64) string {
	if seq == 0 {
		return ""
	}
	return strconv.FormatUint(seq, 10)
}
