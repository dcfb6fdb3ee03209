package driverhost

import (
	"context"
	"errors"
	"fmt"
	"os"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/plugins/traffic/proxy/handover"
	"github.com/instarhq/instar/sdk"
	"github.com/instarhq/instar/sdk/launch"
)

// The process of a traffic driver may be the data plane, which serves also while it does not answer the daemon. So it
// ends only after a successor was configured, or when it hangs and keeps a working successor from taking over. A
// process that has handed over and drains its connections ends by itself.

// errHandedOver ends the session with a process whose successor has taken over later than the daemon waited for it.
var errHandedOver = errors.New("its process has handed over to another one")

// isDraining reports whether the process has handed over to a successor.
func (s *session) isDraining() bool { return handover.IsDraining(s.proc.State().Dir) }

// mayServe reports whether a process runs and has not handed over.
func (l *launched) mayServe() bool { return l != nil && l.Alive() && !handover.IsDraining(l.Dir) }

// acquireDataPlane is acquire for traffic drivers. The other processes of the target end after the first Configure.
func (t *target) acquireDataPlane(ctx context.Context) (*session, error) {
	r := t.readRecord()
	s := t.reattach(ctx, r)
	hasFailed := s != nil && t.upgrade.failed && s.digest == t.upgrade.digest
	if hasFailed || s != nil && t.hangs(ctx, s) {
		s.leave()
		s = nil
	}
	if s != nil && r.Next == nil {
		return s, nil // the record is current, and the disk may be full
	}
	if s == nil {
		if err := ctx.Err(); err != nil {
			return nil, err
		}
		var err error
		s, err = t.launchSuccessor(ctx, r)
		if err != nil {
			return nil, err
		}
	}
	if err := t.writeRecord(s.launched(), nil); err != nil {
		t.log.Error("the next daemon cannot attach to the driver, and will replace it", "error", err)
	}
	return s, nil
}

// hangs reports whether a process does not answer Configure.
func (t *target) hangs(ctx context.Context, s *session) bool {
	config, _ := t.wanted()
	return errors.Is(t.send(ctx, s, config), context.DeadlineExceeded)
}

// launchSuccessor launches a process, and lets it take over from the one in the record if that still runs.
func (t *target) launchSuccessor(ctx context.Context, r record) (*session, error) {
	old := r.Current
	if !old.mayServe() {
		old = r.Next
	}
	next, err := t.launch(ctx)
	if err != nil || !old.mayServe() {
		return next, err
	}
	if err := t.writeRecord(old, next.launched()); err != nil {
		return nil, errors.Join(err, next.stop())
	}
	return t.succeed(ctx, old, next)
}

// succeed configures next until it has taken over from a process that did not answer. It returns the session to
// continue with, which is one with the old process if that answers again first.
func (t *target) succeed(ctx context.Context, old *launched, next *session) (*session, error) {
	pause := backoff{first: t.host.timing.pause}
	for began := time.Now(); ; {
		config, version := t.wanted()
		err := t.send(ctx, next, config)
		if ctx.Err() != nil {
			next.leave() // the next daemon continues with the record
			return nil, ctx.Err()
		}
		if err == nil || !old.mayServe() {
			return next, nil
		}
		if s := t.attach(ctx, old); s != nil {
			if !t.hangs(ctx, s) && !s.isDraining() {
				if err := next.stop(); err != nil {
					t.log.Error("ending a process that has not taken over", "error", err)
				}
				return s, nil
			}
			s.leave()
		}
		if sdk.CodeOf(err) == sdk.CodeInvalidConfig || next.proc.Exit() != "" {
			// it would not serve without the old one either
			return nil, errors.Join(err, next.stop(), os.RemoveAll(next.proc.State().Dir))
		}
		if time.Since(began) > t.host.timing.deaf && ctx.Err() == nil && t.answers(ctx, next) {
			return next, t.endHung(old, next)
		}
		t.reportSuccession(version,
			fmt.Errorf("its process %d does not answer, and a new one cannot take over yet: %w", old.PID, err))
		select {
		case <-time.After(pause.next()):
		case <-ctx.Done():
		}
	}
}

func (t *target) reportSuccession(version int, err error) {
	t.setStatus(func(s *core.Target) { s.Healthy, s.Reason = false, sentence(err) })
	t.attempted(version, Error(err))
}

// answers reports whether a process answers. If it does, a lack of CPU time is not the reason why another one is
// silent.
func (t *target) answers(ctx context.Context, s *session) bool {
	ctx, cancel := context.WithTimeout(ctx, s.timing.ping)
	defer cancel()
	return s.proc.Ping(ctx) == nil
}

// endHung ends a process that neither answers nor hands over, so that next gets its listeners.
func (t *target) endHung(old *launched, next *session) error {
	t.log.Error("the driver neither answers nor hands over; ending it", "pid", old.PID, "waited", t.host.timing.deaf)
	ctx, cancel := context.WithTimeout(context.Background(), t.host.timing.stop/3)
	defer cancel()
	err := launch.Terminate(ctx, old.State)
	if err != nil {
		next.leave()
	}
	return err
}

// endPredecessors ends the other processes of a target, after s has taken over.
func (t *target) endPredecessors(s *session) {
	if err := t.sweep(s.proc.State().Dir); err != nil {
		t.log.Error("clearing what earlier processes left", "error", err)
	}
}

// forgetEnded deletes the files of a process if it has ended. The record stays if it names another one that may serve.
func (t *target) forgetEnded(s *session) error {
	state := s.proc.State()
	if state.Alive() {
		return nil
	}
	_ = os.Remove(state.Socket) // remains only after a killed process
	if t.readRecord().Next.mayServe() {
		return nil
	}
	return errors.Join(t.forget(), os.RemoveAll(state.Dir))
}
