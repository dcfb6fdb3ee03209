package driverhost

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/instarhq/instar/sdk"
)

// endNotice is the maximum delay between the end of a process's streams and the detection of its end.
const endNotice = 500 * time.Millisecond

// probe keeps a Probe stream open until the session ends.
func (t *target) probe(s *session) {
	var pause backoff
	for s.ctx.Err() == nil {
		err := t.probeOnce(s, pause.reset)
		select {
		case <-s.ctx.Done():
			return
		case <-s.proc.Done():
			return // the supervision has a better reason
		case <-time.After(endNotice):
		}
		s.setTrouble("probe", err.Error())
		t.refresh(s)
		s.probed()
		select {
		case <-s.ctx.Done():
		case <-time.After(pause.next()):
		}
	}
}

// probeOnce runs one stream until it ends, which is always an error. It cancels a stream without a first report after a
// timeout.
func (t *target) probeOnce(s *session, answered func()) error {
	ctx, cancel := context.WithCancelCause(s.ctx)
	defer cancel(nil)
	late := fmt.Errorf("it did not answer Probe within %s", s.timing.probe)
	first := time.AfterFunc(s.timing.probe, func() { cancel(late) })
	defer first.Stop()
	err := s.driver.Probe(ctx, func(h sdk.Health) error {
		first.Stop()
		answered()
		s.mu.Lock()
		s.health = h
		s.mu.Unlock()
		s.setTrouble("probe", "")
		t.refresh(s)
		s.probed()
		return nil
	})
	switch {
	case errors.Is(context.Cause(ctx), late):
		return late
	case err == nil:
		return errors.New("it ended Probe by itself")
	}
	return fmt.Errorf("Probe: %w", err)
}

// ping checks whether the process answers, and returns since when it has not.
func (t *target) ping(s *session, deaf time.Time) time.Time {
	ctx, cancel := context.WithTimeout(s.ctx, s.timing.ping)
	defer cancel()
	if err := s.proc.Ping(ctx); err != nil {
		if deaf.IsZero() {
			deaf = time.Now()
		}
		s.setTrouble("ping", "its process does not answer")
		t.refresh(s)
		return deaf
	}
	if !deaf.IsZero() {
		s.setTrouble("ping", "")
		t.refresh(s)
	}
	return time.Time{}
}
