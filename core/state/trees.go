package state

import "github.com/tidwall/btree"

// hidden is a pointer to B-trees, without its type. Go compiles a generic type again in each package that can reach
// it through fields or inlined functions, and for most users of this package the trees were most of that work. So the
// functions by which readers reach a tree are not inlined.
type hidden any

// trees are the entries of a table.
type trees struct {
	byID    *btree.Map[string, *entry]
	indexes [len(indexes)]*btree.BTreeG[*entry]
}

func treesOf(t *table) *trees {
	all, _ := t.trees.(*trees)
	return all
}

func stampsOf(o *objects) *btree.Map[string, uint64] {
	stamps, _ := o.stamps.(*btree.Map[string, uint64])
	return stamps
}

//go:noinline
func (t *table) find(id string) *entry {
	e, _ := treesOf(t).byID.Get(id)
	return e
}

//go:noinline
func (t *table) ascendIDs(from string, yield func(string, *entry) bool) {
	treesOf(t).byID.Ascend(from, yield)
}

//go:noinline
func (t *table) ascendIndex(i int, from *entry, yield func(*entry) bool) {
	treesOf(t).indexes[i].Ascend(from, yield)
}

//go:noinline
func (t *table) scanIndex(i int, yield func(*entry) bool) { treesOf(t).indexes[i].Scan(yield) }

//go:noinline
func (o *objects) stampOf(service string) (uint64, bool) { return stampsOf(o).Get(service) }

//go:noinline
func (o *objects) countStamps() int { return stampsOf(o).Len() }
