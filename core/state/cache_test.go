package state

import (
	"context"
	"fmt"
	"runtime"
	"strings"
	"testing"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/coretest"
)

// Memory has only the most recently used revisions and configs, and all others can still be read, also after a restart.
func TestOldRevisionsLeaveMemory(t *testing.T) {
	const many = 50
	store := coretest.NewStore()
	run := func() *State {
		s := New(store)
		s.cache.most = 20_000
		ctx, cancel := context.WithCancel(t.Context())
		t.Cleanup(cancel)
		go func() { _ = s.Run(ctx) }()
		if err := s.Ready(ctx); err != nil {
			t.Fatal(err)
		}
		return s
	}
	s := run()
	for n := 1; n <= many; n++ {
		_, err := s.Update(t.Context(), core.Meta{Principal: "test", Verb: "test"}, func(tx *Tx) error {
			data := []byte(strings.Repeat(fmt.Sprint(n%10), 1000))
			Configs.Put(tx, fmt.Sprint("c", n), core.Config{Format: 1, Name: "c", Data: data})
			Revisions.Put(tx, core.RevisionID("web", n), core.Revision{
				Format: 1, Service: "web", Number: n, Digest: core.DigestBytes(data),
				Spec: core.Spec{Env: map[string]string{"N": string(data)}},
			})
			return nil
		})
		if err != nil {
			t.Fatal(err)
		}
	}
	for name, s := range map[string]*State{"as it was written": s, "after a restart": run()} {
		view, read := s.View(), 0
		for id, r := range Revisions.By(view, ByService, "web") {
			config, ok := Configs.Get(view, fmt.Sprint("c", r.Number))
			if id != core.RevisionID("web", r.Number) || !ok || r.Spec.Env["N"] != string(config.Data) {
				t.Errorf("%s: revision %s is read as %d, with config %t", name, id, r.Number, ok)
			}
			read++
		}
		s.cache.mu.Lock()
		inMemory, bytes := len(s.cache.values), s.cache.bytes
		s.cache.mu.Unlock()
		if read != many || bytes > 20_000 || inMemory == 0 || inMemory > many/2 {
			t.Errorf("%s: %d of %d revisions can be read, and %d values of %d bytes are in memory",
				name, read, many, inMemory, bytes)
		}
		e := view.all.get(core.KindRevision, core.RevisionID("web", 1))
		if e.value != nil {
			t.Errorf("%s: an old revision is in memory", name)
		}
	}
}

// BenchmarkChangedConfig changes a config of 690 kB again and again, and reports how much memory the state has
// afterwards.
func BenchmarkChangedConfig(b *testing.B) {
	for _, changes := range []int{100, 300} {
		b.Run(fmt.Sprint("changes=", changes), func(b *testing.B) {
			var used uint64
			for b.Loop() {
				used = memoryAfter(b, changes)
			}
			b.ReportMetric(float64(used)/(1<<20), "MiB")
		})
	}
}

func memoryAfter(b *testing.B, changes int) uint64 {
	store := coretest.NewStore()
	s := New(store)
	ctx, cancel := context.WithCancel(b.Context())
	ended := make(chan struct{})
	go func() { _ = s.Run(ctx); close(ended) }()
	for n := range changes {
		_, err := s.Update(ctx, core.Meta{Principal: "test", Verb: "test"}, func(tx *Tx) error {
			Configs.Put(tx, fmt.Sprint("c", n), core.Config{Format: 1, Name: "c", Data: make([]byte, 690_000)})
			return nil
		})
		if err != nil {
			b.Fatal(err)
		}
	}
	with := heap()
	cancel()
	<-ended
	runtime.KeepAlive(s)
	s = nil
	without := heap()
	runtime.KeepAlive(store)
	return with - without
}

// heap is how much memory is in use.
func heap() uint64 {
	runtime.GC()
	var m runtime.MemStats
	runtime.ReadMemStats(&m)
	return m.HeapAlloc
}
