package load

import (
	"fmt"
	"slices"
	"time"
)

// Result has all records of a run.
type Result struct {
	Start   time.Time
	Records []Record
	Judged  bool // revisions were checked

	Sessions int // WebSocket sessions opened
	Moved    int // closed by the server with 1001, which is not a failure
	Lost     int // ended without a proper close
	Repeated int // HTTP/2 requests that were repeated as the protocol allows

	details []string
}

// Failed returns the number of failures.
func (r *Result) Failed() int {
	n := 0
	for i := range r.Records {
		if r.Records[i].Outcome != OK {
			n++
		}
	}
	return n
}

// Failures describes the first failures, one per line and at most limit.
func (r *Result) Failures(limit int) []string {
	var lines []string
	for i := range r.Records {
		record := &r.Records[i]
		if record.Outcome == OK {
			continue
		}
		if len(lines) == limit {
			break
		}
		lines = append(lines, r.describe(record))
	}
	return lines
}

func (r *Result) describe(record *Record) string {
	detail := ""
	if record.detail > 0 {
		detail = r.details[record.detail-1]
	}
	return fmt.Sprintf("%s %s: %s (revision %d, after %s): %s", r.Start.Add(record.Begin).Format("15:04:05.000"),
		record.Kind, record.Outcome, record.Revision, (record.End - record.Begin).Round(time.Microsecond), detail)
}

// WrongRevision describes the successful responses from a revision that was not active at any time between the start
// of the request and the first byte of the response. For WebSockets, only the handshake is checked, because a session
// stays with its revision.
func (r *Result) WrongRevision(timeline Timeline) []string {
	if !r.Judged {
		return nil
	}
	var wrong []string
	for i := range r.Records {
		record := &r.Records[i]
		if record.Outcome != OK || record.Kind == Echo {
			continue
		}
		begin, first := r.Start.Add(record.Begin), r.Start.Add(record.FirstByte)
		if !timeline.Active(int(record.Revision), begin, first) {
			wrong = append(wrong, fmt.Sprintf("%s %s: answered by revision %d at %s",
				begin.Format("15:04:05.000000"), record.Kind, record.Revision, first.Format("15:04:05.000000")))
		}
	}
	return wrong
}

// LastTo returns when the last request in the window was sent that the revision answered, or the zero time. Echoes do
// not count.
func (r *Result) LastTo(revision int, within Window) time.Time {
	var last time.Time
	for i := range r.Records {
		record := &r.Records[i]
		begin := r.Start.Add(record.Begin)
		if int(record.Revision) == revision && record.Kind != Echo && within.contains(begin) && begin.After(last) {
			last = begin
		}
	}
	return last
}

// Window is a span of time. To is excluded.
type Window struct{ From, To time.Time }

func (w Window) contains(t time.Time) bool { return !t.Before(w.From) && t.Before(w.To) }

// Percentile returns the latency at the share p (0..1) of all requests that were due in the windows, also failed
// ones. Without a window, it uses the whole run. Opening a WebSocket does not count, because it has no planned start.
// Without requests, it returns 0.
func (r *Result) Percentile(p float64, windows ...Window) time.Duration {
	var latencies []time.Duration
	for i := range r.Records {
		record := &r.Records[i]
		if record.Kind != WebSocket && r.inside(record, windows) {
			latencies = append(latencies, record.Latency())
		}
	}
	return percentile(latencies, p)
}

func (r *Result) inside(record *Record, windows []Window) bool {
	if len(windows) == 0 {
		return true
	}
	intended := r.Start.Add(record.Intended)
	return slices.ContainsFunc(windows, func(w Window) bool { return w.contains(intended) })
}

// percentile returns a percentile by the nearest-rank method. It sorts the latencies.
func percentile(latencies []time.Duration, p float64) time.Duration {
	if len(latencies) == 0 {
		return 0
	}
	slices.Sort(latencies)
	rank := int(p*float64(len(latencies)) + 0.999999)
	return latencies[min(max(rank, 1), len(latencies))-1]
}

// KindSummary summarizes the results of one kind of request.
type KindSummary struct {
	Kind             Kind
	Requests, Failed int
	P50, P99, Max    time.Duration
}

// Summary returns a summary for each kind that occurred, in the order of the kinds.
func (r *Result) Summary() []KindSummary {
	var rows []KindSummary
	for kind := KeepAlive; kind <= Echo; kind++ {
		row := KindSummary{Kind: kind}
		var latencies []time.Duration
		for i := range r.Records {
			record := &r.Records[i]
			if record.Kind != kind {
				continue
			}
			row.Requests++
			if record.Outcome != OK {
				row.Failed++
			}
			latencies = append(latencies, record.Latency())
		}
		if row.Requests == 0 {
			continue
		}
		row.P50, row.P99, row.Max = percentile(latencies, 0.5), percentile(latencies, 0.99), percentile(latencies, 1)
		rows = append(rows, row)
	}
	return rows
}
