package measure

import (
	"maps"
	"slices"
	"time"
)

// Requests that a data plane fails without an instance belong to their service. Their series has an About without an
// ID. Nodes of earlier releases ignore such parts.

// key identifies a series.
func (a *About) key() string {
	if a.ID == "" {
		return a.Service + "/"
	}
	return a.ID
}

// hasRequests reports whether a span of unserved requests has any.
func (s *Span) hasRequests() bool {
	return s != nil && slices.ContainsFunc(s.Values, func(v float32) bool { return v > 0 })
}

// Rate is a number of requests per second, at a point.
type Rate struct {
	At        time.Time
	PerSecond float64
}

// MergeUnserved adds up the unserved requests of all nodes, by service. A node that lacks a point does not hide the
// failures of the others.
func MergeUnserved(q Query, answers map[string][]Part) map[string][]Rate {
	spans := map[string][]*Span{}
	for _, node := range slices.Sorted(maps.Keys(answers)) {
		for _, part := range answers[node] {
			if part.ID == "" && part.Traffic != nil {
				spans[part.Service] = append(spans[part.Service], part.Traffic)
			}
		}
	}

	out := map[string][]Rate{}
	for service := range spans {
		for position := range q.size() {
			sum, isKnown := 0.0, false
			for _, span := range spans[service] {
				if row, _ := span.row(position, 4); len(row) > 0 && row[0] >= 0 { // false for NaN
					sum, isKnown = sum+float64(row[0]), true
				}
			}
			if isKnown {
				out[service] = append(out[service], Rate{timeOf(q.index(position)), sum})
			}
		}
	}
	return out
}
