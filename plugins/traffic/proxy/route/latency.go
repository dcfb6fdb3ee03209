package route

import (
	"math/bits"
	"time"

	"github.com/instarhq/instar/sdk"
)

// The latency window has the current time slice and the five before it, so a summary covers 50 to 60 seconds.
const (
	spans     = 6
	sliceTime = 10 * time.Second
)

// Buckets are log-linear: 16 for each power of two of microseconds, so a value is off by at most 6 %. The
// last bucket takes everything over about an hour.
const (
	subBits = 4
	sub     = 1 << subBits
	octaves = 28
	buckets = (octaves + 1) * sub
)

// window counts latencies, of about the last minute and of all time. It is guarded by the lock of its route.
type window struct {
	slice [spans]*[buckets]uint32 // allocated when first used
	max   [spans]time.Duration
	epoch [spans]int64     // the time slice that each one counts
	all   *[buckets]uint64 // since the beginning; allocated when first used
}

func bucket(d time.Duration) int {
	us := uint64(max(0, d.Microseconds()))
	if us < sub {
		return int(us)
	}
	exp := bits.Len64(us) - subBits - 1
	return min(exp*sub+int(us>>exp), buckets-1)
}

// middle is the value that stands for a bucket.
func middle(b int) time.Duration {
	if b < 2*sub {
		return time.Duration(b) * time.Microsecond
	}
	exp := b/sub - 1
	low := uint64(b%sub+sub) << exp
	return time.Duration(low+uint64(1)<<exp/2) * time.Microsecond
}

// longest is the longest time that a bucket counts. The last bucket has no limit; this one stands for it.
func longest(b int) time.Duration {
	exp := max(b/sub-1, 0)
	next := uint64(b-exp*sub+1) << exp
	return time.Duration(next)*time.Microsecond - 1
}

// counts returns how many requests took how long since the endpoint was added.
func (w *window) counts() []sdk.LatencyCount {
	if w.all == nil {
		return nil
	}
	var counts []sdk.LatencyCount
	for b, n := range w.all {
		if n > 0 {
			counts = append(counts, sdk.LatencyCount{UpTo: longest(b), Requests: n})
		}
	}
	return counts
}

func (w *window) record(now time.Time, d time.Duration) {
	epoch := now.UnixNano() / int64(sliceTime)
	i := epoch % spans
	if w.epoch[i] != epoch || w.slice[i] == nil {
		w.epoch[i], w.max[i] = epoch, 0
		if w.slice[i] == nil {
			w.slice[i] = new([buckets]uint32)
		} else {
			clear(w.slice[i][:])
		}
	}
	if w.all == nil {
		w.all = new([buckets]uint64)
	}
	b := bucket(d)
	w.slice[i][b]++
	w.all[b]++
	w.max[i] = max(w.max[i], d)
}

func (w *window) summary(now time.Time) sdk.Latency {
	var total [buckets]uint64
	var l sdk.Latency
	epoch := now.UnixNano() / int64(sliceTime)
	for i := range w.slice {
		if w.slice[i] == nil || w.epoch[i] <= epoch-spans {
			continue
		}
		l.Max = max(l.Max, w.max[i])
		for b, n := range w.slice[i] {
			total[b] += uint64(n)
			l.Count += uint64(n)
		}
	}
	if l.Count == 0 {
		return l
	}
	at := func(share float64) time.Duration {
		want := uint64(share*float64(l.Count-1)) + 1
		var seen uint64
		for b, n := range &total {
			seen += n
			if seen >= want {
				return min(middle(b), l.Max)
			}
		}
		return l.Max
	}
	l.P50, l.P90, l.P99 = at(0.50), at(0.90), at(0.99)
	return l
}
