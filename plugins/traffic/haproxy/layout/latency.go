package layout

import (
	"slices"
	"time"

	"github.com/instarhq/instar/sdk"
)

// An answer that took u microseconds is counted in class c, the number of digits of u above two, under
// u/10^c, which has two digits (in class 0, up to two). The last class takes all that is longer.
const (
	classes      = 7
	keysOfServer = 100_000 // a key is the server's number times this, and the time's bucket
)

// bounds returns the shortest and the longest time that a bucket counts.
func bounds(bucket int) (least, most time.Duration) {
	class, digits := bucket/100, bucket%100
	if bucket >= classes*100 {
		class, digits = classes-1, bucket-(classes-1)*100
	}
	step := time.Microsecond
	for range class {
		step *= 10
	}
	return time.Duration(digits) * step, time.Duration(digits+1)*step - 1
}

// Latency summarises the latencies of one server from the table of its backend; server counts from 0.
func Latency(rates map[int]uint64, server int) sdk.Latency {
	var l sdk.Latency
	var buckets []int
	for key, count := range rates {
		if key/keysOfServer == server+1 && count > 0 {
			buckets = append(buckets, key)
			l.Count += count
		}
	}
	slices.Sort(buckets)
	at := func(share float64) time.Duration {
		rank, seen := uint64(share*float64(l.Count)+0.999999), uint64(0)
		for _, key := range buckets {
			seen += rates[key]
			if seen >= max(rank, 1) {
				least, most := bounds(key % keysOfServer)
				return least + (most-least)/2
			}
		}
		return 0
	}
	if l.Count > 0 {
		l.P50, l.P90, l.P99, l.Max = at(0.5), at(0.9), at(0.99), at(1)
	}
	return l
}

// Counts returns the latencies of one server from the table of its backend; server counts from 0.
func Counts(table map[int]uint64, server int) []sdk.LatencyCount {
	keys := Keys(table, server)
	slices.Sort(keys)
	var counts []sdk.LatencyCount
	for _, key := range keys {
		if table[key] > 0 {
			_, most := bounds(key % keysOfServer)
			counts = append(counts, sdk.LatencyCount{UpTo: most, Requests: table[key]})
		}
	}
	return counts
}

// Keys are the keys of a table that belong to one server; server counts from 0.
func Keys(rates map[int]uint64, server int) (keys []int) {
	for key := range rates {
		if key/keysOfServer == server+1 {
			keys = append(keys, key)
		}
	}
	return keys
}
