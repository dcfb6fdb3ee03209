package state

import (
	"container/list"
	"context"
	"fmt"
	"sync"
	"sync/atomic"

	"github.com/instarhq/instar/core"
)

// maxCacheBytes limits the cache, in bytes of JSON.
const maxCacheBytes = 32 << 20

// cachedKinds are the kinds whose values stay in the store. Each deploy adds more of them, and only a few are in use.
var cachedKinds = map[core.Kind]bool{core.KindRevision: true, core.KindConfig: true}

// valueCache reads values from the store when they are needed, and keeps the most recently used ones in memory.
type valueCache struct {
	source   core.Reader
	damaged  func(error)   // called if the store has a damaged value
	failures atomic.Uint64 // values that could not be read

	mu     sync.Mutex
	most   int // bytes
	bytes  int
	recent *list.List // of *cachedValue, the most recently used first
	values map[*entry]*list.Element
}

type cachedValue struct {
	entry *entry
	value any
	size  int
}

func newValueCache(source core.Reader) *valueCache {
	return &valueCache{
		source: source, damaged: func(error) {}, most: maxCacheBytes, recent: list.New(), values: map[*entry]*list.Element{},
	}
}

// get returns the value of an entry, or nil if a restore has removed it.
func (s *valueCache) get(kind core.Kind, e *entry) any {
	if value := s.known(e); value != nil {
		return value
	}
	stored, err := s.source.Get(context.Background(), kind, e.id, e.seq)
	if err == nil && stored.Seq != e.seq {
		s.failures.Add(1)
		return nil
	}
	var read *entry
	if err == nil {
		read, err = decode(kind, e.id, e.seq, stored.Value)
	}
	if err != nil {
		s.failures.Add(1)
		if core.CodeOf(err) == core.CodeCorrupt {
			s.damaged(fmt.Errorf("read %s %q: %w", kind, e.id, err))
		}
		return nil
	}
	s.keep(e, read.value, len(stored.Value))
	return read.value
}

func (s *valueCache) known(e *entry) any {
	s.mu.Lock()
	defer s.mu.Unlock()
	at := s.values[e]
	if at == nil {
		return nil
	}
	s.recent.MoveToFront(at)
	return at.Value.(*cachedValue).value
}

// keep adds a value to the cache, and removes the least recently used ones if it is full.
func (s *valueCache) keep(e *entry, value any, size int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.values[e] != nil {
		return
	}
	s.values[e] = s.recent.PushFront(&cachedValue{e, value, size})
	for s.bytes += size; s.bytes > s.most; {
		last := s.recent.Remove(s.recent.Back()).(*cachedValue)
		delete(s.values, last.entry)
		s.bytes -= last.size
	}
}
