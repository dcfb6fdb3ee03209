package driverhost

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"strings"
	"time"

	"github.com/instarhq/instar/core"
)

// upgradePlan has the results for a new binary, so that a faulty one is not started every few seconds.
type upgradePlan struct {
	digest  core.Digest // the binary on disk, if it is not the running one
	since   time.Time   // when it was found
	pause   backoff
	next    time.Time // time of the next attempt
	failed  bool      // it could not take over; until then, launches use the previous binary if there is one
	crashes int       // number of consecutive crashes soon after a start
}

// upgraded replaces the process if the binary on disk, the proxy or the CAs have changed, and returns the current
// session. If the new binary is not accepted or does not work, the old process continues or is started again, and the
// target's status has the reason. An error means that there is no process.
func (t *target) upgraded(ctx context.Context, s *session) (*session, error) {
	img, err := t.host.locate(t.key.kind, t.key.driver)
	if err != nil {
		if t.isPinned() {
			t.setOutdated(fmt.Sprintf("version %s (%s) still runs, but %s", s.desc.Version, s.digest.Short(), sentence(err)))
		}
		return s, nil // a missing binary is being installed now, or the next launch reports it
	}
	if img.digest == s.digest && !t.hasOldOutbound(s) {
		t.setOutdated("")
		t.settle(s)
		return s, nil
	}
	if t.upgrade.digest != img.digest {
		t.upgrade = upgradePlan{digest: img.digest, since: time.Now()}
	}
	if time.Now().Before(t.upgrade.next) || t.hasGivenUp() || t.isWorking(s) {
		return s, nil
	}
	next, err := t.replace(ctx, s, img)
	if ctx.Err() != nil {
		return cmp.Or(next, s), nil //nolint:nilerr // the next daemon continues with the record
	}
	if err == nil {
		t.upgrade = upgradePlan{digest: img.digest}
		t.setOutdated("")
		return next, nil
	}
	wait := t.upgrade.pause.next()
	if t.upgrade.failed {
		wait *= 10 // every attempt interrupts the calls of the driver
	}
	t.upgrade.next = time.Now().Add(wait)
	if img.digest == s.digest && next != nil {
		t.setOutdated("the driver cannot restart with the node's new proxy or CA: " + sentence(err))
		return next, nil
	}
	t.log.Error("the driver's binary has changed, and cannot take over", "error", t.scrub(sentence(err)),
		"next_attempt", wait)
	if next == nil {
		return s, err
	}
	t.setOutdated(fmt.Sprintf("old version %s (%s) still runs because the new binary %s cannot take over: %s%s",
		next.desc.Version, next.digest.Short(), img.digest.Short(), strings.TrimSuffix(sentence(err), "."),
		t.rollbackHint(img.path)))
	return next, nil
}

// hasOldOutbound reports whether a process has another proxy or other CAs than the daemon. It has read them at its
// start, so only a new process follows.
func (t *target) hasOldOutbound(s *session) bool {
	return t.host.cfg.Outbound != "" && s.outbound != t.host.cfg.Outbound
}

// hasGivenUp reports whether this daemon tries the new binary no more. Each crash of a data plane costs requests.
func (t *target) hasGivenUp() bool { return t.key.takesOver() && t.upgrade.crashes >= crashLimit }

// isWorking reports whether an upgrade must wait, because it would interrupt long calls such as the transfer of an
// artifact.
func (t *target) isWorking(s *session) bool {
	return !t.key.takesOver() && s.working.Load() > 0 && time.Since(t.upgrade.since) < s.timing.patience
}

// takesOver reports whether a new process is configured while the old one runs. A traffic driver takes over from the
// running process, so that no connection is refused. Other drivers may lock their state, so the old process must end
// first.
func (k targetKey) takesOver() bool { return k.kind == core.DriverTraffic }

// replace launches the new binary while the old process runs, so that a binary that does not start has no effect. Then
// the new process replaces the old one. replace returns the current session. Until the end, the record names both
// processes, so that the next daemon finds the right one after a crash.
func (t *target) replace(ctx context.Context, old *session, img image) (*session, error) {
	if err := t.host.checkAccepted(t.key.kind, t.key.driver, img); err != nil {
		return old, err
	}
	if img.digest != old.digest {
		if err := t.keepBinary(old); err != nil {
			return old, fmt.Errorf("keeping the old binary for the case that the new one fails: %w", err)
		}
	}
	next, err := t.launchImage(ctx, img)
	if err != nil {
		return old, err
	}
	if err := t.writeRecord(old.launched(), next.launched()); err != nil {
		return old, t.discard(old, next, err)
	}
	if t.key.takesOver() {
		return t.takeOver(ctx, old, next)
	}
	return t.exchange(ctx, old, next)
}

// discard ends a new process that has not taken over.
func (t *target) discard(old, next *session, err error) error {
	return errors.Join(err, next.stop(), t.writeRecord(old.launched(), nil), os.RemoveAll(next.proc.State().Dir))
}

// takeOver configures the new process while the old one serves, and then retires the old one.
func (t *target) takeOver(ctx context.Context, old, next *session) (*session, error) {
	t.keepConnections(ctx, old, next)
	release := old.holdHealth()
	config, version := t.wanted()
	if err := t.send(ctx, next, config); err != nil {
		release()
		t.refresh(old)
		err = fmt.Errorf("the new process: %w", err)
		if ctx.Err() != nil || old.isDraining() {
			next.leave() // it may serve already; acquire continues with the record
			return old, err
		}
		return old, t.discard(old, next, err)
	}
	t.switchTo(ctx, old, next)
	t.attempted(version, nil)
	t.retire(old)
	t.finishUpgrade(old, next)
	return next, nil
}

// exchange ends the old process before it configures the new one. Calls wait during that time. If the new one fails,
// the old binary is launched again.
func (t *target) exchange(ctx context.Context, old, next *session) (*session, error) {
	defer t.holdCalls()()
	t.retire(old)
	config, version := t.wanted()
	err := t.send(ctx, next, config)
	if ctx.Err() != nil {
		return next, ctx.Err()
	}
	if err == nil {
		t.switchTo(ctx, old, next)
		t.attempted(version, nil)
		t.finishUpgrade(old, next)
		return next, nil
	}
	t.upgrade.failed = true
	err = errors.Join(fmt.Errorf("the new process: %w", err), next.stop())
	back, backErr := t.launch(ctx)
	if backErr != nil {
		return nil, errors.Join(err, fmt.Errorf("the old binary does not start again: %w", backErr))
	}
	back.inherit(old)
	if recordErr := t.writeRecord(back.launched(), nil); recordErr != nil {
		t.log.Error("after a failed upgrade", "error", recordErr) // the sweep of the next daemon ends it
	}
	if configureErr := t.configure(ctx, back); configureErr != nil {
		t.log.Error("the old binary is back, and refuses its configuration", "error", configureErr)
	}
	return back, err
}

// switchTo makes a configured process the current one.
func (t *target) switchTo(ctx context.Context, old, next *session) {
	if old.up.IsZero() { // it has no health that next could inherit
		t.beginFirst(ctx, next)
		return
	}
	next.inherit(old)
	t.begin(next)
}

func (t *target) finishUpgrade(old, next *session) {
	t.refresh(next)
	t.log.Info("upgraded", "from", old.desc.Version, "to", next.desc.Version, "pid", next.proc.State().PID)
	if err := t.writeRecord(next.launched(), nil); err != nil {
		t.log.Error("after an upgrade", "error", err) // the record still names both, and the next daemon prefers the new one
	}
	if err := t.sweep(next.proc.State().Dir); err != nil {
		t.log.Error("clearing what the old process left", "error", err)
	}
}

// retire ends a process that gets no new calls. It ends the streams immediately, because the new process has them, too.
// It ends the process after the running calls, unless the process drains its connections and then ends by itself.
func (t *target) retire(old *session) {
	old.cancel()
	idle := make(chan struct{})
	go func() {
		old.calls.Wait()
		close(idle)
	}()
	select {
	case <-idle:
	case <-time.After(old.timing.drain):
		t.log.Warn("calls to the old process did not end in time", "timeout", old.timing.drain)
	}
	if old.isDraining() {
		t.log.Info("the old process continues until its connections have ended", "pid", old.proc.State().PID)
		old.leave()
		return
	}
	if err := old.stop(); err != nil {
		t.log.Error("ending the old process", "error", err)
	}
}

// holdCalls makes new calls wait until the returned function is called.
func (t *target) holdCalls() (release func()) {
	gate := make(chan struct{})
	t.mu.Lock()
	t.gate = gate
	t.mu.Unlock()
	return func() {
		t.mu.Lock()
		t.gate = nil
		t.mu.Unlock()
		close(gate)
	}
}

// setOutdated publishes why an old version runs; empty: the binary on disk runs.
func (t *target) setOutdated(why string) {
	t.mu.Lock()
	t.outdated = why
	t.mu.Unlock()
	t.setStatus(func(*core.Target) {})
}
