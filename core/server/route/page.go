package route

import (
	"context"
	"iter"
	"maps"
	"slices"

	"github.com/instarhq/instar/core"
)

// ListInput has the parameters of all lists.
type ListInput struct {
	Limit  int    `query:"limit" minimum:"1" maximum:"1000" default:"200"`
	Cursor string `query:"cursor" maxLength:"512" doc:"The field next of the previous page"`
}

// Page returns one page of values that are ordered by id. It leaves out those that the caller may not read.
func Page[T any](ctx context.Context, in ListInput, seq uint64, all iter.Seq2[string, T]) core.Page[T] {
	out, caller := core.Page[T]{Items: []T{}, Seq: seq}, ReaderOf(ctx)
	last := ""
	for id, v := range all {
		if in.Cursor != "" && id <= in.Cursor || !caller.Narrow(&v) {
			continue
		}
		if len(out.Items) == in.Limit {
			out.Next = last
			break
		}
		out.Items = append(out.Items, v)
		last = id
	}
	return out
}

// Filter returns the values of a table that pass a test.
func Filter[T any](all iter.Seq2[string, T], keep func(T) bool) iter.Seq2[string, T] {
	return func(yield func(string, T) bool) {
		for id, v := range all {
			if keep(v) && !yield(id, v) {
				return
			}
		}
	}
}

// Map converts the values of a table.
func Map[T, V any](all iter.Seq2[string, T], convert func(T) V) iter.Seq2[string, V] {
	return func(yield func(string, V) bool) {
		for id, v := range all {
			if !yield(id, convert(v)) {
				return
			}
		}
	}
}

// Sorted returns the values of a map, ordered by id.
func Sorted[T any](all map[string]T) iter.Seq2[string, T] {
	return func(yield func(string, T) bool) {
		for _, id := range slices.Sorted(maps.Keys(all)) {
			if !yield(id, all[id]) {
				return
			}
		}
	}
}
