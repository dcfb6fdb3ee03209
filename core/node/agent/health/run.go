package health

import (
	"context"
	"math/rand/v2"
	"sync"
	"time"

	"github.com/instarhq/instar/core"
)

// RunningFor is the time after which a running instance without checks is healthy.
const RunningFor = 5 * time.Second

// Subject is the instance that Run checks.
type Subject struct {
	Checks    []core.HealthCheck
	Addresses map[string]string // port name → host:port
	Routes    []core.RouteSpec
	// Command performs one probe of a check with a command.
	Command func(ctx context.Context, check core.HealthCheck) error
	Last    Verdict  // the verdict that was reported before a restart, or zero
	Awaited bool     // requests wait for it, so it is probed often until a probe passes
	Freezes *Freezes // nil: it is never frozen
	Backend Backend  // nil: it runs on this node
	// AllowLoopback and AllowClosed return the prober for a check with that attribute.
	AllowLoopback, AllowClosed func(port string, probe Prober) Prober
}

// Run performs the checks of an instance until ctx ends. It calls changed with every new verdict, one call at a time.
// The instance is healthy when all checks pass.
func Run(ctx context.Context, subject Subject, changed func(Verdict)) {
	if len(subject.Checks) == 0 {
		runUnchecked(ctx, subject.Last, changed)
		return
	}
	if len(subject.Checks) == 1 { // the most frequent case needs no additional goroutine
		runCheck(ctx, subject.Checks[0], subject, changed)
		return
	}
	j := newJury(subject, changed)
	var wg sync.WaitGroup
	for i, check := range subject.Checks {
		wg.Go(func() { runCheck(ctx, check, subject, func(v Verdict) { j.say(i, v) }) })
	}
	wg.Wait()
}

func runUnchecked(ctx context.Context, last Verdict, changed func(Verdict)) {
	if last.Healthy {
		return
	}
	select {
	case <-time.After(RunningFor):
		changed(Verdict{Healthy: true})
	case <-ctx.Done():
	}
}

func runCheck(ctx context.Context, check core.HealthCheck, subject Subject, changed func(Verdict)) {
	probe, err := NewProber(check, subject)
	if err != nil {
		changed(Verdict{Reason: err.Error()})
		return
	}
	if check.AllowLoopback {
		probe = subject.AllowLoopback(check.Port, probe)
	}
	if subject.Backend != nil {
		probe = newRemoteProber(subject, probe)
	}
	if check.AllowClosed {
		probe = subject.AllowClosed(check.Port, probe)
	}
	m := NewMachine(check, subject.Last, time.Now())
	m.awaited = subject.Awaited
	loop(ctx, m, subject.Freezes.exclude(probe), changed)
}

// loop probes until ctx ends. After a restart, the first probe of a healthy instance is at a random time in the
// interval, so that the probes of many instances are spread.
func loop(ctx context.Context, m *Machine, probe Prober, changed func(Verdict)) {
	var delay time.Duration
	if m.Verdict().Healthy {
		delay = rand.N(max(m.check.Interval.Std(), minDelay))
	}
	timer := time.NewTimer(delay)
	defer timer.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-timer.C:
		}
		err := probe(ctx)
		if ctx.Err() != nil {
			return // the result does not concern the instance
		}
		now := time.Now()
		if m.Observe(now, err) {
			changed(m.Verdict())
		}
		delay := m.Next(now)
		if m.Verdict().Healthy {
			delay = shared(now.Sub(epoch), delay)
		}
		timer.Reset(delay)
	}
}

// epoch is the start of the common times for probes of healthy instances.
var epoch = time.Now()

// shared moves a probe to the nearest common time. There are four in an interval, at most one every 250 ms. An idle
// daemon spends more on waking up than on probes: with common times, ten instances wake it four times a second instead
// of ten. The first probe of each instance is at a random time, which spreads them.
func shared(since, delay time.Duration) time.Duration {
	beat := min(delay/4, 250*time.Millisecond)
	if beat < minDelay {
		return delay
	}
	return max((since+delay).Round(beat)-since, minDelay)
}

// jury combines the verdicts of several checks.
type jury struct {
	changed func(Verdict)

	mu       sync.Mutex
	verdicts []Verdict
	last     Verdict
}

func newJury(subject Subject, changed func(Verdict)) *jury {
	j := &jury{changed: changed, last: subject.Last, verdicts: make([]Verdict, len(subject.Checks))}
	for i := range j.verdicts {
		j.verdicts[i] = subject.Last
	}
	return j
}

func (j *jury) say(i int, v Verdict) {
	j.mu.Lock()
	defer j.mu.Unlock()
	j.verdicts[i] = v
	joined := Verdict{Healthy: true}
	for _, v := range j.verdicts {
		if v.Healthy {
			continue
		}
		joined.Unreached = v.Unreached && (joined.Healthy || joined.Unreached)
		joined.Healthy = false
		if joined.Reason == "" {
			joined.Reason = v.Reason
		}
	}
	if joined != j.last {
		j.last = joined
		j.changed(joined)
	}
}
