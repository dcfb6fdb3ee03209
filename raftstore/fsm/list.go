package fsm

import (
	"bytes"

	bolt "go.etcd.io/bbolt"

	"github.com/instarhq/instar/core"
)

// List returns all objects of a kind whose id begins with prefix, sorted by id, at record at; 0: now.
func (m *Machine) List(kind core.Kind, prefix string, at uint64) (objects []core.Object, err error) {
	err = m.view(func(v *view) (err error) {
		objects, err = v.list(kind, prefix, at)
		return err
	})
	return objects, err
}

// Each is like List, but does not need all objects in memory.
func (m *Machine) Each(kind core.Kind, at uint64, visit func(core.Object) error) error {
	return m.view(func(v *view) error { return v.each(kind, "", at, visit) })
}

// EachCurrent visits the current objects of several kinds, all as of one record, and returns the head of the log at
// that record. It reads no history.
func (m *Machine) EachCurrent(kinds []core.Kind, visit func(core.Object) error) (head core.TreeHead, err error) {
	err = m.view(func(v *view) error {
		head = v.head()
		for _, kind := range kinds {
			if err := v.each(kind, "", 0, visit); err != nil {
				return err
			}
		}
		return nil
	})
	return head, err
}

func (v *view) list(kind core.Kind, prefix string, at uint64) (objects []core.Object, err error) {
	err = v.each(kind, prefix, at, func(object core.Object) error {
		objects = append(objects, object)
		return nil
	})
	if err != nil {
		return nil, err
	}
	return objects, nil
}

func (v *view) each(kind core.Kind, prefix string, at uint64, visit func(core.Object) error) error {
	limit := v.limit
	if at > 0 {
		if err := v.reached(at); err != nil {
			return err
		}
		limit = at
	}
	l := &listing{view: v, kind: kind, newer: make(map[string]pointer), visit: visit}
	for _, layer := range v.layers {
		layer.collect(string(kind), prefix, limit, l.newer)
	}
	isCurrent := limit == v.limit
	if !isCurrent && v.isInsideBlock(at) {
		if err := v.collectFromBlock(string(kind), prefix, at, l.newer); err != nil {
			return err
		}
	}
	l.ids = sortedKeys(l.newer)
	first := objectKey(string(kind), prefix)
	var err error
	if isCurrent {
		err = listNow(v.tx, first, l.file)
	} else {
		err = listThen(v.tx, first, at, l.file)
	}
	if err == nil {
		err = l.until("", true)
	}
	return err
}

// listing merges the objects of the file with newer ones in memory.
type listing struct {
	view  *view
	kind  core.Kind
	newer map[string]pointer
	ids   []string // the remaining ids of newer, sorted
	visit func(core.Object) error
}

// file handles the next object of the file.
func (l *listing) file(key []byte, p pointer) error {
	id := string(key[len(l.kind)+1:])
	if err := l.until(id, false); err != nil {
		return err
	}
	if _, ok := l.newer[id]; ok {
		return nil // until handles it next
	}
	return l.add(id, p)
}

// until handles the newer objects before an id, or all remaining ones.
func (l *listing) until(id string, all bool) error {
	for ; len(l.ids) > 0 && (all || l.ids[0] < id); l.ids = l.ids[1:] {
		if p := l.newer[l.ids[0]]; p.length > 0 {
			if err := l.add(l.ids[0], p); err != nil {
				return err
			}
		}
	}
	return nil
}

func (l *listing) add(id string, p pointer) error {
	object, err := l.view.object(l.kind, id, p)
	if err != nil {
		return err
	}
	return l.visit(object)
}

func listNow(tx *bolt.Tx, first []byte, add func([]byte, pointer) error) error {
	c := tx.Bucket(bucketObjects).Cursor()
	for key, value := c.Seek(first); bytes.HasPrefix(key, first); key, value = c.Next() {
		p, ok := objectPointer(value)
		if !ok {
			return damaged("object %q has a bad pointer", key)
		}
		if err := add(key, p); err != nil {
			return err
		}
	}
	return nil
}

// listThen skips from object to object, however many versions each has.
func listThen(tx *bolt.Tx, first []byte, at uint64, add func([]byte, pointer) error) error {
	c, seek := tx.Bucket(bucketHistory).Cursor(), tx.Bucket(bucketHistory).Cursor()
	for key, _ := c.Seek(first); bytes.HasPrefix(key, first); {
		object, _, ok := cutHistoryKey(key)
		if !ok {
			return damaged("history has a bad key %q", key)
		}
		p, err := version(seek, object, at)
		if err != nil {
			return err
		}
		if p.length > 0 && bytes.HasPrefix(object, first) { // no object matches a prefix with a zero byte
			if err := add(object, p); err != nil {
				return err
			}
		}
		key, _ = c.Seek(append(bytes.Clone(object), 1)) // after all versions, whose keys have a 0 there
	}
	return nil
}
