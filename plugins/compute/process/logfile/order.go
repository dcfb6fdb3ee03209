package logfile

import (
	"bytes"
	"os"
	"slices"
	"time"
)

// maxOrdered is the largest amount of data in one update whose lines are ordered.
const maxOrdered = 64 << 10

func (l *instanceLog) measure() bool {
	grown := false
	for _, s := range l.streams {
		grown = s.measure() || grown
	}
	return grown
}

// writer returns the stream of an event for a file in the directory. It returns "" if the collector has written the
// file.
func (l *instanceLog) writer(file string) string {
	for _, s := range l.streams {
		if s.name == file && s.pipe < 0 {
			return file
		}
	}
	return ""
}

// setExpected records the sizes that the files will have when all reported writes have arrived.
func (l *instanceLog) setExpected() {
	for _, s := range l.streams {
		s.expected = s.expectedSize()
	}
}

func (l *instanceLog) hasArrived() bool {
	return !slices.ContainsFunc(l.streams, func(s *stream) bool { return !s.hasUpTo(s.expected) })
}

// update adds the new lines to the index. The events of the kernel show the order of writes to both streams. If each
// write was one line, the order of lines is exact. Otherwise the lines are distributed evenly over the writes. The
// kernel merges consecutive writes to the same pipe into one event, so the order may be approximate. The writes of one
// update get times that differ by a nanosecond.
func (l *instanceLog) update(now time.Time) {
	for _, s := range l.streams {
		var writes []int64
		for n, name := range l.writes {
			if name == s.name {
				writes = append(writes, now.UnixNano()+int64(n))
			}
		}
		s.update(now, s.share(writes)...)
	}
}

// share assigns the time of a write to each new line.
func (s *stream) share(writes []int64) []mark {
	if len(writes) == 0 || s.seen <= s.size || s.seen-s.size > maxOrdered {
		return nil
	}
	ends := s.lineEnds()
	switch len(ends) - len(writes) {
	case 1: // the event of the last write is still missing
		writes = append(writes, writes[len(writes)-1])
	case -1: // the event of the previous update's last write has arrived
		writes = writes[1:]
	}
	parts := min(len(ends), len(writes))
	marks := make([]mark, parts)
	for n := range marks {
		// A line with several writes has the time of the last one.
		marks[n] = mark{time: writes[(n+1)*len(writes)/parts-1], offset: ends[(n+1)*len(ends)/parts-1]}
	}
	return marks
}

// lineEnds returns the end offsets of the new lines. The last one is the end of the file.
func (s *stream) lineEnds() []int64 {
	data := make([]byte, s.seen-s.size)
	if f, err := os.Open(s.path); err == nil {
		n, _ := f.ReadAt(data, s.size) // after an error, treat the data as one line
		data = data[:n]
		_ = f.Close() // only read from
	}
	var ends []int64
	for at := 0; ; {
		end := bytes.IndexByte(data[at:], '\n')
		if end < 0 {
			break
		}
		at += end + 1
		ends = append(ends, s.size+int64(at))
	}
	if len(ends) == 0 || ends[len(ends)-1] < s.seen {
		ends = append(ends, s.seen)
	}
	return ends
}
