package state

import (
	"iter"
	"maps"
	"strings"
	"sync"

	"github.com/tidwall/btree"

	"github.com/instarhq/instar/core"
)

// objects is a set of tables. The objects of a View never change. A writer takes a draft, which shares all trees with
// its origin and copies only the nodes that it changes.
type objects struct {
	tables map[core.Kind]*table
	drafts *sync.Mutex            // copying a tree marks its nodes, so only one copy at a time
	own    map[core.Kind]struct{} // tables that only this draft has; nil: all are read-only
	cache  *valueCache            // has the values that entries lack

	derived *sync.Map // the last value of each Derived; shared by all drafts
	// stamps has a number for each service, which changes with each of its objects. See PerService.
	stamps     hidden
	ownsStamps bool
}

func newObjects(cache *valueCache) *objects {
	o := &objects{tables: map[core.Kind]*table{}, drafts: &sync.Mutex{}, cache: cache, derived: &sync.Map{}}
	o.stamps = btree.NewMap[string, uint64](degree)
	for kind := range registered {
		o.tables[kind] = newTable()
	}
	return o
}

// draft returns a writable copy.
func (o *objects) draft() *objects {
	return &objects{
		tables: maps.Clone(o.tables), drafts: o.drafts, own: map[core.Kind]struct{}{}, cache: o.cache, derived: o.derived,
		stamps: o.stamps,
	}
}

// freeze makes a draft read-only.
func (o *objects) freeze() { o.own, o.ownsStamps = nil, false }

func (o *objects) get(kind core.Kind, id string) *entry {
	return o.tables[kind].find(id)
}

// value returns the value of an entry, or nil if it cannot be read any more.
func (o *objects) value(kind core.Kind, e *entry) any {
	if e.value == nil {
		return o.cache.get(kind, e)
	}
	return e.value
}

func (o *objects) put(kind core.Kind, e *entry) {
	if old := o.writable(kind).put(e); old != nil && old.keys.service != e.keys.service {
		o.stamp(kind, old)
	}
	o.stamp(kind, e)
}

// delete removes an object, and returns it; nil if it does not exist.
func (o *objects) delete(kind core.Kind, id string) *entry {
	if o.get(kind, id) == nil {
		return nil
	}
	old := o.writable(kind).delete(id)
	o.stamp(kind, old)
	return old
}

// writable returns the table of a kind that only this draft has.
func (o *objects) writable(kind core.Kind) *table {
	if _, mine := o.own[kind]; !mine {
		o.drafts.Lock()
		o.tables[kind] = o.tables[kind].copy()
		o.drafts.Unlock()
		o.own[kind] = struct{}{}
	}
	return o.tables[kind]
}

// readable returns the table of a kind. Later writes to the draft do not change it.
func (o *objects) readable(kind core.Kind) *table {
	t := o.tables[kind]
	if _, mine := o.own[kind]; mine {
		return t.copy()
	}
	return t
}

// table has the objects of one kind, by id and by their index keys.
type table struct{ trees hidden }

// indexes lists the secondary indexes, in the order of trees.indexes.
var indexes = [...]struct {
	name Index
	key  func(*entry) string
}{
	{ByService, func(e *entry) string { return e.keys.service }},
	{ByNode, func(e *entry) string { return e.keys.node }},
	{ByParent, func(e *entry) string { return e.keys.parent }},
}

// degree is half the number of entries in a node of a tree. It is small, because a write copies the nodes on its path.
const degree = 8

func newTable() *table {
	options := btree.Options{NoLocks: true, Degree: degree}
	t := &trees{byID: btree.NewMap[string, *entry](degree)}
	for i := range indexes {
		key := indexes[i].key
		t.indexes[i] = btree.NewBTreeGOptions(func(a, b *entry) bool {
			if c := strings.Compare(key(a), key(b)); c != 0 {
				return c < 0
			}
			return a.id < b.id
		}, options)
	}
	return &table{t}
}

func (t *table) copy() *table {
	c := &trees{byID: treesOf(t).byID.Copy()}
	for i := range indexes {
		c.indexes[i] = treesOf(t).indexes[i].Copy()
	}
	return &table{c}
}

// put returns the replaced entry, or nil.
func (t *table) put(e *entry) *entry {
	old, replaced := treesOf(t).byID.Set(e.id, e)
	for i := range indexes {
		key := indexes[i].key(e)
		if replaced {
			if before := indexes[i].key(old); before != "" && before != key {
				treesOf(t).indexes[i].Delete(old)
			}
		}
		if key != "" {
			treesOf(t).indexes[i].Set(e)
		}
	}
	return old
}

func (t *table) delete(id string) *entry {
	old, found := treesOf(t).byID.Delete(id)
	if !found {
		return nil
	}
	for i := range indexes {
		if indexes[i].key(old) != "" {
			treesOf(t).indexes[i].Delete(old)
		}
	}
	return old
}

// prefixed yields the entries whose id starts with prefix, ordered by id.
func (t *table) prefixed(prefix string) iter.Seq[*entry] {
	return func(yield func(*entry) bool) {
		t.ascendIDs(prefix, func(id string, e *entry) bool { return strings.HasPrefix(id, prefix) && yield(e) })
	}
}

// indexed yields the entries whose index has the given key, ordered by id.
func (t *table) indexed(index Index, key string) iter.Seq[*entry] {
	return func(yield func(*entry) bool) {
		for i := range indexes {
			if indexes[i].name != index {
				continue
			}
			from := &entry{keys: keys{service: key, node: key, parent: key}}
			t.ascendIndex(i, from, func(e *entry) bool {
				return indexes[i].key(e) == key && yield(e)
			})
		}
	}
}

// keyed yields the entries that have any key in an index, ordered by key and id.
func (t *table) keyed(index Index) iter.Seq[*entry] {
	return func(yield func(*entry) bool) {
		for i := range indexes {
			if indexes[i].name == index {
				t.scanIndex(i, yield)
			}
		}
	}
}
