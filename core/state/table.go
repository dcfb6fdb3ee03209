package state

import (
	"context"
	"iter"

	"github.com/instarhq/instar/core"
)

// Reader is a View or a Tx.
type Reader interface{ objects() *objects }

// Index names a secondary index. A table has those for which its kind has keys.
type Index string

// The indexes.
const (
	ByService Index = "service" // instances, statuses, revisions, rollouts, routes, checks
	ByNode    Index = "node"    // instances, statuses, route statuses, drivers
	// instances of tasks by run, instance statuses by instance, route statuses by route, checks by rollout
	ByParent  Index = "parent"
	ByContent Index = "parent" // revisions, by ContentKey
)

// Table gives typed access to one kind of object.
//
// It is an interface to save compile time: Go compiles all methods of a generic struct again, for each kind, in every
// package that uses the kind.
type Table[T any] interface {
	// Kind returns the kind of the objects.
	Kind() core.Kind
	// Get returns the object with the given id.
	Get(r Reader, id string) (T, bool)
	// Find is Get with a CodeNotFound error for an object that does not exist.
	Find(r Reader, id string) (T, error)
	// Seq returns the sequence number of the record that wrote the object, 0 if it does not exist.
	Seq(r Reader, id string) uint64
	// Created is Seq for the record that created the object. It orders objects by age, whatever the clocks have shown.
	Created(r Reader, id string) uint64
	// All yields every object, ordered by id.
	All(r Reader) iter.Seq2[string, T]
	// Prefix yields every object whose id starts with prefix, ordered by id.
	Prefix(r Reader, prefix string) iter.Seq2[string, T]
	// By yields the objects whose index has the given key, ordered by id.
	By(r Reader, index Index, key string) iter.Seq2[string, T]
	// Having yields the objects that have any key in an index, ordered by key and id.
	Having(r Reader, index Index) iter.Seq2[string, T]
	// At reads an object as of sequence number seq; CodeNotFound if it did not exist then.
	At(ctx context.Context, s *State, id string, seq uint64) (T, error)
	// Decode returns the object that an operation of a record writes. ok is false if the operation is for another kind, a
	// delete, or not readable.
	Decode(op *core.Op) (value T, ok bool)
	// Put writes an object in tx. Later reads from tx return it.
	Put(tx *Tx, id string, value T)
	// Delete removes an object in tx, if it exists.
	Delete(tx *Tx, id string)
	// RequireAbsent lets the transaction fail with a conflict if the object exists when it is committed. A transaction
	// without writes is not proposed.
	RequireAbsent(tx *Tx, id string)
}

// typedTable implements Table.
type typedTable[T any] struct{ kind core.Kind }

// entry is one object. It never changes; a write replaces it.
type entry struct {
	id      string
	seq     uint64
	created uint64
	value   any // T of the kind's table; nil: it is in the store, see valueCache
	keys    keys
	sum     uint64 // sumOf the stored value
}

type keys struct{ service, node, parent string }

func (t *typedTable[T]) Kind() core.Kind { return t.kind }

func (t *typedTable[T]) Get(r Reader, id string) (T, bool) {
	var value T
	e := lookup(r, t.kind, id)
	if e == nil {
		return value, false
	}
	value, ok := r.objects().value(t.kind, e).(T)
	return value, ok
}

func (t *typedTable[T]) Find(r Reader, id string) (T, error) {
	v, ok := t.Get(r, id)
	if !ok {
		return v, core.Errorf(core.CodeNotFound, "%s %q does not exist", t.kind, id).WithObject(t.kind, id)
	}
	return v, nil
}

func (t *typedTable[T]) Seq(r Reader, id string) uint64 {
	if e := lookup(r, t.kind, id); e != nil {
		return e.seq
	}
	return 0
}

func (t *typedTable[T]) Created(r Reader, id string) uint64 {
	return r.objects().createdOr(t.kind, id, 0)
}

// createdOr returns the record that created an object, or absent if it does not exist.
func (o *objects) createdOr(kind core.Kind, id string, absent uint64) uint64 {
	if e := o.get(kind, id); e != nil {
		return e.created
	}
	return absent
}

func (t *typedTable[T]) All(r Reader) iter.Seq2[string, T] { return t.Prefix(r, "") }

func (t *typedTable[T]) Prefix(r Reader, prefix string) iter.Seq2[string, T] {
	return t.values(r, func(all *table) iter.Seq[*entry] { return all.prefixed(prefix) })
}

func (t *typedTable[T]) By(r Reader, index Index, key string) iter.Seq2[string, T] {
	return t.values(r, func(all *table) iter.Seq[*entry] { return all.indexed(index, key) })
}

func (t *typedTable[T]) Having(r Reader, index Index) iter.Seq2[string, T] {
	return t.values(r, func(all *table) iter.Seq[*entry] { return all.keyed(index) })
}

// values yields the objects that exist when the iteration begins. The loop's body may write. It is not inlined,
// because each copy would be compiled for every kind.
//
//go:noinline
func (t *typedTable[T]) values(r Reader, choose func(*table) iter.Seq[*entry]) iter.Seq2[string, T] {
	return func(yield func(string, T) bool) {
		for e := range choose(r.objects().readable(t.kind)) {
			if value, ok := r.objects().value(t.kind, e).(T); ok && !yield(e.id, value) {
				return
			}
		}
	}
}

func (t *typedTable[T]) Put(tx *Tx, id string, value T) { tx.put(t.kind, id, value) }

func (t *typedTable[T]) Delete(tx *Tx, id string) { tx.delete(t.kind, id) }

func lookup(r Reader, kind core.Kind, id string) *entry { return r.objects().get(kind, id) }

// decode returns the entry of a stored object.
func decode(kind core.Kind, id string, seq uint64, value []byte) (*entry, error) {
	stored, ok := registered[kind]
	if !ok {
		return nil, unknownKind(kind)
	}
	v, format, err := stored.decode(value)
	if err != nil {
		return nil, core.Errorf(core.CodeCorrupt, "%s %q cannot be decoded: %w", kind, id, err).WithObject(kind, id)
	}
	if err := core.CheckFormat(kind, id, format); err != nil {
		return nil, err
	}
	return &entry{id: id, seq: seq, value: v, keys: stored.keys(v), sum: sumOf(value)}, nil
}

func unknownKind(kind core.Kind) error {
	return core.Errorf(core.CodeUnsupported, "the store has an object of the unknown kind %q", kind).
		WithHint("run the version of instard that wrote it, or a newer one")
}

// ContentKey is the index key of all revisions of a service with the same content.
func ContentKey(service string, digest core.Digest) string { return service + "@" + string(digest) }

// ServiceOf returns the service to which a written object belongs. It is empty if the object belongs to none, or is
// deleted and its id does not contain the service.
func ServiceOf(op *core.Op) string {
	if op.Kind == core.KindService {
		return op.ID
	}
	if op.Delete {
		return ""
	}
	e, err := decode(op.Kind, op.ID, 0, op.Value)
	if err != nil {
		return ""
	}
	return e.keys.service
}
