package host

import (
	"os"
	"strings"
	"syscall"
	"time"
)

// keepTimerAlive sends a kernel a timer interrupt every second, until off is closed. Its console begins at that offset.
//
// On a busy machine, User-Mode Linux can lose the signal of its timer. Only the handler of that signal sets the timer
// again, so the guest's time stands still for good. One interrupt too many does no harm.
func (m *Machine) keepTimerAlive(kernel *os.Process, offset int, off <-chan struct{}) {
	ticker := time.NewTicker(time.Second)
	defer ticker.Stop()

	hasHandler := false // before that, the signal would end the kernel
	for {
		select {
		case <-off:
			return
		case <-ticker.C:
		}

		if !hasHandler {
			console := m.Console()
			hasHandler = len(console) > offset && strings.Contains(console[offset:], "Welcome to") // systemd has started
			continue
		}
		_ = kernel.Signal(syscall.SIGALRM) // fails if the kernel has just ended
	}
}
