package driverhost

// Changed receives a value when the result of Targets or Drivers changes. It has one reader.
func (h *Host) Changed() <-chan struct{} { return h.changed }

// notify wakes the reader. A pending signal needs no second one.
func (h *Host) notify() { wake(h.changed) }

func wake(c chan struct{}) {
	select {
	case c <- struct{}{}:
	default:
	}
}
