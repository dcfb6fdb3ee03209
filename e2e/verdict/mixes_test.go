package verdict

import (
	"math/rand/v2"
	"net/http"
	"time"
)

func between(random *rand.Rand, least, most time.Duration) time.Duration {
	return least + time.Duration(random.Int64N(int64(most-least)))
}

// kinds are the clients that a good release can have. most is their largest weight in a mix, in which pages have 1.
var kinds = []struct {
	name string
	most float64
	draw func(*rand.Rand) wish
}{
	{"errors", 0.25, func(*rand.Rand) wish { return wish{status: http.StatusInternalServerError} }},
	{"a crawler", 4, func(*rand.Rand) wish { return wish{status: http.StatusNotFound} }},
	{"redirects", 1, func(*rand.Rand) wish { return wish{status: http.StatusFound} }},
	{"WebSockets", 8, func(r *rand.Rand) wish {
		return wish{status: http.StatusSwitchingProtocols, stream: between(r, 5*time.Second, time.Minute)}
	}},
	{"downloads", 4, func(r *rand.Rand) wish {
		return wish{status: http.StatusOK, stream: between(r, 2*time.Second, 40*time.Second)}
	}},
	{"half-read downloads", 2, func(*rand.Rand) wish {
		return wish{status: http.StatusOK, stream: time.Hour, patience: 2 * time.Second}
	}},
	{"long polls", 20, func(r *rand.Rand) wish {
		return wish{status: http.StatusOK, delay: between(r, 10*time.Second, 28*time.Second)}
	}},
	{"polls that are given up", 10, func(*rand.Rand) wish { return wish{patience: 3 * time.Second} }},
	{"slow reports", 4, func(r *rand.Rand) wish {
		return wish{status: http.StatusOK, delay: between(r, 2*time.Second, 12*time.Second)}
	}},
	{"clients that cancel", 6, func(*rand.Rand) wish { return wish{patience: 100 * time.Millisecond} }},
}

// mix is the traffic of one service, which is the same before and after its release.
type mix struct {
	names   []string
	weights []float64 // by kind
	pause   time.Duration
}

func drawMix(random *rand.Rand) mix {
	m := mix{weights: make([]float64, len(kinds)), pause: between(random, 150*time.Millisecond, time.Second)}
	for range 1 + random.IntN(3) {
		i := random.IntN(len(kinds))
		m.weights[i] = kinds[i].most * random.Float64()
		m.names = append(m.names, kinds[i].name)
	}
	return m
}

func (m *mix) draw(random *rand.Rand) wish {
	all := 1.0
	for _, weight := range m.weights {
		all += weight
	}

	left := all * random.Float64()
	for i, weight := range m.weights {
		left -= weight
		if left < 0 {
			return kinds[i].draw(random)
		}
	}
	return wish{status: http.StatusOK}
}

// version is how a new revision changes a request, some time after the switch.
type version struct {
	name   string
	change func(w wish, since time.Duration, random *rand.Rand) wish
	// isPlain: its fault is so plain that the release must be taken back. needsAbandoned: only a data plane that knows
	// when clients leave can see that.
	isPlain, needsAbandoned bool
}

var goodVersions = []version{
	{name: "unchanged", change: func(w wish, _ time.Duration, _ *rand.Rand) wish { return w }},
	{name: "a warm-up with patient clients", change: func(w wish, since time.Duration, _ *rand.Rand) wish {
		w.delay = max(w.delay, 10*time.Second-since)
		return w
	}},
	{name: "a warm-up with clients that give up", change: func(w wish, since time.Duration, _ *rand.Rand) wish {
		if since < 7*time.Second {
			return wish{patience: 3 * time.Second}
		}
		w.delay = max(w.delay, 10*time.Second-since)
		return w
	}},
}

func always(w wish) func(wish, time.Duration, *rand.Rand) wish {
	return func(wish, time.Duration, *rand.Rand) wish { return w }
}

func mostly(broken wish) func(wish, time.Duration, *rand.Rand) wish {
	return func(w wish, _ time.Duration, random *rand.Rand) wish {
		if random.Float64() < 0.7 {
			return broken
		}
		return w
	}
}

var brokenVersions = []version{
	{name: "500", change: always(wish{status: http.StatusInternalServerError}), isPlain: true},
	{name: "resets", change: always(wish{status: reset}), isPlain: true},
	{name: "a hang", change: always(wish{patience: 3 * time.Second}), isPlain: true, needsAbandoned: true},
	{name: "a hang with patient clients", change: always(wish{})},
	{name: "a hang with hasty clients", change: always(wish{patience: 300 * time.Millisecond})},
	{name: "404", change: always(wish{status: http.StatusNotFound})},
	{name: "a loop of redirects", change: always(wish{status: http.StatusFound})},
	{name: "mostly 500", change: mostly(wish{status: http.StatusInternalServerError})},
	{name: "mostly a hang", change: mostly(wish{patience: 3 * time.Second})},
	{name: "mostly a hang with patient clients", change: mostly(wish{})},
}

// drawPlainMix returns traffic that is mostly served at once. Where it is not, a fault can look like the usual day.
func drawPlainMix(random *rand.Rand) mix {
	m := drawMix(random)
	m.pause = between(random, 150*time.Millisecond, 400*time.Millisecond)
	for i := range m.weights {
		m.weights[i] = min(m.weights[i], 0.1)
	}
	return m
}
