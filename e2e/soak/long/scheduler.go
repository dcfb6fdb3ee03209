package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/instarhq/instar/sdk/kit/english"
)

const (
	// silence is the longest time without a line.
	silence = time.Minute

	// glance is how long the processors are watched before a job joins others. In that time, the last one that began
	// has started its daemons.
	glance = 4 * time.Second

	// fullLoad is the share of the processors' time at which no job joins others. The rest is for their peaks.
	fullLoad = 0.7
)

// scheduler begins jobs in their order, while it has places, idle processors and time for them.
type scheduler struct {
	out            io.Writer
	places         int           // how many jobs run at once, at most
	budget         time.Duration // no job begins later; 0: no limit
	overtime       time.Duration // first attempts are ended this long after the budget
	stopsAtFailure bool          // no job begins after one has failed twice
	triesOnce      bool          // no job gets a second attempt

	execute func(context.Context, job) result
	record  func(job, result) error
	load    func() float64 // the busy share of the processors since its last call

	began   time.Time
	said    time.Time
	queue   []attempt
	running map[string]attempt
	outcome outcome
}

type attempt struct {
	job
	isSecond bool
}

type ended struct {
	attempt
	result
	wasCut bool // by an interrupt, or at the end of the overtime
}

// run returns when no job runs, and none may begin.
func (s *scheduler) run(ctx context.Context, jobs []job) (outcome, error) {
	s.began, s.said = time.Now(), time.Now()
	s.running = map[string]attempt{}
	for _, j := range jobs {
		s.queue = append(s.queue, attempt{job: j})
	}

	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	ends := make(chan ended)
	glances := time.NewTicker(glance)
	defer glances.Stop()

	var failure error
	hasRoom := false // for one more job
	unseen := ""     // the job that has begun since the last glance
	for {
		// A failure needs its verdict, also after the budget.
		if s.isOver() {
			s.queue = slices.DeleteFunc(s.queue, func(a attempt) bool { return !a.isSecond })
		}

		if ctx.Err() == nil && s.canBegin(hasRoom) {
			next := s.queue[0]
			s.queue, s.running[next.String()] = s.queue[1:], next
			go func() { ends <- s.try(ctx, next) }()

			// The next glance sees the processors with this job.
			hasRoom, unseen = false, next.String()
			s.load()
			glances.Reset(glance)
		}
		if len(s.running) == 0 {
			return s.outcome, failure
		}

		select {
		case end := <-ends:
			delete(s.running, end.String())
			if end.String() == unseen {
				hasRoom = true // it was so short that it leaves the room that it found
			}
			if err := s.judge(end); err != nil {
				failure = err
				cancel()
			}

		case <-glances.C:
			hasRoom, unseen = s.load() < fullLoad, ""
			if time.Since(s.said) >= silence {
				s.say("…    %s", strings.Join(slices.Sorted(maps.Keys(s.running)), ", "))
			}
		}
	}
}

// canBegin reports whether the first job of the queue may begin now.
func (s *scheduler) canBegin(hasRoom bool) bool {
	if len(s.queue) == 0 {
		return false
	}
	next := s.queue[0]

	for _, other := range s.running {
		if other.isAlone || next.isAlone {
			return false
		}
	}
	hasPlace := hasRoom && len(s.running) < s.places
	return len(s.running) == 0 || hasPlace
}

func (s *scheduler) isOver() bool {
	if s.stopsAtFailure && len(s.outcome.failed) > 0 {
		return true
	}
	return s.budget > 0 && time.Since(s.began) >= s.budget
}

func (s *scheduler) try(ctx context.Context, a attempt) ended {
	if s.budget > 0 && !a.isSecond {
		var cancel context.CancelFunc
		ctx, cancel = context.WithDeadline(ctx, s.began.Add(s.budget+s.overtime))
		defer cancel()
	}

	r := s.execute(ctx, a.job)
	return ended{attempt: a, result: r, wasCut: r.err != nil && ctx.Err() != nil}
}

// judge reports the end of an attempt, and records it or queues the second one.
func (s *scheduler) judge(e ended) error {
	seconds := e.took.Seconds()
	switch {
	case e.wasCut:
		s.say("cut  %s (after %.0f s)", e.job, seconds)
		s.outcome.cut = append(s.outcome.cut, e.String())
		return nil

	case errors.Is(e.err, errSkipped) && !e.isSecond:
		s.say("skip %s\n%s", e.job, e.output)
		s.outcome.skipped = append(s.outcome.skipped, e.String())

	case e.err != nil && s.triesOnce:
		s.say("FAIL %s (%.0f s)\n%s", e.job, seconds, e.output)
		s.outcome.failed = append(s.outcome.failed, e.String())

	case e.err != nil && !e.isSecond:
		s.say("FAIL %s (%.0f s); it runs once more, alone\n%s", e.job, seconds, e.output)
		e.isAlone, e.isSecond = true, true
		s.queueSecond(e.attempt)

	case e.err != nil:
		s.say("FAIL %s (%.0f s), for the second time\n%s", e.job, seconds, e.output)
		s.outcome.failed = append(s.outcome.failed, e.String())

	default:
		s.say("ok   %s (%.0f s, %.0f s of a processor)", e.job, seconds, e.processor.Seconds())
		s.outcome.passed++
		if e.isSecond {
			s.outcome.unsteady = append(s.outcome.unsteady, e.String())
		}
	}
	return s.record(e.job, e.result)
}

// queueSecond puts a second attempt first if its failure would end the run. Otherwise it joins the other lone jobs at
// the end, because each one in between has to wait until all places are empty.
func (s *scheduler) queueSecond(a attempt) {
	if s.stopsAtFailure {
		s.queue = slices.Insert(s.queue, 0, a)
	} else {
		s.queue = append(s.queue, a)
	}
}

// say prints a line with the time since the start.
func (s *scheduler) say(format string, args ...any) {
	s.said = time.Now()
	seconds := int(time.Since(s.began).Seconds())
	fmt.Fprintf(s.out, "%2d:%02d %s\n", seconds/60, seconds%60, fmt.Sprintf(format, args...))
}

// outcome is what a run has found.
type outcome struct {
	passed   int
	unsteady []string // passed at the second attempt
	failed   []string
	skipped  []string
	cut      []string
}

func (o outcome) print(out io.Writer) {
	if len(o.cut) > 0 {
		fmt.Fprintln(out, "not finished:", english.Some(o.cut, len(o.cut)))
	}
	for _, name := range o.unsteady {
		fmt.Fprintf(out, "FAULT TO MEND: %s failed, and then passed alone. Its output is above.\n", name)
	}
	for _, name := range o.failed {
		fmt.Fprintln(out, "FAIL", name)
	}
	fmt.Fprintf(out, "%d passed, %d failed, %d skipped\n", o.passed, len(o.failed), len(o.skipped))
}
