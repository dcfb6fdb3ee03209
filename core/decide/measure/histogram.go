package measure

import (
	"math"
	"time"
)

// A histogram has eight bins for each doubling of the time, from 64 µs to 67 s. So the limits of a bin are 9 % apart.
const (
	shortest      = 64 * time.Microsecond
	binsOfOctave  = 8
	histogramBins = 20*binsOfOctave + 1
)

// Histogram counts requests by the time that their answers took. The last bin counts all that took longer than the
// others.
type Histogram [histogramBins]float64

// binOf returns the bin of a time.
func binOf(d time.Duration) int {
	if d <= shortest {
		return 0
	}
	// limits of drivers may be a little greater
	bin := math.Ceil(binsOfOctave*math.Log2(float64(d)/float64(shortest)) - 0.01)
	return min(int(bin), histogramBins-1)
}

// limitOf returns the longest time of a bin.
func limitOf(bin int) time.Duration {
	return time.Duration(float64(shortest) * math.Exp2(float64(bin)/binsOfOctave))
}

// Add counts requests.
func (h *Histogram) Add(d time.Duration, requests float64) { h[binOf(d)] += requests }

// Total returns the number of requests.
func (h *Histogram) Total() float64 {
	total := 0.0
	for _, n := range h {
		total += n
	}
	return total
}

// Over returns how many requests certainly took longer than d.
func (h *Histogram) Over(d time.Duration) float64 {
	over := 0.0
	for bin := binOf(d) + 1; bin < histogramBins; bin++ {
		over += h[bin]
	}
	return over
}

// Quantile returns the time that a share of the requests did not exceed. Within a bin it interpolates. 0: there are
// none.
func (h *Histogram) Quantile(share float64) time.Duration {
	wanted, seen := share*h.Total(), 0.0
	for bin, n := range h {
		if n == 0 || seen+n < wanted {
			seen += n
			continue
		}
		least, most := 0.0, float64(limitOf(bin))
		if bin > 0 {
			least = float64(limitOf(bin - 1))
		}
		return time.Duration(least + (most-least)*max(wanted-seen, 0)/n)
	}
	return 0
}

// revisionKey identifies a revision.
type revisionKey struct {
	Service  string
	Revision int
}

// PutLatencies notes how many requests a second took how long at a point, of all instances of a revision together. They
// are known only of services with an analysis.
func (h *History) PutLatencies(index int64, service string, revision int, sent *Histogram) {
	h.mu.Lock()
	defer h.mu.Unlock()
	key := revisionKey{service, revision}
	t := h.latencies[key]
	if t == nil {
		t = &track{Columns: histogramBins}
		h.latencies[key] = t
	}
	row := make([]float32, histogramBins)
	for bin, n := range sent {
		row[bin] = float32(n)
	}
	t.put(index, row...)
}

// readLatencies returns the latencies of a query's services. The caller has the lock.
func (h *History) readLatencies(q *Query) (parts []Part) {
	for key, t := range h.latencies {
		if !q.asks(key.Service) {
			continue
		}
		if span := t.span(q); span.some() && len(span.Values) > 0 {
			parts = append(parts, Part{About: About{Service: key.Service, Revision: key.Revision}, Latencies: span})
		}
	}
	return parts
}

// MergeLatencies adds up the requests that nodes have counted during a query's time.
func MergeLatencies(q Query, answers map[string][]Part) map[string]map[int]*Histogram {
	out := map[string]map[int]*Histogram{}
	for _, parts := range answers {
		for i := range parts {
			p := &parts[i]
			if p.Latencies == nil || len(p.Latencies.Values)%histogramBins != 0 {
				continue
			}
			if out[p.Service] == nil {
				out[p.Service] = map[int]*Histogram{}
			}
			if out[p.Service][p.Revision] == nil {
				out[p.Service][p.Revision] = &Histogram{}
			}
			p.Latencies.addTo(out[p.Service][p.Revision], &q)
		}
	}
	return out
}

// addTo adds the requests of all known points to a histogram.
func (s *Span) addTo(sum *Histogram, q *Query) {
	for at := 0; at < len(s.Values); at += histogramBins {
		seconds := Step.Seconds()
		if s.Start+at/histogramBins < q.minutes() {
			seconds = time.Minute.Seconds()
		}
		for bin, n := range s.Values[at : at+histogramBins] {
			if !math.IsNaN(float64(n)) {
				sum[bin] += float64(n) * seconds
			}
		}
	}
}
