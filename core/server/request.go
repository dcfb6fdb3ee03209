package server

import (
	"context"
	"encoding/json"
	"iter"
	"sort"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/state"
)

// WriteInput has the headers of all writes.
type WriteInput struct {
	RequestID string `header:"Request-Id" maxLength:"128" doc:"Makes a repeated write happen once"`
	Reason    string `header:"Instar-Reason" maxLength:"1024" doc:"Reason; stored in the audit log"`

	FullReason string `header:"Instar-Full-Reason" maxLength:"8000" pattern:"^([A-Za-z0-9+/]{4})*([A-Za-z0-9+/]{2}[A-Za-z0-9+/=]=)?$" doc:"A long reason or one with line breaks, in base64; replaces Instar-Reason"`
}

func (s *server) meta(ctx context.Context, in WriteInput, verb string) core.Meta {
	return core.Meta{Principal: s.Principal(ctx), Verb: verb, Reason: in.reason(), RequestID: in.RequestID}
}

// applied is the answer to most writes.
type applied struct{ Body core.Applied }

func (s *server) applied(ctx context.Context, a core.Applied, err error) (*applied, error) {
	if err != nil {
		return nil, s.problem(ctx, err)
	}
	return &applied{Body: a}, nil
}

// AtInput selects a version of an object.
type AtInput struct {
	At uint64 `query:"at" doc:"Read as of this sequence number; 0: now"`
}

// ListInput has the parameters of all lists.
type ListInput struct {
	Limit  int    `query:"limit" minimum:"1" maximum:"1000" default:"200"`
	Cursor string `query:"cursor" maxLength:"512" doc:"The field next of the previous page"`

	reader reader
}

type output[T any] struct{ Body T }

type pageOutput[T any] struct{ Body core.Page[T] }

// get reads a stored object, the current version or the one as of a sequence number.
func get[T any](ctx context.Context, s *server, kind core.Kind, table state.Table[T], id string, at uint64) (*output[T], error) {
	if at == 0 {
		v, err := table.Find(s.State.View(), id)
		if err != nil {
			return nil, s.problem(ctx, err)
		}
		return &output[T]{Body: v}, nil
	}
	object, err := s.Store.Get(ctx, kind, id, at)
	if err != nil {
		return nil, s.problem(ctx, err)
	}
	var out output[T]
	if err := json.Unmarshal(object.Value, &out.Body); err != nil {
		return nil, s.problem(ctx, core.Errorf(core.CodeCorrupt, "%s %q as of %d: %w", kind, id, at, err))
	}
	return &out, nil
}

// page returns one page of values that are ordered by id. It leaves out those that the caller may not read.
func page[T any](in ListInput, seq uint64, all iter.Seq2[string, T]) *pageOutput[T] {
	out := &pageOutput[T]{Body: core.Page[T]{Items: []T{}, Seq: seq}}
	last := ""
	for id, v := range all {
		if in.Cursor != "" && id <= in.Cursor || !in.reader.narrow(&v) {
			continue
		}
		if len(out.Body.Items) == in.Limit {
			out.Body.Next = last
			break
		}
		out.Body.Items = append(out.Body.Items, v)
		last = id
	}
	return out
}

// mapTable filters and maps a table, ordered by id.
func mapTable[T, V any](all iter.Seq2[string, T], keep func(T) bool, view func(string, T) V) iter.Seq2[string, V] {
	return func(yield func(string, V) bool) {
		for id, v := range all {
			if keep(v) && !yield(id, view(id, v)) {
				return
			}
		}
	}
}

// newestFirst sorts values by a number, the largest first.
func newestFirst[T any](all iter.Seq2[string, T], number func(T) int) []T {
	var out []T
	for _, v := range all {
		out = append(out, v)
	}
	sort.SliceStable(out, func(i, j int) bool { return number(out[i]) > number(out[j]) })
	return out
}
