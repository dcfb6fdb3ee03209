package state

import (
	"slices"

	"github.com/instarhq/instar/core"
)

// Derived is a value that is computed from all objects of some kinds, such as the targets of all nodes. It is computed
// again only after one of these objects has changed. So work for each service does not read every node.
type Derived[T any] struct {
	kinds []core.Kind
	build func(Reader) T
}

// Derive returns a Derived. build must read only objects of the given kinds, and nothing else.
func Derive[T any](build func(Reader) T, kinds ...core.Kind) *Derived[T] {
	return &Derived[T]{kinds: kinds, build: build}
}

// computed is the last value of a Derived, with the tables that it was computed from. Every write replaces a table.
type computed[T any] struct {
	tables []*table
	value  T
}

// Of returns the value for the objects of r. Callers share it, and must not change it.
func (d *Derived[T]) Of(r Reader) T {
	all := r.objects()
	tables, isFinal := all.tablesOf(d.kinds)
	if !isFinal {
		return d.build(r)
	}
	if known, ok := all.derived.Load(d); ok {
		if last := known.(*computed[T]); slices.Equal(last.tables, tables) {
			return last.value
		}
	}
	value := d.build(r)
	all.derived.Store(d, &computed[T]{tables, value})
	return value
}

// tablesOf returns the tables of some kinds; false if a transaction may still change one in place.
func (o *objects) tablesOf(kinds []core.Kind) ([]*table, bool) {
	tables := make([]*table, len(kinds))
	for i, kind := range kinds {
		if _, written := o.own[kind]; written {
			return nil, false
		}
		tables[i] = o.tables[kind]
	}
	return tables, true
}
