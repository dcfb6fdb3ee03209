package layout

import (
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/instarhq/instar/plugins/traffic/haproxy/socket"
	"github.com/instarhq/instar/sdk"
)

// parts is the resolution of shares: a pool's share of new requests is a multiple of 1/parts, a hundredth of a percent.
const parts = 10000

// Entries are the lines of the map for the whole state, in their order. A key is
//
//	@LISTEN/HOST/PATH/   the name of the route for that host ("*": any) and path
//	NAME/generation      the route's generation
//	NAME/preview-N       the backend of revision N, if it may be previewed
//	NAME/preview-next    the backend of the first revision that may be previewed
//	NAME/sticky          how long clients keep their cookie, if they stay at a revision
//	NAME/DIGITS          the backend of the requests whose number, drawn from 10000 to 19999, begins so;
//	                     of several the longest counts. So NAME/1 is every request, NAME/10 a tenth.
//	BACKEND/any          how many servers of a backend serve, and
//	BACKEND/any/N        their names, from 0 on: for when HAProxy's checks find none of them up
func (s State) Entries() []socket.Entry {
	var entries []socket.Entry
	for _, r := range s.Ordered() {
		entries = append(entries, r.Lines()...)
	}
	return entries
}

// Entries are the lines of the map for one route, without the line of its host and path.
func (r *Route) Entries() []socket.Entry {
	entries := r.Decisions()
	for _, p := range r.Spec.Pools {
		if at := r.BackendIndex(p.Revision); p.Weight > 0 || p.Preview {
			entries = append(entries, listServers(r.BackendName(at), r.Backends[at].Slots)...)
		}
	}
	return entries
}

// Decisions are the lines of the map that select the revision for a route's requests, and the line of the route's
// generation.
func (r *Route) Decisions() []socket.Entry {
	entries := []socket.Entry{{Key: r.Name + generationKey, Value: strconv.FormatUint(r.Spec.Generation, 10)}}
	var backends []string
	var weights, revisions []int
	if i := slices.IndexFunc(r.Spec.Pools, func(p sdk.Pool) bool { return p.Preview }); i >= 0 {
		entries = append(entries, socket.Entry{
			Key: r.Name + "/preview-" + nextPreview, Value: r.BackendName(r.BackendIndex(r.Spec.Pools[i].Revision)),
		})
	}
	for _, p := range r.Spec.Pools {
		backend := r.BackendName(r.BackendIndex(p.Revision))
		if p.Preview {
			entries = append(entries, socket.Entry{Key: fmt.Sprintf("%s/preview-%d", r.Name, p.Revision), Value: backend})
		}
		if p.Weight > 0 && len(p.Endpoints) > 0 {
			backends, weights, revisions = append(backends, backend), append(weights, p.Weight), append(revisions, p.Revision)
		}
	}
	if s := r.Spec.Sticky; s != nil {
		entries = append(entries, socket.Entry{Key: r.Name + stickyKey, Value: strconv.Itoa(int(s.MaxAge.Seconds()))})
		if first := slices.Index(revisions, s.Revision); first > 0 { // it has the lowest numbers
			backends[0], backends[first], weights[0], weights[first] = backends[first], backends[0], weights[first], weights[0]
		}
	}
	if len(backends) == 0 && r.hasGate() {
		backends, weights = []string{r.gateName()}, []int{1}
	}
	for _, share := range toPrefixes(backends, divide(weights)) {
		entries = append(entries, socket.Entry{Key: r.Name + "/" + share.Key, Value: share.Value})
	}
	return entries
}

// nextPreview is the value of the preview header or cookie that is valid for all services and rollouts.
const nextPreview = "next"

// stickyKey is the end of the key whose value is for how many seconds clients of a sticky route keep their cookie.
const stickyKey = "/sticky"

// generationKey is the end of the key of a route's generation.
const generationKey = "/generation"

// IsGeneration reports whether a line of the map has a route's generation.
func IsGeneration(e socket.Entry) bool {
	return strings.HasSuffix(e.Key, generationKey) && !strings.HasPrefix(e.Key, "@")
}

// maxListed is the maximum number of servers of a backend that are listed, because the whole map may have to be sent to
// HAProxy.
const maxListed = 256

// listServers lists the servers of a backend that have an endpoint of the route, at most maxListed, evenly spread.
func listServers(backend string, slots []Slot) []socket.Entry {
	var serving []string
	for i := range slots {
		if slots[i].Serving() {
			serving = append(serving, SlotName(i))
		}
	}
	n := min(len(serving), maxListed)
	if n == 0 {
		return nil
	}
	entries := []socket.Entry{{Key: backend + "/any", Value: strconv.Itoa(n)}}
	for i := range n {
		entries = append(entries, socket.Entry{Key: fmt.Sprintf("%s/any/%d", backend, i), Value: serving[i*len(serving)/n]})
	}
	return entries
}

// divide converts weights to shares. Each share is at least 1, and their sum is parts.
func divide(weights []int) []int {
	total := 0
	for _, w := range weights {
		total += w
	}
	if total == 0 {
		return nil
	}
	shares, given, largest := make([]int, len(weights)), 0, 0
	for i, w := range weights {
		shares[i] = max(1, (w*parts+total/2)/total)
		given += shares[i]
		if w > weights[largest] {
			largest = i
		}
	}
	shares[largest] += parts - given // the largest share takes the rounding error
	return shares
}

// toPrefixes expresses shares as prefixes of the numbers from 10000 to 19999. The largest share gets the prefix 1,
// which matches all numbers; the longer prefixes of the others are exceptions from it.
func toPrefixes(backends []string, shares []int) []socket.Entry {
	if len(backends) == 0 {
		return nil
	}
	largest := slices.Index(shares, slices.Max(shares))
	entries := []socket.Entry{{Key: "1", Value: backends[largest]}}
	from := parts
	for i, backend := range backends {
		if i != largest {
			for _, prefix := range prefixes(from, from+shares[i]) {
				entries = append(entries, socket.Entry{Key: prefix, Value: backend})
			}
		}
		from += shares[i]
	}
	return entries
}

// prefixes returns the fewest decimal prefixes that match exactly the five-digit numbers in [from, to).
func prefixes(from, to int) (list []string) {
	for from < to {
		step := 1
		for from%(step*10) == 0 && from+step*10 <= to {
			step *= 10
		}
		list = append(list, strconv.Itoa(from/step))
		from += step
	}
	return list
}

// Shares computes from the entries of a map which share of new requests each backend of a route gets, in parts.
func Shares(route string, entries []socket.Entry) map[string]int {
	shares := make(map[string]int)
	size := func(key string) int {
		n := parts
		for range len(key) - 1 {
			n /= 10
		}
		return n
	}
	values := make(map[string]string)
	for _, e := range entries {
		if key, ok := strings.CutPrefix(e.Key, route+"/"); ok && strings.HasPrefix(key, "1") {
			values[key] = e.Value
		}
	}
	for key, value := range values {
		shares[value] += size(key)
		for n := len(key) - 1; n > 0; n-- { // a longer prefix takes its numbers from the next shorter one
			if other, ok := values[key[:n]]; ok {
				shares[other] -= size(key)
				break
			}
		}
	}
	return shares
}

// matchKey is the key by which the requests of an HTTP route are found; empty for TCP.
func matchKey(r *Route) string {
	m, ok := MatchOf(r.Spec)
	if !ok {
		return ""
	}
	host := m.Host
	if host == "" {
		host = "*"
	}
	return "@" + r.Spec.Listen + "/" + host + m.Path + "/"
}

// MapText is the content of the map file, in parts that stay the same strings for as long as their routes do not
// change.
func (s State) MapText() []string {
	text := []string{"# Written by instar's haproxy driver, which keeps it the same as in HAProxy's memory.\n"}
	for _, r := range s.Ordered() {
		text = append(text, r.mapLines())
	}
	return text
}
