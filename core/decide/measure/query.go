package measure

import (
	"slices"
	"time"
)

// Query selects measurements of a node. NewQuery returns one.
type Query struct {
	Services []string // nil: all
	// From, Middle and To are points. From From to Middle the query asks for whole minutes, and from there to To for
	// every point.
	From, Middle, To int64
	Latencies        bool // also the latencies of revisions
}

// asks reports whether the query is for a service.
func (q *Query) asks(service string) bool {
	return q.Services == nil || slices.Contains(q.Services, service)
}

// NewQuery returns a query for the points after from, up to and including to. now determines where Fine ends, so that
// all nodes use the same points, whatever their clocks say.
func NewQuery(services []string, from, to, now time.Time) Query {
	q := Query{
		Services: services, From: max(indexOf(from), indexOf(now.Add(-Keep))), To: min(indexOf(to), indexOf(now)+minute),
	}
	fine := indexOf(now.Add(-Fine)) / minute * minute
	if q.From >= fine {
		q.Middle = q.From
		return q
	}
	q.From = minuteOf(q.From) * minute
	q.Middle = max(q.From, min(fine, q.To/minute*minute))
	if q.To < fine {
		q.To = q.Middle
	}
	return q
}

// valid limits the work that a node does for another one.
func (q *Query) valid() bool {
	return q.From >= 0 && q.From <= q.Middle && (q.Middle == q.From || q.Middle%minute == 0 && q.From%minute == 0) &&
		q.To-q.From <= int64(Keep/Step)+2*minute
}

// minutes returns the number of points that are whole minutes.
func (q *Query) minutes() int { return int((q.Middle - q.From) / minute) }

// size returns the number of points.
func (q *Query) size() int { return q.minutes() + int(max(0, q.To-q.Middle)) }

// index returns the number of the point at a position.
func (q *Query) index(position int) int64 {
	if m := q.minutes(); position >= m {
		return q.Middle + int64(position-m) + 1
	}
	return q.From + int64(position+1)*minute
}

// Part has the measurements of one node for an instance.
type Part struct {
	About
	Usage, Traffic *Span
	// Latencies is set in the parts of revisions, which have no ID and nothing else.
	Latencies *Span
}

// Span has rows of values for consecutive points of a query.
type Span struct {
	Start  int // position of the first point
	Values []float32
	// Before and After report whether this node's traffic to the instance is unknown before the first point, and after
	// the last one. Otherwise there was none.
	Before, After bool
}

// Read answers a query. Instances are sorted by id.
func (h *History) Read(q Query) []Part {
	if !q.valid() {
		return nil
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	var parts []Part
	if q.Latencies {
		parts = h.readLatencies(&q)
	}
	for _, s := range h.series {
		if !q.asks(s.About.Service) {
			continue
		}
		part := Part{About: s.About, Usage: s.Usage.span(&q), Traffic: s.Traffic.span(&q)}
		if part.ID == "" && !part.Traffic.hasRequests() {
			continue
		}
		if part.Traffic != nil {
			part.Traffic.Before, part.Traffic.After = s.Traffic.First <= h.since, s.Traffic.Last >= h.until
		}
		if part.Usage.some() || part.Traffic.some() {
			parts = append(parts, part)
		}
	}
	slices.SortFunc(parts, func(a, b Part) int { return compare(a.ID, b.ID) })
	return parts
}

// Requests are numbers of requests.
type Requests struct{ Total, Failed float64 }

// CountRequests returns what this node has sent to each service after from, up to and including to. Both must be
// within Fine.
func (h *History) CountRequests(from, to time.Time) map[string]Requests {
	h.mu.Lock()
	defer h.mu.Unlock()
	sums := map[string]Requests{}
	for _, s := range h.series {
		t := s.Traffic
		if t == nil {
			continue
		}
		for index := max(indexOf(from)+1, t.First, t.Last-t.capacity()+1); index <= min(indexOf(to), t.Last); index++ {
			if row := t.row(index); row[0] > 0 && row[1] >= 0 { // false for NaN, which was not measured
				sum := sums[s.About.Service]
				sum.Total += float64(row[0]) * Step.Seconds()
				sum.Failed += float64(row[1]) * Step.Seconds()
				sums[s.About.Service] = sum
			}
		}
	}
	return sums
}

func (s *Span) some() bool { return s != nil && (len(s.Values) > 0 || s.Before || s.After) }

// span returns a track's data for the points of a query.
func (t *track) span(q *Query) *Span {
	if t == nil {
		return nil
	}
	out := &Span{Start: q.size()}
	for position := range q.size() {
		index, whole := q.index(position), position < q.minutes()
		if index < t.First || !whole && index > t.Last || whole && minuteOf(t.Last)*minute < index {
			continue
		}
		if out.Values == nil {
			out.Start = position
			out.Values = make([]float32, 0, (q.size()-position)*t.Columns)
		}
		if whole {
			out.Values = t.minuteRow(out.Values, index/minute)
		} else {
			out.Values = t.pointRow(out.Values, index)
		}
	}
	if out.Values == nil && t.Last < q.index(0) {
		out.Start = 0
	}
	return out
}
