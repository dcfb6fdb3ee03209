package driverhost

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/platform/nodesettings"
	"github.com/instarhq/instar/core/platform/pulse"
	"github.com/instarhq/instar/sdk"
	"github.com/instarhq/instar/sdk/launch"
)

// hangLimit is the number of consecutive timeouts of Configure after which the process is replaced.
const hangLimit = 3

// supervise keeps the target's process running until ctx ends, and leaves it running then. It starts after the first
// configuration.
func (t *target) supervise(ctx context.Context) {
	pause := backoff{first: t.host.timing.pause}
	var again <-chan time.Time
	var tried core.Digest // binary of the last attempt
	look := pulse.NewTicker(t.host.timing.look)
	defer look.Stop()
	for {
		select {
		case <-ctx.Done():
			t.attempted(int(^uint(0)>>1), core.Errorf(core.CodeUnavailable, "%s: the daemon is shutting down", t.key))
			return
		case <-t.wake:
			pause.reset()
		case <-again:
		case <-look.C:
			if again == nil || t.binary() == tried {
				continue
			}
			pause.reset() // a new binary was installed
		}
		tried = t.binary()
		stable, err := t.live(ctx)
		if ctx.Err() != nil {
			again = nil
			continue
		}
		var wait time.Duration // no pause after a long successful run, because clients need a killed data plane immediately
		if stable {
			pause.reset()
		} else {
			wait = pause.next()
		}
		t.count(&t.failures)
		t.log.Error("driver is down", "error", t.scrub(sentence(err)), "next_attempt", wait.Round(time.Millisecond))
		t.setStatus(func(s *core.Target) { s.Healthy, s.Reason = false, sentence(err) })
		again = time.After(wait)
	}
}

// binary returns the digest of the installed driver; empty: no usable binary.
func (t *target) binary() core.Digest {
	img, err := t.host.locate(t.key.kind, t.key.driver)
	if err != nil {
		return ""
	}
	return img.digest
}

// live starts a process and supervises it until it ends or must be replaced. stable reports whether it ran long enough
// to reset the back-off.
func (t *target) live(ctx context.Context) (stable bool, err error) {
	_, version := t.wanted()
	s, err := t.acquire(ctx)
	if err != nil {
		t.attempted(version, err)
		return false, err
	}
	s, err = t.stay(ctx, s)
	t.publish(nil)
	stable = !s.up.IsZero() && time.Since(s.up) > s.timing.stable
	if ctx.Err() != nil {
		s.leave()
		return stable, ctx.Err()
	}
	if hasCrashed := !s.up.IsZero() && !stable && !s.isDraining(); hasCrashed {
		t.isBad(s.path, s.digest, true, err)
	}
	if t.key.takesOver() {
		s.leave() // if it still runs, it may serve until its successor does
		return stable, errors.Join(err, t.forgetEnded(s))
	}
	if stopErr := s.stop(); stopErr != nil {
		return stable, errors.Join(err, stopErr)
	}
	return stable, errors.Join(err, t.forget(), t.sweep(""))
}

// stay configures the process and supervises it. It returns the last session, which is another one after an upgrade,
// and the reason of the end.
func (t *target) stay(ctx context.Context, s *session) (*session, error) {
	var pause backoff
	var retry <-chan time.Time
	hangs := 0
	configure := func() (err error) {
		retry = nil
		s, err = t.replaceUnfit(ctx, s)
		if err != nil {
			return err
		}
		err = t.configure(ctx, s)
		if errors.Is(err, context.DeadlineExceeded) {
			hangs++
		} else {
			hangs = 0
		}
		if err != nil {
			retry = time.After(pause.next())
		}
		if hangs >= hangLimit || (err != nil && ctx.Err() == nil && s.up.IsZero() && t.isBad(s.path, s.digest, false, err)) {
			return err
		}
		return nil
	}
	if err := configure(); err != nil {
		return s, err
	}
	look := pulse.NewTicker(t.host.timing.look)
	defer look.Stop()
	var deaf time.Time
	for {
		var err error
		select {
		case <-ctx.Done():
			return s, ctx.Err()
		case <-s.proc.Done():
			return s, fmt.Errorf("its process %d ended: %s", s.proc.State().PID, s.proc.Exit())
		case <-t.wake:
			err = configure()
		case <-retry:
			err = configure()
		case <-look.C:
			_ = launch.RotateLog(t.logPath()) // for drivers that do not; a missing log needs none
			deaf = t.ping(s, deaf)
			if !deaf.IsZero() && time.Since(deaf) > s.timing.deaf {
				err = fmt.Errorf("its process %d gave no sign of life for %s", s.proc.State().PID, s.timing.deaf)
				break
			}
			s, err = t.upgraded(ctx, s)
		}
		if err == nil && s.isDraining() {
			err = errHandedOver
		}
		if err != nil {
			return s, err
		}
	}
}

// configure applies the desired configuration to a process. After the first success, callers can use the process. A
// process that refuses a new configuration continues with the previous one, which is still right for its traffic or
// instances.
func (t *target) configure(ctx context.Context, s *session) error {
	config, version := t.wanted()
	err := t.send(ctx, s, config)
	if err == nil && s.up.IsZero() && t.key.takesOver() {
		defer t.endPredecessors(s)
	}
	if err != nil {
		s.setTrouble("configure", sentence(err))
		t.setStatus(func(st *core.Target) { st.Version, st.Scope = s.desc.Version, core.Scope(s.desc.Scope) })
	} else {
		s.setTrouble("configure", "")
		if s.up.IsZero() {
			t.beginFirst(ctx, s)
		}
	}
	t.refreshAny(s)
	t.attempted(version, Error(err))
	return err
}

// beginFirst is begin for a session that follows no configured one. It returns when the target's health is known.
func (t *target) beginFirst(ctx context.Context, s *session) {
	t.begin(s)
	t.host.group.Go(func() { t.endLost(ctx) })
	s.awaitHealth(ctx)
}

// begin makes a configured session the current one.
func (t *target) begin(s *session) {
	s.up = time.Now()
	t.publish(s)
	t.host.notify() // the description may have changed
	s.probes.Go(func() { t.probe(s) })
}

func (t *target) request(config []byte) sdk.ConfigureRequest {
	cfg := t.host.cfg
	return sdk.ConfigureRequest{
		Target: t.key.name, Node: cfg.Node, Cluster: cfg.Cluster, Generation: cfg.Generation,
		StateDir: t.stateDir(), Config: config,
	}
}

// publish replaces the current session.
func (t *target) publish(s *session) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.current = s
	if s != nil {
		t.driver, t.driverUp = s.public, s.up
		t.rememberAttributes(s)
	}
}

// refresh publishes the state of a session, if it is the current one.
func (t *target) refresh(s *session) {
	t.mu.Lock()
	current := t.current == s
	t.mu.Unlock()
	if current {
		t.refreshAny(s)
	}
}

func (t *target) refreshAny(s *session) {
	defer t.tellRepairs(s)
	t.setStatus(func(st *core.Target) {
		// Read the state under the lock. Two goroutines publish it, and an older state must not replace a newer one.
		health := t.scrubHealth(s.state())
		st.Version, st.Scope = s.desc.Version, core.Scope(s.desc.Scope)
		st.Healthy, st.Reason = health.Healthy, health.Reason
		st.Capacity = core.Resources{CPU: health.Capacity.CPU, Memory: health.Capacity.Memory}
		st.Unlimited = core.Unlimited{
			CPU: health.Attributes[sdk.UnlimitedCPU], Memory: health.Attributes[sdk.UnlimitedMemory],
		}
		st.NodeAddress, st.OpenAddress = health.Attributes[sdk.NodeAddress], health.Attributes[sdk.OpenAddress]
		st.Unsupported = core.Unsupported{
			Split: health.Attributes[sdk.UnsupportedSplit], Counts: health.Attributes[sdk.UnsupportedCounts],
			Freeze: health.Attributes[sdk.UnsupportedFreeze], Scan: health.Attributes[sdk.UnsupportedScan],
			Locks: health.Attributes[sdk.UnsupportedLocks], Projects: health.Attributes[sdk.UnsupportedProjects],
			Usage: health.Attributes[sdk.UnsupportedUsage], Secrets: health.Attributes[sdk.UnsupportedSecrets],
			Loopback: whyNoLoopback(&s.desc, health, t.config),
		}
		st.Unmounted = health.Attributes[sdk.Unmounted]
		if health.Healthy && st.Scope == core.ScopeCluster {
			st.Backend = core.Backend{
				Identity: nodesettings.WithoutPassword(health.Attributes[sdk.Identity]),
				Former:   nodesettings.WithoutPassword(health.Attributes[sdk.FormerIdentity]),
				Settings: digestSettings(s.public, t.config),
			}
		}
	})
}

// tellRepairs wakes the readers when a traffic driver has corrected a change from outside. The status of the target
// stays the same.
func (t *target) tellRepairs(s *session) {
	at := s.state().Attributes[sdk.Repaired]
	t.mu.Lock()
	isNew := at != "" && at != t.repaired
	t.repaired = at
	t.mu.Unlock()
	if isNew {
		t.host.notify()
	}
}
