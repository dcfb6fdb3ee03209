package server

import (
	"context"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/danielgtaylor/huma/v2"
	"github.com/danielgtaylor/huma/v2/sse"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/state"
)

// heartbeat is the time between two heartbeats of an idle stream.
const heartbeat = 10 * time.Second

type watchInput struct {
	After       uint64   `query:"after" doc:"Begin after this sequence number; 0 without from_start: now"`
	FromStart   bool     `query:"from_start" doc:"Begin with the first record"`
	LastEventID uint64   `header:"Last-Event-ID" doc:"The last event that a reconnecting client has received"`
	Kinds       []string `query:"kind" doc:"Only objects of these kinds"`
	Service     string   `query:"service" maxLength:"63" doc:"Only objects of this service"`
}

// Heartbeat is sent on an idle stream. It has the position of the stream.
type Heartbeat struct {
	Seq uint64 `json:"seq"`
}

func (s *server) registerWatch(api huma.API) {
	operation := op(http.MethodGet, "/v1/watch", "watch", "Every change as it happens; resumes with Last-Event-ID or after")
	sse.Register(api, operation, map[string]any{"change": core.Event{}, "heartbeat": Heartbeat{}}, s.watch)
}

// watch streams changes. The write deadline of package sse (5 s) disconnects a client that does not read. It can resume where it was; nothing
// is buffered for it.
func (s *server) watch(ctx context.Context, in *watchInput, send sse.Sender) {
	after := max(in.After, in.LastEventID)
	if after == 0 && !in.FromStart {
		after = s.Store.Seq()
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	s.pump(ctx, in, after, s.records(ctx, after), send)
}

// records returns the records after a sequence number, until ctx ends or the log is replaced.
func (s *server) records(ctx context.Context, after uint64) <-chan core.Record {
	records := make(chan core.Record)
	go func() {
		defer close(records)
		for rec, err := range s.Store.Changes(ctx, after) {
			if err != nil {
				return
			}
			select {
			case records <- rec:
			case <-ctx.Done():
				return
			}
		}
	}()
	return records
}

func (s *server) pump(ctx context.Context, in *watchInput, seq uint64, records <-chan core.Record, send sse.Sender) {
	beat, past := time.NewTicker(heartbeat), history{from: seq, to: s.Store.Seq()}
	defer beat.Stop()
	if send(sse.Message{IDString: eventID(seq), Data: Heartbeat{Seq: seq}}) != nil {
		return
	}
	for {
		select {
		case rec, ok := <-records:
			if !ok || s.sendRecord(ctx, in, &rec, past, send) != nil {
				return
			}
			seq = rec.Seq
		case <-beat.C:
			if send(sse.Message{IDString: eventID(seq), Data: Heartbeat{Seq: seq}}) != nil {
				return
			}
		case <-ctx.Done():
			return
		}
	}
}

// sendRecord sends the changes of a record that the client wants and may see. Only the last one has the id, so that a client which was
// disconnected in between gets the whole record again.
func (s *server) sendRecord(ctx context.Context, in *watchInput, rec *core.Record, past history, send sse.Sender) error {
	var events []core.Event
	for i := range rec.Txn.Ops {
		if !in.matches(&rec.Txn.Ops[i]) {
			continue
		}
		if event, seen := s.visibleEvent(ctx, rec, &rec.Txn.Ops[i], past); seen {
			events = append(events, event)
		}
	}
	for i := range events {
		m := sse.Message{Data: events[i]}
		if i == len(events)-1 {
			m.IDString = eventID(rec.Seq)
		}
		if err := send(m); err != nil {
			return err
		}
	}
	return nil
}

func (in *watchInput) matches(o *core.Op) bool {
	if len(in.Kinds) > 0 && !slices.Contains(in.Kinds, string(o.Kind)) {
		return false
	}
	return in.Service == "" || state.ServiceOf(o) == in.Service ||
		(o.Delete && strings.HasPrefix(o.ID, in.Service))
}
