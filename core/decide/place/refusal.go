package place

import (
	"cmp"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/instarhq/instar/sdk/kit/english"
	"github.com/instarhq/instar/sdk/kit/setting"
)

// explainRefusal describes why some instances have no place: "wanted 3, room for 1: n1/local: cpu: …".
func explainRefusal(req *Request, placed int, candidates []*candidate, targets []Target) string {
	const most = 5 // targets in the message
	var causes []string
	for _, c := range candidates {
		causes = append(causes, c.target.String()+": "+c.shortage(req.Resources))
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
	return fmt.Sprintf("wanted %d, room for %d: %s", req.Count, placed, strings.Join(causes, "; "))
}

// amounts matches the figures in a refusal that change with each instance that is placed.
var amounts = regexp.MustCompile(`^wanted \d+, room for \d+|\w+ of \w+ free`)

// HasSameCauses reports whether two refusals differ at most in how much room there is.
func HasSameCauses(a, b string) bool {
	return amounts.ReplaceAllString(a, "") == amounts.ReplaceAllString(b, "")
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
