package place

import (
	"cmp"
	"slices"
	"strings"

	"github.com/instarhq/instar/sdk/kit/english"
	"github.com/instarhq/instar/sdk/kit/setting"
)

// Scarce describes briefly what another instance like those of a request would lack: "cpu on n2, n3; memory on n1".
func (l *Ledger) Scarce(req Request, targets []Target) string {
	const most = 5 // nodes named for a cause
	nodes := map[string][]string{}
	add := func(what, node string) {
		if !slices.Contains(nodes[what], node) {
			nodes[what] = append(nodes[what], node)
		}
	}
	for _, c := range l.candidates(&req, targets) {
		add(c.shortage(req.Resources).resource, c.target.Node)
	}
	for i := range targets {
		if t := &targets[i]; !t.Healthy && req.isFor(t) {
			if one, _ := req.exclusion(t); one == "" {
				add("a healthy target", t.Node)
			}
		}
	}
	causes := make([]string, 0, len(nodes)+1)
	for what, on := range nodes {
		slices.Sort(on)
		if what != "" {
			causes = append(causes, what+" on "+strings.Join(english.Shorten(on, most), ", "))
		}
	}
	slices.SortFunc(causes, cmp.Compare)
	switch excluded, all := countExclusions(&req, targets); {
	case all == 0:
		causes = append(causes, "no node has driver "+req.Driver+"; "+setting.NewTarget("compute", req.Driver, req.Target))
	case excluded != "":
		causes = append(causes, "of "+english.Count(all, "node")+" "+excluded)
	}
	return strings.Join(causes, "; ")
}
