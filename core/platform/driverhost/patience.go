package driverhost

import (
	"sync"
	"time"
)

// maxDoublings limits the growth of the time for a start. It gives a handshake 80 s instead of 10 s.
const maxDoublings = 3

// startPatience gives a binary more time for its start after each limit that it has missed. On a starved machine, a
// fixed limit would kill each attempt, and the attempts would add to the load. The zero value is ready to use.
type startPatience struct {
	mu     sync.Mutex
	missed map[string]int // by the path of the binary
}

// startAttempt is one start of a binary.
type startAttempt struct {
	handshake, describe time.Duration // its limits

	patience *startPatience
	path     string
	began    time.Time
	shortest time.Duration // of the limits of a first attempt
}

// begin returns the limits for the next start of a binary. The caller calls end.
func (p *startPatience) begin(path string, first *timing) *startAttempt {
	p.mu.Lock()
	defer p.mu.Unlock()
	doublings := p.missed[path]
	return &startAttempt{
		handshake: first.handshake << doublings, describe: first.describe << doublings,
		patience: p, path: path, began: time.Now(), shortest: min(first.handshake, first.describe),
	}
}

// end takes the result of the start. The limits are short again when a start would have met them.
func (a *startAttempt) end(err error) {
	p, took := a.patience, time.Since(a.began)
	p.mu.Lock()
	defer p.mu.Unlock()
	switch {
	case err == nil && took < a.shortest:
		delete(p.missed, a.path)
	case err != nil && took >= min(a.handshake, a.describe):
		if p.missed == nil {
			p.missed = map[string]int{}
		}
		p.missed[a.path] = min(p.missed[a.path]+1, maxDoublings)
	}
}
