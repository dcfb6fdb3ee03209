package driverhost

import "time"

// Patient uses long timeouts for busy machines, and short intervals.
func (c Config) Patient() Config {
	c.timing = defaultTiming
	c.timing.handshake, c.timing.describe, c.timing.configure = time.Minute, time.Minute, time.Minute
	c.timing.probe, c.timing.ping, c.timing.attach = time.Minute, time.Minute, time.Minute
	c.timing.look = 200 * time.Millisecond
	return c
}

// Impatient uses short timeouts for drivers that hang, which are still sufficient for working drivers.
func (c Config) Impatient() Config {
	c = c.Patient()
	c.timing.handshake, c.timing.describe, c.timing.configure = 15*time.Second, 10*time.Second, 10*time.Second
	c.timing.probe, c.timing.ping, c.timing.deaf = 10*time.Second, 5*time.Second, 5*time.Second
	c.timing.stop = 5 * time.Second
	return c
}

// SoundAtOnce treats every started driver as working.
func (c Config) SoundAtOnce() Config {
	c.timing.stable = time.Nanosecond
	return c
}

// Resigned does not retry after a failed start.
func (c Config) Resigned() Config {
	c.timing.pause = 24 * time.Hour
	return c
}

// Hasty gives the first start of a driver one second.
func (c Config) Hasty() Config {
	c = c.Patient()
	c.timing.handshake, c.timing.pause = time.Second, time.Millisecond
	return c
}
