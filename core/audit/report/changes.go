package report

import (
	"encoding/json"
	"fmt"
	"strconv"
	"strings"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/sdk/kit/english"
)

// isAutomatic reports whether a principal is a part of instar, whose changes follow from those of others.
func isAutomatic(principal string) bool {
	return principal == "controller" || principal == "autoscaler" || strings.HasPrefix(principal, "agent:") ||
		strings.HasPrefix(principal, "join:")
}

// addChange adds the row of a record that changes services, unless it is automatic.
func (c *collector) addChange(rec *core.Record) {
	m := &rec.Txn.Meta
	if isAutomatic(m.Principal) {
		return
	}
	var names []string
	revisions := map[string]string{}
	policies, changes := "", false
	for i := range rec.Txn.Ops {
		op := &rec.Txn.Ops[i]
		if op.Kind == core.KindPolicySet && op.Delete && op.IfSeq == 0 {
			policies = previousSet(op.ID)
			continue
		}
		if op.Delete && op.IfSeq == 0 {
			continue
		}
		switch op.Kind {
		case core.KindService:
			names = append(names, op.ID)
			changes = true
		case core.KindRevision:
			var r core.Revision
			if !op.Delete && json.Unmarshal(op.Value, &r) == nil {
				revisions[r.Service] = fmt.Sprintf("%s (revision %d)", r.Service, r.Number)
			}
		case core.KindRollout, core.KindInstance, core.KindScaling:
			changes = true
			name, _, _ := strings.Cut(op.ID, "/")
			if op.Kind == core.KindInstance {
				name = instanceOf(op)
			}
			if name != "" {
				names = append(names, name)
			}
		}
	}
	if !changes {
		return
	}
	for i, name := range names {
		if with := revisions[name]; with != "" {
			names[i] = with
		}
	}
	entry{rec, nil, c}.addEvent("changes", strconv.FormatUint(rec.Seq, 10), map[string]string{
		"who": m.Principal, "did": m.Verb, "what": english.Some(unique(names), mostNames), "why": m.Reason,
		"policies": policies,
	})
}

func instanceOf(op *core.Op) string {
	var i core.Instance
	if json.Unmarshal(op.Value, &i) != nil {
		return ""
	}
	return i.Service
}

// previousSet names the set of policies with which a change was evaluated. The change has the condition that the next
// set does not exist yet.
func previousSet(next string) string {
	n, err := strconv.Atoi(next)
	if err != nil || n <= 1 {
		return "none"
	}
	return fmt.Sprintf("set %d", n-1)
}

func unique(names []string) []string {
	seen := map[string]bool{}
	out := names[:0]
	for _, name := range names {
		if !seen[name] {
			seen[name] = true
			out = append(out, name)
		}
	}
	return out
}

// outcomes are the texts for the final phases of rollouts.
var outcomes = map[core.RolloutPhase]string{
	core.RolloutSucceeded: "succeeded", core.RolloutRolledBack: "rolled back", core.RolloutFailed: "failed",
	core.RolloutSuperseded: "replaced by a newer change",
}

func (e entry) addRollout() {
	r, written := read[core.Rollout](e)
	if !written {
		delete(e.c.over, e.op.ID)
		return
	}
	if !r.Phase.Over() || e.c.over[e.op.ID] {
		return
	}
	e.c.over[e.op.ID] = true
	values := map[string]string{
		"at": "", "started": stamp(r.Started), "ended": stamp(e.rec.Txn.Meta.When()), "service": r.Service,
		"outcome":   outcomes[r.Phase],
		"revisions": fmt.Sprintf("%d → %d", r.From, r.To),
	}
	if r.From == 0 {
		values["revisions"] = fmt.Sprintf("%d, the first", r.To)
	}
	if r.Phase.Good() && r.Result() != core.ResultGood {
		values["outcome"], values["failure"] = "took over, "+string(r.Result()), r.Warning()
	}
	if r.Failure != nil {
		values["failure"] = core.WithoutExcerpts(r.Failure.Message)
	}
	e.addEvent("rollouts", e.op.ID, values)
}

func (e entry) addScaling() {
	d, written := read[core.ScaleDecision](e)
	if !written || d.Mode == core.ScaleObserves || d.From == d.To {
		return
	}
	e.addEvent("scaling", strconv.FormatUint(e.rec.Seq, 10)+"/"+d.Service, map[string]string{
		"service": d.Service, "count": fmt.Sprintf("%d → %d", d.From, d.To), "why": d.Text,
	})
}
