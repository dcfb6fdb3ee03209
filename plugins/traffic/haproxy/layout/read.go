package layout

import (
	"fmt"
	"slices"

	"github.com/instarhq/instar/plugins/traffic/haproxy/socket"
)

// Weights reads the weight of each revision from the entries of a route's map. It returns the weight of the spec where
// the shares match, and otherwise the share in hundredths of a percent.
func Weights(r *Route, entries []socket.Entry) map[int]int {
	weights := make(map[int]int)
	have, want := Shares(r.Name, entries), Shares(r.Name, r.Decisions())
	for _, p := range r.Spec.Pools {
		backend := r.BackendName(r.BackendIndex(p.Revision))
		weights[p.Revision] = p.Weight
		if have[backend] != want[backend] {
			weights[p.Revision] = have[backend]
		}
	}
	return weights
}

// Previews reports whether a revision can be previewed, according to the entries of a route's map.
func Previews(r *Route, revision int, entries []socket.Entry) bool {
	return slices.Contains(entries, socket.Entry{
		Key: fmt.Sprintf("%s/preview-%d", r.Name, revision), Value: r.BackendName(r.BackendIndex(revision)),
	})
}
