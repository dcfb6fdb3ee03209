package driverhost

import "time"

// timing has all intervals and timeouts of the supervision. They are not configurable; only tests change them.
type timing struct {
	handshake time.Duration // from the launch to the connection
	describe  time.Duration
	configure time.Duration
	probe     time.Duration // for the first report
	ping      time.Duration
	attach    time.Duration
	// pause is the delay between the first two attempts to start a driver.
	pause time.Duration
	// look is the interval at which the process and its binary are checked.
	look time.Duration
	// deaf is the time without an answer after which a process is replaced. It is long, because a replacement interrupts
	// a data plane that may still work while the machine has too little CPU time.
	deaf time.Duration
	// stop is the time between SIGTERM and SIGKILL.
	stop time.Duration
	// drain is the maximum duration of calls to an old process after a new one has taken over.
	drain time.Duration
	// stable is the running time after which a driver's earlier failures are forgotten. After a later failure it is
	// restarted immediately.
	stable time.Duration
	// patience is the time for which an upgrade that interrupts calls waits until no long one is running.
	patience time.Duration
}

var defaultTiming = timing{
	handshake: 10 * time.Second, describe: 5 * time.Second, configure: 30 * time.Second, probe: 10 * time.Second,
	ping: 5 * time.Second, attach: 10 * time.Second, look: 5 * time.Second, deaf: time.Minute,
	pause: time.Second, stop: 30 * time.Second, drain: 30 * time.Second, stable: time.Minute,
	patience: 10 * time.Minute,
}
