package secrets

import (
	"sync"
	"time"
)

// holdLingers is how long a hold lasts after its release. In that time the state shows the restore, and Run rests.
const holdLingers = time.Minute

// holds counts the restores that rely on the keys of this node.
type holds struct {
	mu       sync.Mutex
	open     int
	released time.Time
}

// Hold stops this node from destroying keys. A restore needs that between its check of the keys and its end: a rotation
// in that time would destroy the keys of the snapshot. The other voters fetch what they have destroyed meanwhile.
func (k *Service) Hold() (release func()) {
	h := &k.holds
	h.mu.Lock()
	defer h.mu.Unlock()
	h.open++
	return func() {
		h.mu.Lock()
		defer h.mu.Unlock()
		h.open, h.released = h.open-1, k.cfg.Now()
	}
}

func (h *holds) isActive(now time.Time) bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.open > 0 || now.Sub(h.released) < holdLingers
}
