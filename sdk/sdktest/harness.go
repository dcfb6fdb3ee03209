package sdktest

import (
	"time"

	"github.com/instarhq/instar/sdk"
	"github.com/instarhq/instar/sdk/internal/busy"
)

// Default time limits of the checks. Where the contract says "within a second", a check allows two, because the machine
// may be busy.
const (
	soon     = 2 * time.Second  // for a cancelled call to return, or a change of state to be reported
	patience = 30 * time.Second // for the work of a backend
)

// Harness has functions of a fixture that act on the backend or the driver's process, without the driver's API. All are
// optional. A check that needs a missing one is skipped and names it.
type Harness struct {
	// Stop stops the backend, or makes it unreachable. Start starts it and returns when it answers again. Running
	// instances may continue or end.
	Stop, Start func(T)
	// Slow delays every answer of the backend; 0 removes the delay.
	Slow func(T, time.Duration)
	// Foreign returns what the backend has that is not the driver's, such as a route that an operator has added. The
	// text is the same as long as nothing changes that.
	Foreign func(T) string
	// Log returns everything that the driver's processes have logged so far.
	Log func(T) string
	// Footprint counts the open files and children of the driver's process.
	Footprint func(T) int

	// Rounds is how often a check interrupts a call. Each round interrupts it later than the one before; the first does
	// at its start. A single round interrupts it in the middle. 0: 5.
	Rounds int
	// Patience is the time limit for work of the backend; 0: 30 seconds. Soon is the limit for operations that must
	// finish at once; 0: 2 seconds. The defaults grow on a busy machine.
	Patience, Soon time.Duration
	// Endurance is how long a request or a stop lasts in the checks that look for a fixed time limit in the driver;
	// 0: a tenth of Soon. With 10 seconds or more, the checks run that wait for a time limit of the contract, which takes
	// up to a minute.
	Endurance time.Duration
}

func (h *Harness) patience() time.Duration { return orElse(h.Patience, busy.Stretch(patience)) }
func (h *Harness) soon() time.Duration     { return orElse(h.Soon, busy.Stretch(soon)) }

// boundedPatience grows only a little on a busy machine. It is for checks in which a wrong driver uses all of the time.
func (h *Harness) boundedPatience() time.Duration {
	return min(h.patience(), orElse(h.Patience, 2*patience))
}

// aWhile is how long a check observes that a state does not change.
func (h *Harness) aWhile() time.Duration { return orElse(h.Soon, soon) }

func (h *Harness) endurance() time.Duration { return orElse(h.Endurance, h.aWhile()/10) }

// needsEndurance skips a check that waits for a time limit of the contract.
func (h *Harness) needsEndurance(t T) {
	t.Helper()
	if h.Endurance < 10*time.Second {
		t.Skipf("not run: it waits long, and the fixture has no Endurance of 10 seconds")
	}
}

func (h *Harness) rounds() int {
	if h.Rounds == 0 {
		return 5
	}
	return h.Rounds
}

// moment returns how long after its start a call is interrupted in the nth round, if it takes this long.
func (h *Harness) moment(n int, took time.Duration) time.Duration {
	if h.rounds() == 1 {
		return took / 2
	}
	return took * time.Duration(n) / time.Duration(h.rounds())
}

func orElse(d, otherwise time.Duration) time.Duration {
	if d == 0 {
		return otherwise
	}
	return d
}

// needsOutage skips the check if the harness cannot stop the backend.
func (h *Harness) needsOutage(t T) {
	t.Helper()
	if h.Stop == nil || h.Start == nil {
		t.Skipf("not run: the fixture has no Stop and Start of the backend")
	}
}

// outage stops the backend. The returned function starts it again, once; it also runs at the end of the check.
func (h *Harness) outage(t T, e *ending) (over func()) {
	t.Helper()
	h.needsOutage(t)
	down := true
	over = func() {
		if down {
			down = false
			h.Start(t)
		}
	}
	e.atEnd(over)
	h.Stop(t)
	return over
}

// commonFixture is the part of every fixture that the checks of sdk.Driver need.
type commonFixture struct {
	*Harness
	driver       sdk.Driver
	request      sdk.ConfigureRequest
	unconfigured func(T) sdk.Driver // nil: the harness has none
}

// fresh returns the driver of a new process that is not configured yet, with the same state directory.
func (f *commonFixture) fresh(t T) sdk.Driver {
	t.Helper()
	if f.unconfigured == nil {
		t.Skipf("not run: the fixture has no Unconfigured")
	}
	return f.unconfigured(t)
}
