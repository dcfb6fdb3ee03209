package measure

import (
	"bytes"
	"fmt"
	"maps"
	"math"
	"math/rand/v2"
	"testing"
	"time"
)

func same(a, b float64) bool {
	return math.IsNaN(a) && math.IsNaN(b) || math.Abs(a-b) <= 1e-5*max(1, math.Abs(a))
}

// All values can be read back, also after gaps and late writes: every point of the last minutes, and the means of older
// ones.
func TestHistoryKeepsWhatItWasGiven(t *testing.T) {
	for seed := range uint64(30) {
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) {
			random := rand.New(rand.NewPCG(seed, 1))
			begin := time.Date(2026, 3, 1, 12, 0, random.IntN(60), 0, time.UTC)
			h, given := NewHistory(), map[int64]float64{}
			first := indexOf(begin) + 1
			last := first - 1
			for end := last + int64(1+random.IntN(1500)); last < end; {
				step := int64(1)
				if random.IntN(20) == 0 {
					step = int64(1 + random.IntN(30))
				}
				next, value := last+step, random.Float64()*8
				after := next - 1
				if step <= minute && random.IntN(2) == 0 { // a driver that measures rarely
					after = last
				}
				h.PutUsage(About{ID: "a", Service: "s"}, after, next, Usage{CPU: float32(value), Memory: 1})
				for index := after + 1; index <= next; index++ {
					given[index] = value
				}
				last = next
			}
			now := timeOf(last)
			from := now.Add(-time.Duration(1+random.Int64N(int64(Keep/Step))) * Step)
			q := NewQuery(nil, from, now, now)
			got := Merge(q, map[string][]Part{"n1": h.Read(q)})
			seen := 0
			for _, instance := range got {
				for _, p := range instance.Points {
					want, index := math.NaN(), indexOf(p.At)
					if v, ok := given[index]; ok && index > q.Middle {
						want = v
					}
					if index <= q.Middle {
						want = mean(given, index-minute, index)
					}
					if !same(p.CPU, want) {
						t.Errorf("%s (%d before now): %v, want %v", p.At, last-index, p.CPU, want)
					}
					if !math.IsNaN(want) {
						seen++
					}
				}
			}
			expected := 0
			for position := range q.size() {
				index := q.index(position)
				if _, ok := given[index]; position >= q.minutes() && ok ||
					position < q.minutes() && !math.IsNaN(mean(given, index-minute, index)) {
					expected++
				}
			}
			if seen != expected || expected == 0 {
				t.Errorf("%d points, want %d", seen, expected)
			}
		})
	}
}

func mean(given map[int64]float64, after, upTo int64) float64 {
	sum, n := 0.0, 0
	for index := after + 1; index <= upTo; index++ {
		if v, ok := given[index]; ok {
			sum, n = sum+v, n+1
		}
	}
	return sum / float64(n)
}

// The traffic of several nodes to an instance is added, in any order. If one of them is unknown, the sum is unknown.
func TestMergeAddsUp(t *testing.T) {
	for seed := range uint64(30) {
		random := rand.New(rand.NewPCG(seed, 2))
		now := time.Date(2026, 3, 1, 12, 0, 0, 0, time.UTC)
		end := indexOf(now)
		q := NewQuery(nil, now.Add(-time.Minute), now, now)
		answers, want, low, high := map[string][]Part{}, map[int64]float64{}, math.Inf(1), 0.0
		for n := range 1 + random.IntN(4) {
			h := NewHistory()
			for index := end - 100; index <= end; index++ {
				requests := float32(random.IntN(100))
				if random.IntN(30) == 0 {
					requests = unknown
				}
				latency := random.Float32()
				low, high = min(low, float64(latency)), max(high, float64(latency))
				h.PutTraffic(index, maps.All(map[About]Traffic{{ID: "a"}: {Requests: requests, Latency: latency}}))
				want[index] += float64(requests)
			}
			answers[fmt.Sprint("n", n)] = h.Read(q)
		}
		got := Merge(q, answers)
		if len(got) != 1 || len(got[0].Points) != int(minute) {
			t.Fatalf("seed %d: %+v", seed, got)
		}
		for _, p := range got[0].Points {
			if !same(p.Requests, want[indexOf(p.At)]) {
				t.Errorf("seed %d, %s: %v requests, want %v", seed, p.At, p.Requests, want[indexOf(p.At)])
			}
			if p.Latency < low-1e-6 || p.Latency > high+1e-6 {
				t.Errorf("seed %d: latency %v is not between %v and %v", seed, p.Latency, low, high)
			}
			if !math.IsNaN(p.CPU) {
				t.Errorf("CPU %v was never measured", p.CPU)
			}
		}
	}
}

// A node that joins or leaves a route sends no traffic before and after. If the node was just started, or has not read
// its data plane yet, the traffic is unknown.
func TestEndsOfWhatIsKnown(t *testing.T) {
	now := time.Date(2026, 3, 1, 12, 0, 0, 0, time.UTC)
	end := indexOf(now)
	a := About{ID: "a"}
	put := func(h *History, from, to int64, lists func(int64) bool) {
		for index := from; index <= to; index++ {
			sent := map[About]Traffic{}
			if lists(index) {
				sent[a] = Traffic{Requests: 10}
			}
			h.PutTraffic(index, maps.All(sent))
		}
	}
	always := func(int64) bool { return true }
	for name, c := range map[string]struct {
		second func(*History)
		want   [4]float64 // requests at the last four points
	}{
		"both": {func(h *History) { put(h, end-50, end, always) }, [4]float64{20, 20, 20, 20}},
		"joins": {
			func(h *History) { put(h, end-50, end, func(i int64) bool { return i >= end-1 }) }, [4]float64{10, 10, 20, 20},
		},
		"leaves": {
			func(h *History) { put(h, end-50, end, func(i int64) bool { return i <= end-2 }) }, [4]float64{20, 20, 10, 10},
		},
		"left long ago": {
			func(h *History) { put(h, end-50, end, func(i int64) bool { return i <= end-30 }) }, [4]float64{10, 10, 10, 10},
		},
		"node started": {func(h *History) { put(h, end-1, end, always) }, [4]float64{math.NaN(), math.NaN(), 20, 20}},
		"has not read": {func(h *History) { put(h, end-50, end-1, always) }, [4]float64{20, 20, 20, math.NaN()}},
		"hangs for a day": {
			func(h *History) { put(h, end-50, end-30, always) }, [4]float64{math.NaN(), math.NaN(), math.NaN(), math.NaN()},
		},
	} {
		t.Run(name, func(t *testing.T) {
			first, second := NewHistory(), NewHistory()
			put(first, end-50, end, always)
			for index := end - 50; index <= end; index++ {
				first.PutUsage(a, index-1, index, Usage{CPU: 1})
			}
			c.second(second)
			q := NewQuery(nil, now.Add(-4*Step), now, now)
			got := Merge(q, map[string][]Part{"n1": first.Read(q), "n2": second.Read(q)})
			if len(got) != 1 || len(got[0].Points) != 4 {
				t.Fatalf("%+v", got)
			}
			for i, p := range got[0].Points {
				if !same(p.Requests, c.want[i]) {
					t.Errorf("point %d: %v requests, want %v", i, p.Requests, c.want[i])
				}
			}
		})
	}
}

// A new process continues with the saved measurements of the previous one. It ignores old or damaged files.
func TestSavedHistory(t *testing.T) {
	now := time.Date(2026, 3, 1, 12, 0, 0, 0, time.UTC)
	h := NewHistory()
	for index := indexOf(now) - 600; index <= indexOf(now); index++ {
		h.PutTraffic(index,
			maps.All(map[About]Traffic{{ID: "a", Service: "s"}: {Requests: float32(index % 7)}, {ID: "b"}: {}}))
		h.PutUsage(About{ID: "a", Service: "s"}, index-1, index, Usage{CPU: 1})
	}
	var file bytes.Buffer
	if err := h.Save(&file); err != nil {
		t.Fatal(err)
	}
	q := NewQuery([]string{"s"}, now.Add(-Keep), now, now)
	want := fmt.Sprint(Merge(q, map[string][]Part{"n1": h.Read(q)}))
	next := NewHistory()
	if err := next.Load(bytes.NewReader(file.Bytes()), now.Add(time.Minute)); err != nil {
		t.Fatal(err)
	}
	if got := fmt.Sprint(Merge(q, map[string][]Part{"n1": next.Read(q)})); got != want {
		t.Errorf("after a restart %s\nbefore %s", got, want)
	}
	for name, read := range map[string]func(*History) error{
		"old":        func(h *History) error { return h.Load(bytes.NewReader(file.Bytes()), now.Add(2*Fine)) },
		"cut off":    func(h *History) error { return h.Load(bytes.NewReader(file.Bytes()[:file.Len()/2]), now) },
		"empty":      func(h *History) error { return h.Load(bytes.NewReader(nil), now) },
		"clock back": func(h *History) error { return h.Load(bytes.NewReader(file.Bytes()), now.Add(-time.Hour)) },
	} {
		empty := NewHistory()
		if err := read(empty); err == nil || len(empty.Read(q)) > 0 {
			t.Errorf("%s: error %v, %d series", name, err, len(empty.Read(q)))
		}
	}
}

// Ended instances are deleted after an hour, or earlier if there are too many.
func TestForget(t *testing.T) {
	now := time.Date(2026, 3, 1, 12, 0, 0, 0, time.UTC)
	h := NewHistory()
	for n := range maxSeries + 10 {
		index := indexOf(now) - int64(n%700)
		h.PutUsage(About{ID: fmt.Sprint(n)}, index-1, index, Usage{})
	}
	h.Forget(now)
	if len(h.series) != maxSeries {
		t.Errorf("%d series", len(h.series))
	}
	for n := range maxSeries + 10 {
		if h.series[fmt.Sprint(n)] == nil && n%700 != 699 {
			t.Errorf("%d is forgotten, and others ended before it", n)
		}
	}
	h.Forget(now.Add(Keep - 5*Step))
	if len(h.series) == 0 || h.series["5"] != nil || h.series["4"] == nil { // 5 points are left of the hour
		t.Errorf("%d series after almost an hour", len(h.series))
	}
	h.Forget(now.Add(Keep))
	if len(h.series) != 0 {
		t.Errorf("%d series after an hour", len(h.series))
	}
}

// BenchmarkHistory fills an hour of 10,000 instances, and reports the size.
func BenchmarkHistory(b *testing.B) {
	const instances = 10_000
	now := time.Now()
	for b.Loop() {
		h := NewHistory()
		abouts := make([]About, instances)
		sent := make(map[About]Traffic, instances)
		for n := range abouts {
			abouts[n] = About{
				ID: fmt.Sprintf("service-%06d", n), Service: fmt.Sprint("service-", n%100), Revision: 1, Node: "n1",
			}
			sent[abouts[n]] = Traffic{Requests: 120, Latency: .02}
		}
		for index := indexOf(now) - int64(Keep/Step); index <= indexOf(now); index++ {
			for n := range abouts {
				h.PutUsage(abouts[n], index-1, index, Usage{CPU: .5, Memory: 1e8})
			}
			h.PutTraffic(index, maps.All(sent))
		}
		size := 0
		for _, s := range h.series {
			for _, t := range []*track{s.Usage, s.Traffic} {
				size += 4*(cap(t.Fine)+cap(t.Coarse)) + 80
			}
			size += 200 // the series itself, its map entry and its strings
		}
		b.ReportMetric(float64(size)/(1<<20), "MiB")
	}
	b.ReportMetric(float64(b.Elapsed().Nanoseconds())/float64(b.N)/instances/float64(Keep/Step), "ns/sample")
}

func TestCountRequests(t *testing.T) {
	h, end := NewHistory(), indexOf(time.Now())
	for index := end - 20; index <= end; index++ {
		h.PutTraffic(index, maps.All(map[About]Traffic{
			{ID: "a", Service: "web"}: {Requests: 2, Errors: 1}, {ID: "b", Service: "web"}: {Requests: 3},
			{ID: "c", Service: "web"}: {Requests: unknown, Errors: unknown}, {ID: "d", Service: "quiet"}: {},
		}))
	}
	got := h.CountRequests(timeOf(end-minute), timeOf(end))
	if !maps.Equal(got, map[string]Requests{"web": {Total: 300, Failed: 60}}) {
		t.Errorf("a minute has %v", got)
	}
}
