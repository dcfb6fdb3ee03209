package loop

import (
	"sync"
	"sync/atomic"
	"time"
)

// Metrics counts what the loops have done since the daemon started. The zero value is ready for use.
type Metrics struct {
	mu    sync.Mutex
	loops map[string]*counters
}

// Figures are the metrics of one loop. A step of a Queue counts as a round.
type Figures struct {
	Rounds     uint64
	Errors     uint64        // rounds that have failed
	Duration   time.Duration // of all rounds
	Undeclared uint64        // writes of kinds that the loop has not declared
}

type counters struct {
	rounds, errors, undeclared atomic.Uint64
	duration                   atomic.Int64
}

// Figures returns the figures of all loops, by name.
func (m *Metrics) Figures() map[string]Figures {
	m.mu.Lock()
	defer m.mu.Unlock()
	all := make(map[string]Figures, len(m.loops))
	for name, c := range m.loops {
		all[name] = Figures{
			Rounds: c.rounds.Load(), Errors: c.errors.Load(),
			Duration: time.Duration(c.duration.Load()), Undeclared: c.undeclared.Load(),
		}
	}
	return all
}

func (m *Metrics) of(loop string) *counters {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.loops == nil {
		m.loops = map[string]*counters{}
	}
	if m.loops[loop] == nil {
		m.loops[loop] = &counters{}
	}
	return m.loops[loop]
}

// count adds a round that has just ended.
func (c *counters) count(began time.Time, err error) {
	c.rounds.Add(1)
	c.duration.Add(int64(time.Since(began)))
	if err != nil {
		c.errors.Add(1)
	}
}
