package statusapi

import (
	"context"
	"strings"
	"time"

	"github.com/danielgtaylor/huma/v2"
	"github.com/danielgtaylor/huma/v2/sse"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/server/route"
	"github.com/instarhq/instar/core/server/visibility"
	"github.com/instarhq/instar/core/state"
	"github.com/instarhq/instar/core/state/notice"
)

type eventsInput struct {
	After       uint64 `query:"after" doc:"Begin after this sequence number; 0 with neither from_start nor since: now"`
	FromStart   bool   `query:"from_start" doc:"Begin with the first record"`
	Since       string `query:"since" maxLength:"32" doc:"Begin this long ago: 90s, 24h. Ignored when a stream is resumed"`
	Until       bool   `query:"end" doc:"End with the newest record instead of waiting for more"`
	LastEventID uint64 `header:"Last-Event-ID" doc:"The last event that a reconnecting client has received"`
	Service     string `query:"service" maxLength:"63" doc:"Only events of this service"`

	since time.Duration
}

// Resolve implements huma.Resolver.
func (in *eventsInput) Resolve(huma.Context) []error {
	if in.Since == "" {
		return nil
	}
	var err error
	in.since, err = time.ParseDuration(in.Since)
	if err != nil || in.since <= 0 {
		return []error{
			&huma.ErrorDetail{Location: "query.since", Message: "expected a duration such as 90s or 24h", Value: in.Since},
		}
	}
	return nil
}

// events streams the events of the log's records.
func (h Changes) events(ctx context.Context, in *eventsInput, send sse.Sender) {
	after := max(in.After, in.LastEventID)
	switch {
	case after > 0 || in.FromStart:
	case in.since > 0:
		after = h.recordBefore(ctx, h.Now().Add(-in.since))
	default:
		after = h.Store.Seq()
	}
	end := uint64(endless)
	if in.Until {
		end = h.Store.Seq()
	}
	follow(ctx, h.Store, after, end, send, func(rec *core.Record) []core.Notice { return h.notices(ctx, in, rec) })
}

// notices returns the events of a record that the client wants, as it may see them.
func (h Changes) notices(ctx context.Context, in *eventsInput, rec *core.Record) (wanted []core.Notice) {
	caller := route.ReaderOf(ctx)
	if !caller.SeesPast() {
		rec = visibility.RecordWithoutAuthors(rec, caller.Principal)
	}
	before := func(kind core.Kind, id string) ([]byte, bool) {
		if rec.Seq == 1 {
			return nil, false
		}
		object, err := h.Store.Get(ctx, kind, id, rec.Seq-1)
		if !caller.SeesPast() {
			return visibility.WithoutAuthors(object.Value, caller.Principal), err == nil
		}
		return object.Value, err == nil
	}
	for _, n := range notice.Of(rec, before) {
		if strings.HasPrefix(n.Object, string(core.KindNodeSettings)+"/") && !caller.ReadsKind(core.KindNodeSettings) {
			continue
		}
		if state.IsNamed(caller.View(), n.Service, in.Service) && caller.MayRead(n.Service) {
			wanted = append(wanted, visibility.Notice(caller, n))
		}
	}
	return wanted
}

// recordBefore returns the newest record that is older than a time; 0: there is none.
func (h Changes) recordBefore(ctx context.Context, t time.Time) uint64 {
	// The feed reports a log that cannot be read.
	n, _ := state.RecordsUntil(ctx, h.Store.Record, h.Store.Seq(), t.Add(-time.Nanosecond))
	return n
}
