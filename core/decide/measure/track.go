package measure

import (
	"math"
	"time"
)

const (
	minute = int64(time.Minute / Step) // points per minute
	// finePoints and coarsePoints include two additional minutes, for nodes whose clocks differ.
	finePoints   = int64(Fine/Step) + 2*minute
	coarsePoints = int64(Keep/time.Minute) + 2
	firstPoints  = 8 // enough for an instance that ends soon
)

var unknown = float32(math.NaN())

// indexOf returns the number of the latest complete point at a time.
func indexOf(at time.Time) int64 { return at.UnixNano() / int64(Step) }

// Nearest returns the number of the point that is nearest to a time.
func Nearest(at time.Time) int64 { return indexOf(at.Add(Step / 2)) }

func timeOf(index int64) time.Time { return time.Unix(0, index*int64(Step)).UTC() }

// minuteOf returns the minute of a point. The last point of the minute has the number minuteOf(index)*minute.
func minuteOf(index int64) int64 { return (index + minute - 1) / minute }

// track has the points of one instance and source, from First to Last without a gap, each as a row of Columns values.
// Both rings grow with their content. The fields are exported for gob.
type track struct {
	Columns     int
	First, Last int64
	Fine        []float32 // ring of rows, one for each point
	Coarse      []float32 // ring of rows, one for each minute; nil until it is needed
}

func (t *track) capacity() int64 { return int64(len(t.Fine) / t.Columns) }

func (t *track) row(index int64) []float32 {
	at := int(index%t.capacity()) * t.Columns
	return t.Fine[at : at+t.Columns]
}

func (t *track) coarseRow(m int64) []float32 {
	at := int(m%coarsePoints) * t.Columns
	return t.Coarse[at : at+t.Columns]
}

// put writes a row. Skipped points are unknown.
func (t *track) put(index int64, row ...float32) {
	if t.Fine == nil || index-t.Last >= finePoints || t.Last-index > minute { // new, or a clock has jumped
		*t = track{Columns: t.Columns, First: index, Last: index - 1, Fine: make([]float32, firstPoints*t.Columns)}
	}
	if index < t.First {
		return
	}
	for t.Last < index {
		t.advance()
	}
	copy(t.row(index), row)
}

// advance makes room for the next point.
func (t *track) advance() {
	next := t.Last + 1
	if full := t.capacity(); next-t.First >= full {
		if full < finePoints {
			t.grow(min(2*full, finePoints))
		} else if oldest := next - full; oldest == t.First || oldest%minute == 1 {
			t.condense(minuteOf(oldest))
		}
	}
	t.Last = next
	fill(t.row(next))
}

func (t *track) grow(capacity int64) {
	larger := track{Columns: t.Columns, Fine: make([]float32, capacity*int64(t.Columns))}
	for index := t.First; index <= t.Last; index++ {
		copy(larger.row(index), t.row(index))
	}
	t.Fine = larger.Fine
}

// condense stores the mean of a minute whose points will be overwritten.
func (t *track) condense(m int64) {
	if t.Coarse == nil {
		t.Coarse = make([]float32, coarsePoints*int64(t.Columns))
		fill(t.Coarse)
	}
	t.mean(m, t.coarseRow(m))
}

// mean writes the mean of a minute's points to row.
func (t *track) mean(m int64, row []float32) {
	for column := range row {
		sum, n := 0.0, 0
		for index := max(t.First, (m-1)*minute+1); index <= min(t.Last, m*minute); index++ {
			if v := float64(t.row(index)[column]); !math.IsNaN(v) {
				sum, n = sum+v, n+1
			}
		}
		row[column] = float32(sum / float64(n)) // NaN without values
	}
}

// minuteRow appends the row of a whole minute.
func (t *track) minuteRow(values []float32, m int64) []float32 {
	if begin := max(t.First, (m-1)*minute+1); begin > t.Last-t.capacity() {
		values = append(values, make([]float32, t.Columns)...)
		t.mean(m, values[len(values)-t.Columns:])
		return values
	}
	if t.Coarse == nil || minuteOf(t.Last)-m >= coarsePoints {
		return appendUnknown(values, t.Columns)
	}
	return append(values, t.coarseRow(m)...)
}

// pointRow appends the row of one point.
func (t *track) pointRow(values []float32, index int64) []float32 {
	if index <= t.Last-t.capacity() {
		return appendUnknown(values, t.Columns)
	}
	return append(values, t.row(index)...)
}

func fill(row []float32) {
	for i := range row {
		row[i] = unknown
	}
}

func appendUnknown(values []float32, n int) []float32 {
	for range n {
		values = append(values, unknown)
	}
	return values
}
