package archive

import (
	"hash/crc32"
	"time"

	"github.com/instarhq/instar/core"
)

// position says how much of an instance's output was copied. Drivers have no offsets, and drop their oldest lines. So
// each read begins somewhere before the position, and a seeker recognizes the lines that were copied.
type position struct {
	Streams [2]mark   `json:"streams"` // stdout, stderr. Only the order within a stream is the same in each read.
	Lines   int       `json:"lines"`
	Stored  time.Time `json:"stored"` // the time of the last line in the archive
}

func streamIndex(line core.LogLine) int {
	if line.Stream == "stderr" {
		return 1
	}
	return 0
}

// newest returns the latest time that the driver has given to a copied line; zero if it gives none.
func (p *position) newest() time.Time { return later(p.Streams[0].Time, p.Streams[1].Time) }

func later(a, b time.Time) time.Time {
	if a.After(b) {
		return a
	}
	return b
}

// mark identifies a line of a stream.
type mark struct {
	Time  time.Time `json:"time"`  // the latest time up to this line; zero if no line had one
	Count int       `json:"count"` // of the lines since the first with that time
	// Sums has the checksums of this line and of those before it. They are of the texts without secrets.
	Sums [4]uint32 `json:"sums"`
}

// next returns the mark of the following line.
func (m mark) next(line core.LogLine) mark {
	if line.Time.After(m.Time) {
		m.Time, m.Count = line.Time, 0
	}
	m.Count++
	copy(m.Sums[1:], m.Sums[:])
	m.Sums[0] = crc32.ChecksumIEEE([]byte(line.Text)) | 1
	return m
}

// hasTextOf compares the lines that both marks know.
func (m mark) hasTextOf(other mark) bool {
	for i, sum := range m.Sums {
		if sum != 0 && other.Sums[i] != 0 && sum != other.Sums[i] {
			return false
		}
	}
	return true
}

const (
	// retimed is how much later a line may be in the next read: the process driver estimates the time of the newest.
	retimed = 250 * time.Millisecond
	// maxHeld limits the bytes of the lines that a seeker holds, and lineOverhead is what it counts for an empty one.
	maxHeld      = 4 << 20
	lineOverhead = 128
)

// markedLine is a line with its mark in the current read.
type markedLine struct {
	core.LogLine
	mark mark
}

// seeker passes on the lines of one stream that come after the last copied one. In doubt it repeats a line.
type seeker struct {
	copied mark
	emit   func(markedLine)

	at       mark
	isPast   bool
	held     []markedLine // they are new, unless the copied line is still to come
	heldSize int

	hasOverlap bool // the read has a line that was copied before
}

func (s *seeker) add(line core.LogLine) {
	s.at = s.at.next(line)
	marked := markedLine{line, s.at}
	order := s.at.Time.Compare(s.copied.Time)
	isBefore := order < 0 || order == 0 && s.at.Count < s.copied.Count
	isAt := order == 0 && s.at.Count == s.copied.Count
	isRetimed := order > 0 && !s.at.Time.After(s.copied.Time.Add(retimed))
	switch {
	case s.isPast || !isBefore && !isAt && !isRetimed:
		s.release()
		s.emit(marked)
	case s.at.hasTextOf(s.copied):
		s.held, s.heldSize, s.isPast = nil, 0, !isBefore
		s.hasOverlap = true
	case isRetimed || s.copied.Time.IsZero():
		// Without times the count is only an upper bound, because the driver may have dropped lines since.
		s.hold(marked)
	default:
		s.hasOverlap = true
	}
}

func (s *seeker) hold(line markedLine) {
	s.held, s.heldSize = append(s.held, line), s.heldSize+len(line.Text)+lineOverhead
	for s.heldSize > maxHeld {
		s.held, s.heldSize = s.held[1:], s.heldSize-len(s.held[0].Text)-lineOverhead
	}
}

// release passes on the held lines. Call it after a complete read.
func (s *seeker) release() {
	for _, line := range s.held {
		s.emit(line)
	}
	s.held, s.heldSize, s.isPast = nil, 0, true
}
