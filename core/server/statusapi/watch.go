package statusapi

import (
	"cmp"
	"context"
	"slices"
	"strings"
	"time"

	"github.com/danielgtaylor/huma/v2/sse"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/server/route"
	"github.com/instarhq/instar/core/server/visibility"
	"github.com/instarhq/instar/core/state"
)

// Log has the records of the store, and the earlier versions of its objects.
type Log interface {
	core.Reader
	core.Feed
	core.Log
}

// Changes has the operations that read stored objects of any kind, and follow their changes.
type Changes struct {
	Store Log
	Now   func() time.Time
}

type watchInput struct {
	After       uint64   `query:"after" doc:"Begin after this sequence number; 0 without from_start: now"`
	FromStart   bool     `query:"from_start" doc:"Begin with the first record"`
	LastEventID uint64   `header:"Last-Event-ID" doc:"The last event that a reconnecting client has received"`
	Kinds       []string `query:"kind" doc:"Only objects of these kinds"`
	Service     string   `query:"service" maxLength:"63" doc:"Only objects of this service"`
}

type listObjectsInput struct {
	route.ListInput
	route.AtInput
	Kind   string `query:"kind" required:"true" maxLength:"63" doc:"A kind as in /v1/watch: service, instance, rollout"`
	Prefix string `query:"prefix" maxLength:"255" doc:"Only objects whose id begins with this"`
}

// Routes returns the operations.
func (h Changes) Routes() []route.Route {
	return []route.Route{
		route.JSON(route.Operation{
			ID: "list-objects", Path: "GET /v1/objects",
			Summary: "Stored objects of a kind, current or as of an earlier record",
			Roles:   route.Everyone, Scope: route.EachItem,
		}, h.listObjects),
		route.Events(route.Operation{
			ID: "watch", Path: "GET /v1/watch",
			Summary: "Every change as it happens; resumes with Last-Event-ID or after",
			Roles:   route.Everyone, Scope: route.EachItem, Ensembles: true,
		}, map[string]any{"change": core.Event{}, "heartbeat": Heartbeat{}}, h.watch),
		route.Events(route.Operation{
			ID: "events", Path: "GET /v1/events",
			Summary: "Events in sentences; resumes with Last-Event-ID or after",
			Roles:   route.Everyone, Scope: route.EachItem, Ensembles: true,
		}, map[string]any{"notice": core.Notice{}, "heartbeat": Heartbeat{}}, h.events),
	}
}

// listObjects shows a role the same kinds as a watch stream does.
func (h Changes) listObjects(ctx context.Context, in *listObjectsInput) (core.Page[route.StoredObject], error) {
	kind, caller := core.Kind(in.Kind), route.ReaderOf(ctx)
	err := caller.CheckKind(kind)
	if err != nil {
		return core.Page[route.StoredObject]{}, err
	}
	seq := cmp.Or(in.At, h.Store.Seq())
	objects, err := h.Store.List(ctx, kind, in.Prefix, in.At)
	if err != nil {
		return core.Page[route.StoredObject]{}, err
	}
	return route.Page(ctx, in.ListInput, seq, func(yield func(string, route.StoredObject) bool) {
		for _, o := range objects {
			if caller.ReadsStored(kind, o.ID, o.Value) && !yield(o.ID, route.StoredObject{ID: o.ID, Object: o.Value}) {
				return
			}
		}
	}), nil
}

// watch streams the changes that the client wants and may see.
func (h Changes) watch(ctx context.Context, in *watchInput, send sse.Sender) {
	after := max(in.After, in.LastEventID)
	if after == 0 && !in.FromStart {
		after = h.Store.Seq()
	}
	past := history{from: after, to: h.Store.Seq()}
	follow(ctx, h.Store, after, endless, send, func(rec *core.Record) (events []core.Event) {
		for i := range rec.Txn.Ops {
			if !in.matches(route.ReaderOf(ctx).View(), &rec.Txn.Ops[i]) {
				continue
			}
			if event, seen := h.visibleEvent(ctx, rec, &rec.Txn.Ops[i], past); seen {
				events = append(events, event)
			}
		}
		return events
	})
}

func (in *watchInput) matches(v *state.View, o *core.Op) bool {
	if len(in.Kinds) > 0 && !slices.Contains(in.Kinds, string(o.Kind)) {
		return false
	}
	return in.Service == "" || state.IsNamed(v, state.ServiceOf(o), in.Service) ||
		(o.Delete && strings.HasPrefix(o.ID, in.Service))
}

// history is the range of records that are older than a stream.
type history struct{ from, to uint64 }

// visibleEvent returns one write of a record as the caller may see it; false: not at all. A caller that may not read
// the audit log gets only those objects of the history that have not changed since.
func (h Changes) visibleEvent(ctx context.Context, rec *core.Record, o *core.Op, past history) (core.Event, bool) {
	caller := route.ReaderOf(ctx)
	event := core.Event{Seq: rec.Seq, Kind: o.Kind, ID: o.ID, Delete: o.Delete, Meta: rec.Txn.Meta, Object: o.Value}
	if o.Delete && o.IfSeq == 0 { // a precondition, not a deletion
		return event, false
	}
	if !caller.ReadsKind(o.Kind) || !h.readsOp(ctx, rec.Seq, o) {
		return event, false
	}
	if !caller.SeesPast() {
		event.Meta = core.Meta{}
		if rec.Seq > past.to {
			event.Meta.Time, event.Meta.Clock = rec.Txn.Meta.Time, rec.Txn.Meta.Clock
		} else if !h.isCurrent(ctx, rec.Seq, o, past) {
			return event, false
		}
	}
	event.Object = visibility.JSON(caller, o.Value)
	return event, true
}

// readsOp reports whether the object that a record writes or deletes is within the limit of the caller's token.
func (h Changes) readsOp(ctx context.Context, seq uint64, o *core.Op) bool {
	caller := route.ReaderOf(ctx)
	if !caller.LimitReads || !o.Delete {
		return caller.ReadsStored(o.Kind, o.ID, o.Value)
	}
	before, err := h.Store.Get(ctx, o.Kind, o.ID, seq-1)
	return err == nil && caller.ReadsStored(o.Kind, o.ID, before.Value)
}

// isCurrent reports whether an object has not changed since a record. A deletion counts only for a client that resumes,
// as it may have the object.
func (h Changes) isCurrent(ctx context.Context, seq uint64, o *core.Op, past history) bool {
	now, err := h.Store.Get(ctx, o.Kind, o.ID, 0)
	if o.Delete {
		return past.from > 0 && core.IsNotFound(err)
	}
	return err == nil && now.Seq == seq
}
