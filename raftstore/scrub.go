package raftstore

import (
	"sync/atomic"
	"time"
)

// In the background, a store checks its state file, repairs it from other nodes, packs old records, and gives free
// space back. Each node does that alone, and writes nothing to the log.

const (
	// scrubEvery is the time between two checks. Each start begins one, too.
	scrubEvery = 24 * time.Hour
	// packRetry is the pause after packing has failed, usually for lack of space.
	packRetry = 10 * time.Minute
	// yieldEvery keeps two damaged nodes from passing the leadership back and forth all the time.
	yieldEvery = time.Minute

	// After each step, the work rests as long as the step took. While more than busyRecords records are committed per
	// second, it rests busyRest times as long, but at most longestRest.
	busyRecords = 20
	busyRest    = 24
	longestRest = 10 * time.Second
)

// scrubber is the state of the background work.
type scrubber struct {
	mayPack atomic.Pointer[func() error]
	waiting atomic.Int32 // callers that wait for the background work, which then does not rest

	// Only runScrubber uses these.
	checked    time.Time // zero: a check is due
	mayBeLoose bool      // the file may have many free pages
	packFailed time.Time
	yielded    time.Time
}

// PackIf lets the store pack old records while check returns nil, which must mean that all members can read
// fsm.FormatPacked. While it returns an error, the store also refuses restores and holes that need that format. Without
// this call, the store packs nothing and refuses nothing.
func (s *Store) PackIf(check func() error) { s.scrubber.mayPack.Store(&check) }

func (s *Store) checkPackedFormat() error {
	if check := s.scrubber.mayPack.Load(); check != nil {
		return (*check)()
	}
	return nil
}

func (s *Store) runScrubber() {
	ticker := time.NewTicker(s.config.watchEvery)
	defer ticker.Stop()
	for {
		if s.isScrubDue() {
			s.scrub()
		}
		s.yieldIfUnusable()
		s.pack()

		select {
		case <-s.stopping.Done():
			return
		case <-ticker.C:
		}
	}
}

func (s *Store) isScrubDue() bool {
	// By the wall clock, because the time of a suspended machine counts, too.
	if time.Since(s.scrubber.checked).Abs() >= scrubEvery {
		return true
	}

	// Known damage needs no new check until a node has supplied records.
	if s.machine.Damage().Err() != nil {
		hasChanged, _ := s.machine.Refill(s.stopping, s.peers()...) // it is repeated
		return hasChanged
	}

	select {
	case <-s.machine.Suspicion():
		return true
	default:
		return false
	}
}

func (s *Store) scrub() {
	began := time.Now()
	s.scrubber.checked = time.Time{}
	result, err := s.mend(s.stopping, s.newRest())
	if err != nil {
		if s.stopping.Err() == nil {
			s.config.Logger.Info("the check of the store was interrupted, and will be repeated", "error", err)
		}
		return
	}

	s.scrubber.checked, s.scrubber.mayBeLoose = time.Now().Round(0), true
	if result.Left.Err() == nil && s.Seq() > 0 {
		s.config.Logger.Info("the store is checked", "records", s.Seq(), "took", time.Since(began).Round(time.Millisecond))
	}
}

// yieldIfUnusable lets another voter lead if this one cannot read its current objects. A leader saves the state for
// backups, and sends it to new members.
func (s *Store) yieldIfUnusable() {
	mustYield := s.config.Forward != nil && s.IsLeader() && !s.machine.Damage().IsUsable()
	if !mustYield || time.Since(s.scrubber.yielded) < yieldEvery {
		return
	}
	if err := s.TransferLeadership(s.stopping, ""); err != nil {
		s.config.Logger.Debug("a leader with a damaged store finds no successor", "error", err)
		return
	}
	s.scrubber.yielded = time.Now()
}

func (s *Store) pack() {
	b := &s.scrubber
	isAllowed := b.mayPack.Load() != nil && s.checkPackedFormat() == nil
	isSound := !b.checked.IsZero() && s.machine.Damage().IsUsable()
	if !isAllowed || !isSound || time.Since(b.packFailed) < packRetry {
		return
	}

	if err := s.packAndCompact(); err != nil && s.stopping.Err() == nil {
		b.packFailed = time.Now()
		s.config.Logger.Warn("the store cannot be made smaller now", "retry_in", packRetry, "error", err)
	}
}

func (s *Store) packAndCompact() error {
	records, err := s.machine.Pack(s.stopping, s.newRest())
	if records > 0 {
		s.scrubber.mayBeLoose = true
		s.config.Logger.Debug("old records are packed", "records", records)
	}
	if err != nil || !s.scrubber.mayBeLoose {
		return err
	}

	freed, err := s.machine.Compact(s.stopping)
	if freed > 0 {
		s.config.Logger.Info("the state file is compacted", "freed_mib", freed>>20)
	}
	s.scrubber.mayBeLoose = err != nil
	return err
}

// newRest returns the pause between the steps of background work.
func (s *Store) newRest() func() {
	worked := time.Now()
	counted, seq := worked, s.Seq()
	return func() {
		pause := time.Since(worked)
		if float64(s.Seq()-seq) > 1+busyRecords*time.Since(counted).Seconds() {
			pause *= busyRest
		}
		counted, seq = time.Now(), s.Seq()

		if s.scrubber.waiting.Load() == 0 {
			select {
			case <-time.After(min(pause, longestRest)):
			case <-s.stopping.Done():
			}
		}
		worked = time.Now()
	}
}
