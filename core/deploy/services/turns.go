package services

import (
	"sync"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/state"
)

const (
	// minTurns is how many services may replace drifted instances at the same time; with more nodes, one for each node.
	// Without a limit, a change of a file that all services use would replace the instances of all services at once.
	minTurns = 4
	// maxTurn is how long others wait for a service whose replacements do not become healthy.
	maxTurn = 5 * time.Minute
)

var nodeCount = state.Derive(func(r state.Reader) (n int) {
	for range state.Nodes.All(r) {
		n++
	}
	return n
}, core.KindNode)

// turns limits how many services replace drifted instances at the same time.
type turns struct {
	call func(service string) // called when a waiting service may have its turn

	mu      sync.Mutex
	since   map[string]time.Time
	waiting map[string]struct{}
}

func newTurns(call func(string)) *turns {
	return &turns{call: call, since: map[string]time.Time{}, waiting: map[string]struct{}{}}
}

// has reports whether a service may replace drifted instances now. A service without drift ends its turn.
func (t *turns) has(service string, drift bool, nodes int, now time.Time) bool {
	if !drift {
		t.end(service)
		return true
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	if _, mine := t.since[service]; mine {
		return true
	}
	others := 0
	for _, since := range t.since {
		if now.Sub(since) < maxTurn {
			others++
		}
	}
	if others >= max(minTurns, nodes) {
		t.waiting[service] = struct{}{}
		return false
	}
	delete(t.waiting, service)
	t.since[service] = now
	return true
}

// end ends the turn of a service, and calls those that wait.
func (t *turns) end(service string) {
	t.mu.Lock()
	_, mine := t.since[service]
	delete(t.since, service)
	delete(t.waiting, service)
	var waiting []string
	if mine {
		for name := range t.waiting {
			waiting = append(waiting, name)
		}
	}
	t.mu.Unlock()
	for _, name := range waiting {
		t.call(name)
	}
}
