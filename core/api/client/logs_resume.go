package client

import (
	"context"
	"errors"
	"iter"
	"maps"
	"strconv"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/sdk/kit/retry"
)

// Output has no positions. To go on at another member, the client asks for the last lines again, and leaves out those
// that it has yielded.

const (
	// resumedLines is how many lines the client remembers, and asks for again.
	resumedLines = 10000
	// timeSlack is by how much the time of a line may differ between two readings: some drivers estimate it.
	timeSlack = 2 * time.Second
)

// brokenStreamError is the error of an answer that has begun, but not ended.
type brokenStreamError struct{ error }

func (e brokenStreamError) Unwrap() error { return e.error }

// logLines yields the output that a call asks for. With follow, it goes on at another member.
func (c *Client) logLines(ctx context.Context, what string, req call, follow bool) iter.Seq2[core.LogLine, error] {
	if c.roster == nil || !follow {
		return decodeLines[core.LogLine](ctx, c, what, req)
	}

	return func(yield func(core.LogLine, error) bool) {
		next, seen := req, seenLines{}
		next.isResumed, next.query = true, maps.Clone(req.query)
		for hasEnded := false; ; {
			var failure error
			for line, err := range decodeLines[core.LogLine](ctx, c, what, next) {
				failure = err
				if err != nil || !seen.add(line) {
					continue
				}
				hasEnded = false
				if !yield(line, nil) {
					return
				}
			}

			// A member that stops in order ends the stream, just as the end of the instance does. So ask once more.
			_, isBroken := errors.AsType[brokenStreamError](failure)
			switch {
			case hasEnded && failure == nil, hasEnded && core.IsNotFound(failure):
				return
			case failure != nil && !isBroken:
				yield(core.LogLine{}, failure)
				return
			}

			hasEnded = failure == nil
			if tail := seen.rewind(); tail > 0 && next.query.Has("tail") {
				next.query.Set("tail", strconv.Itoa(tail))
			}
			_ = retry.Pause(ctx, probeEvery) // the next attempt reports the end of ctx
		}
	}
}

// seenLines recognizes the lines that come a second time.
type seenLines struct {
	recent []core.LogLine

	// rewind sets these.
	expected map[core.LogLine]int // how often each line will come again, without its time
	from, to time.Time            // earlier lines are old, and later ones are new
}

// rewind prepares for a stream that begins earlier, and returns how many lines to ask for; 0: none were seen.
func (s *seenLines) rewind() (tail int) {
	if len(s.recent) == 0 {
		return 0
	}

	oldest, newest := s.recent[0].Time, s.recent[len(s.recent)-1].Time
	s.from, s.to, s.expected = newest.Add(-timeSlack), newest.Add(timeSlack), map[core.LogLine]int{}
	if oldest.After(s.from) {
		s.from = oldest
	}
	for _, line := range s.recent {
		if line.Time.IsZero() || !line.Time.Before(s.from.Add(-timeSlack)) {
			s.expected[withoutTime(line)]++
		}
	}
	return resumedLines
}

// add reports whether a line is new, and remembers it then.
func (s *seenLines) add(line core.LogLine) bool {
	if s.isOld(line) {
		return false
	}
	s.recent = append(s.recent[max(0, len(s.recent)+1-resumedLines):], line)
	return true
}

func (s *seenLines) isOld(line core.LogLine) bool {
	hasTime := !line.Time.IsZero()
	switch {
	case hasTime && line.Time.After(s.to):
		return false
	case hasTime && line.Time.Before(s.from.Add(-timeSlack)):
		return true
	case s.expected[withoutTime(line)] > 0:
		s.expected[withoutTime(line)]--
		return true
	}
	return hasTime && line.Time.Before(s.from)
}

func withoutTime(line core.LogLine) core.LogLine {
	return core.LogLine{Stream: line.Stream, Text: line.Text}
}
