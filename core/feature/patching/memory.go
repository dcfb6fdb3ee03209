package patching

import (
	"sync"
	"time"
)

// memory is what the rounds and jobs of one term remember. It only saves work.
type memory struct {
	mu    sync.Mutex
	times map[string]time.Time
	told  map[string]string
}

func newMemory() *memory { return &memory{times: map[string]time.Time{}, told: map[string]string{}} }

// timeOf returns the time that setTime stored, or zero if this leader has stored none.
func (m *memory) timeOf(what, name string) time.Time {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.times[what+"/"+name]
}

func (m *memory) setTime(what, name string, at time.Time) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.times[what+"/"+name] = at
}

// isNews reports whether a text is not empty and differs from the last one with the same name.
func (m *memory) isNews(name, text string) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	was := m.told[name]
	m.told[name] = text
	return text != "" && text != was
}
