package measure

import (
	"encoding/gob"
	"errors"
	"io"
	"iter"
	"slices"
	"sync"
	"time"
)

// About describes an instance.
type About struct {
	ID       string
	Service  string
	Revision int
	Node     string // where it runs
}

// Usage is the resource usage of an instance at a point.
type Usage struct {
	CPU, Memory float32
}

// Traffic is the traffic from one node to an instance at a point.
type Traffic struct {
	Requests, Errors, InFlight, Latency float32
}

// maxSeries is the maximum number of instances that a node remembers. Those that ended first are deleted first.
const maxSeries = 30_000

// History has the measurements of one node in memory. It is safe for concurrent use.
type History struct {
	mu     sync.Mutex
	series map[string]*series
	// latencies are those of revisions whose rollout has an analysis.
	latencies map[revisionKey]*track
	// since and until are the first and the last point for which the node's traffic is known.
	since, until int64
}

type series struct {
	About   About
	Usage   *track
	Traffic *track
}

func (s *series) last() int64 {
	last := int64(0)
	for _, t := range []*track{s.Usage, s.Traffic} {
		if t != nil {
			last = max(last, t.Last)
		}
	}
	return last
}

// NewHistory returns an empty History.
func NewHistory() *History {
	return &History{series: map[string]*series{}, latencies: map[revisionKey]*track{}}
}

func (h *History) of(about *About) *series {
	s := h.series[about.key()]
	if s == nil {
		s = &series{About: *about}
		h.series[about.key()] = s
	}
	s.About = *about
	return s
}

// PutUsage stores the usage of an instance for the points after one and up to another.
func (h *History) PutUsage(about About, after, upTo int64, u Usage) {
	h.mu.Lock()
	defer h.mu.Unlock()
	s := h.of(&about)
	if s.Usage == nil {
		s.Usage = &track{Columns: 2}
	}
	for index := max(after, upTo-minute) + 1; index <= upTo; index++ {
		s.Usage.put(index, u.CPU, u.Memory)
	}
}

// PutTraffic stores the traffic of this node at a point. It has every instance to which the node sends.
func (h *History) PutTraffic(index int64, sent iter.Seq2[About, Traffic]) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.since == 0 || index < h.until || index-h.until >= finePoints {
		h.since = index
	}
	h.until = index
	for about, row := range sent {
		isKept := about.ID != "" || row.Requests > 0
		if !isKept && h.series[about.key()] == nil {
			continue // most services never have unserved requests
		}
		s := h.of(&about)
		if s.Traffic == nil {
			s.Traffic = &track{Columns: 4}
		}
		s.Traffic.put(index, row.Requests, row.Errors, row.InFlight, row.Latency)
	}
}

// Forget deletes points that are older than Keep.
func (h *History) Forget(now time.Time) {
	h.mu.Lock()
	defer h.mu.Unlock()
	oldest := indexOf(now.Add(-Keep))
	for id, s := range h.series {
		if s.last() <= oldest {
			delete(h.series, id)
		}
	}
	for key, t := range h.latencies {
		if t.Last <= oldest {
			delete(h.latencies, key)
		}
	}
	if len(h.series) <= maxSeries {
		return
	}
	ended := make([]*series, 0, len(h.series))
	for _, s := range h.series {
		ended = append(ended, s)
	}
	slices.SortFunc(ended, func(a, b *series) int { return int(a.last() - b.last()) })
	for _, s := range ended[:len(ended)-maxSeries] {
		delete(h.series, s.About.key())
	}
}

// saved is the content of a History's file.
type saved struct {
	Format       int
	Since, Until int64
	Count        int // number of series that follow
}

const savedFormat = 1

// Save writes everything, for the next process of the node.
func (h *History) Save(w io.Writer) error {
	h.mu.Lock()
	defer h.mu.Unlock()
	encoder := gob.NewEncoder(w)
	err := encoder.Encode(saved{savedFormat, h.since, h.until, len(h.series)})
	for _, s := range h.series {
		err = errors.Join(err, encoder.Encode(s))
		if err != nil {
			return err
		}
	}
	return errors.Join(err, encoder.Encode(h.latencies))
}

// errStale means that a file has no data that can be continued.
var errStale = errors.New("it is too old, or of another version")

// Load reads the file of Save. It fails if the node was down for longer than Fine, because the data would seem to have
// no gap.
func (h *History) Load(r io.Reader, now time.Time) error {
	decoder := gob.NewDecoder(r)
	var head saved
	if err := decoder.Decode(&head); err != nil {
		return err
	}
	if age := indexOf(now) - head.Until; head.Format != savedFormat || age < -1 || age > int64(Fine/Step) {
		return errStale
	}
	all := make(map[string]*series, min(head.Count, maxSeries))
	for range head.Count {
		s := &series{}
		if err := decoder.Decode(s); err != nil {
			return err
		}
		if !s.Usage.isValid(2) || !s.Traffic.isValid(4) {
			return errStale
		}
		all[s.About.key()] = s
	}
	latencies := map[revisionKey]*track{}
	if err := decoder.Decode(&latencies); err != nil && !errors.Is(err, io.EOF) { // older versions have none
		return err
	}
	for _, t := range latencies {
		if t == nil || !t.isValid(histogramBins) {
			return errStale
		}
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	h.series, h.latencies, h.since, h.until = all, latencies, head.Since, head.Until
	return nil
}

// isValid reports whether a track from a file is usable.
func (t *track) isValid(columns int) bool {
	if t == nil {
		return true
	}
	rows := len(t.Fine) / columns
	return t.Columns == columns && rows >= firstPoints && rows*columns == len(t.Fine) && t.First > 0 &&
		t.First <= t.Last &&
		(t.Coarse == nil || len(t.Coarse) == int(coarsePoints)*columns) &&
		(int64(rows) >= finePoints || t.Last-t.First < int64(rows))
}
