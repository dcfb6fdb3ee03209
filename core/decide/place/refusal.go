package place

import (
	"cmp"
	"fmt"
	"hash/fnv"
	"slices"
	"strconv"
	"strings"

	"github.com/instarhq/instar/sdk/kit/english"
	"github.com/instarhq/instar/sdk/kit/setting"
)

// Refusal says why some instances have no place; zero: all have one.
type Refusal struct {
	Text string // "wanted 3, room for 1: n1/local: cpu: …"
	// Causes is the same for refusals that differ only in how much room there is. That changes with each instance that
	// is placed.
	Causes string
}

func refuse(req *Request, placed int, candidates []*candidate, targets []Target) Refusal {
	hash := fnv.New64a()
	_, _ = hash.Write([]byte(listCauses(req, candidates, targets, shortage.describeNeed)))

	causes := listCauses(req, candidates, targets, shortage.describe)
	return Refusal{
		Text:   fmt.Sprintf("wanted %d, room for %d: %s", req.Count, placed, causes),
		Causes: strconv.FormatUint(hash.Sum64(), 36),
	}
}

// listCauses says why each target takes no further instance.
func listCauses(req *Request, candidates []*candidate, targets []Target, describe func(shortage) string) string {
	const most = 5 // targets in the message
	var causes []string
	for _, c := range candidates {
		causes = append(causes, c.target.String()+": "+describe(c.shortage(req.Resources)))
	}
	for i := range targets {
		if t := &targets[i]; !t.Healthy && req.isFor(t) {
			if one, _ := req.exclusion(t); one == "" {
				causes = append(causes, t.String()+": not healthy: "+t.Reason)
			}
		}
	}
	causes = english.Shorten(causes, most)
	excluded, nodes := countExclusions(req, targets)
	switch {
	case nodes == 0:
		what := "driver " + req.Driver
		if req.Target != "" {
			what += ", target " + req.Target
		}
		causes = []string{"no node has " + what + "; " + setting.NewTarget("compute", req.Driver, req.Target)}
	case len(causes) == 0:
		causes = []string{fmt.Sprintf("0 of %s: %s", english.Count(nodes, "node"), excluded)}
	case excluded != "":
		causes = append(causes, fmt.Sprintf("of %s %s", english.Count(nodes, "node"), excluded))
	}
	return strings.Join(causes, "; ")
}

// countExclusions counts the nodes that must not get instances, by reason: "2 lack rack=a, 1 is draining". A node
// counts if all its targets are excluded. nodes is the number of nodes that have the driver.
func countExclusions(req *Request, targets []Target) (text string, nodes int) {
	type why struct{ one, several string }
	byNode := map[string]why{}
	for i := range targets {
		t := &targets[i]
		if !req.isFor(t) {
			continue
		}
		one, several := req.exclusion(t)
		if before, seen := byNode[t.Node]; !seen || before.one != "" {
			byNode[t.Node] = why{one, several}
		}
	}
	counts := map[why]int{}
	for _, w := range byNode {
		if w.one != "" {
			counts[w]++
		}
	}
	reasons := make([]why, 0, len(counts))
	for w := range counts {
		reasons = append(reasons, w)
	}
	slices.SortFunc(reasons, func(a, b why) int { return cmp.Or(counts[b]-counts[a], cmp.Compare(a.one, b.one)) })
	parts := make([]string, len(reasons))
	for i, w := range reasons {
		parts[i] = english.CountOf(counts[w], w.one, w.several)
	}
	return strings.Join(parts, ", "), len(byNode)
}

// shortage is a resource of which a target has too little; zero: it has enough of all.
type shortage struct {
	resource string // "cpu" or "memory"
	// The amounts are formatted with their unit.
	needed, free, limit string
}

func (s shortage) exists() bool { return s.resource != "" }

func (s shortage) describeNeed() string { return s.resource + ": " + s.needed + " needed" }

func (s shortage) describe() string {
	return s.describeNeed() + ", " + s.free + " of " + s.limit + " free"
}
