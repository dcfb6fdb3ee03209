package driverhost

// Changed receives a value when the result of Targets or Drivers changes. It has one reader; others use Subscribe.
func (h *Host) Changed() <-chan struct{} { return h.changed }

// Subscribe returns a channel that receives a value when the result of Targets or Drivers changes, and a function that
// ends the subscription.
func (h *Host) Subscribe() (<-chan struct{}, func()) {
	c := make(chan struct{}, 1)
	h.mu.Lock()
	h.subscribers[c] = struct{}{}
	h.mu.Unlock()
	return c, func() {
		h.mu.Lock()
		delete(h.subscribers, c)
		h.mu.Unlock()
	}
}

// notify wakes all readers. A reader with a pending signal needs no second one.
func (h *Host) notify() {
	h.mu.Lock()
	defer h.mu.Unlock()
	wake(h.changed)
	for c := range h.subscribers {
		wake(c)
	}
}

func wake(c chan struct{}) {
	select {
	case c <- struct{}{}:
	default:
	}
}
