package ui

import (
	"fmt"
	"slices"
	"strings"

	"github.com/instarhq/instar/cmd/instar/internal/ui/table"
	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/spec"
	"github.com/instarhq/instar/sdk/kit/english"
)

// manyServices is the number of services above which a plan only counts the unchanged ones.
const manyServices = 20

// PrintPlan shows what a plan changes, service by service.
func (u *UI) PrintPlan(plan *core.Plan) error {
	if plan.Cluster != "" {
		u.Tell("%s\n", u.Style.Bold(fmt.Sprintf("cluster %q", plan.Cluster)))
	}
	u.printSecretPlans(plan)
	unchanged := 0
	for i := range plan.Services {
		p := &plan.Services[i]
		if p.Action == core.ActionNone && p.Rollout == "" && len(p.Warnings) == 0 {
			unchanged++
			if len(plan.Services) > manyServices {
				continue
			}
		}
		u.PrintServicePlan(p)
		for _, line := range p.Warnings {
			u.Tell("  %s %s\n", u.Style.Warn("!"), table.Clean(line))
		}
	}
	if len(plan.Services) > manyServices && unchanged > 0 {
		u.Tell("%d of %d services   no change\n", unchanged, len(plan.Services))
	}
	u.printEnvironmentPlans(plan)
	u.printAddressPlans(plan)
	if len(plan.Services) == 0 && len(plan.Secrets) == 0 && len(plan.Environments) == 0 && len(plan.Addresses) == 0 {
		u.Tell("no services are declared\n")
	}
	return nil
}

func (u *UI) printSecretPlans(plan *core.Plan) {
	for i := range plan.Secrets {
		s := &plan.Secrets[i]
		name := u.Style.Bold(fmt.Sprintf("secret %q", s.Secret))
		switch s.Action {
		case core.ActionNone:
			continue
		case core.ActionCreate:
			u.Tell("%s   new, for %s\n", name, strings.Join(s.Services, ", "))
		default:
			u.Tell("%s\n", name)
			u.PrintDiff(s.Diff)
		}
	}
}

func (u *UI) printAddressPlans(plan *core.Plan) {
	for _, a := range plan.Addresses {
		what := map[core.Action]string{core.ActionCreate: "new   ", core.ActionNone: "no change   "}[a.Action]
		u.Tell("%s   %s%s on one of %s\n",
			u.Style.Bold(fmt.Sprintf("address %q", a.Address)), what, a.IP, strings.Join(a.Nodes, ", "))
		u.PrintDiff(a.Diff)
		for _, line := range a.Warnings {
			u.Tell("  %s %s\n", u.Style.Warn("!"), table.Clean(line))
		}
	}
}

func (u *UI) printEnvironmentPlans(plan *core.Plan) {
	for i := range plan.Environments {
		e := &plan.Environments[i]
		name := u.Style.Bold(fmt.Sprintf("environment %q", e.Environment))
		if e.Action == core.ActionCreate {
			name += "   new"
		}
		switch {
		case len(e.Switches) > 1:
			u.Tell("%s   switches together: %s\n", name, strings.Join(e.Switches, ", "))
		case len(e.Switches) == 1:
			u.Tell("%s   switches: %s\n", name, e.Switches[0])
		default:
			u.Tell("%s   no service changes\n", name)
		}
		u.PrintDiff(e.Diff)
		for _, line := range e.Warnings {
			u.Tell("  %s %s\n", u.Style.Warn("!"), table.Clean(line))
		}
		if len(e.Switches) > 0 && len(e.Stays) > 0 {
			u.Tell("    unchanged, for the old and the new revisions: %s\n", strings.Join(e.Stays, ", "))
		}
	}
}

// PrintServicePlan shows what a plan changes in one service.
func (u *UI) PrintServicePlan(p *core.ServicePlan) {
	name := u.Style.Bold(fmt.Sprintf("service %q", p.Service))
	switch p.Action {
	case core.ActionNone:
		u.Tell("%s   no change   revision %d%s\n", name, p.To, inProgress(p))
		return
	case core.ActionCreate:
		u.Tell("%s   new, revision %d   %s\n", name, p.To, p.Strategy)
	case core.ActionScale:
		what := "scale"
		if p.FromCount == p.Count && !slices.ContainsFunc(p.Diff, func(d core.Diff) bool {
			return strings.HasPrefix(d.Path, "scale.")
		}) && len(p.Diff) > 0 {
			what = "settings"
		}
		u.Tell("%s   revision %d   %s%s\n", name, p.To, what, inProgress(p))
	case core.ActionReturn:
		u.Tell("%s   %s   %s\n", name, returnText(p), p.Strategy)
	default:
		u.Tell("%s   %s   %s\n", name, Transition(p.From, p.To), p.Strategy)
	}
	if p.Action == core.ActionCreate {
		u.printNewService(p.Diff)
		u.PrintDiff(slices.DeleteFunc(slices.Clone(p.Diff), func(d core.Diff) bool {
			return !strings.HasPrefix(d.Path, "scale.") && !strings.HasPrefix(d.Path, "patch.") && d.Path != "rollout.max_age"
		}))
	} else {
		diff := slices.Clone(p.Diff)
		if p.FromCount != 0 && p.FromCount != p.Count {
			diff = append(diff, core.Diff{Path: "count", Old: fmt.Sprint(p.FromCount), New: fmt.Sprint(p.Count)})
		}
		u.PrintDiff(diff)
	}
	if p.Action == core.ActionScale && p.FromCount == 0 && p.Count != 0 { // also if an older daemon sends no count
		u.Tell("  %s count  %d\n", u.Style.Warn("~"), p.Count)
	}
	if len(p.Tasks) > 0 {
		u.Tell("    tasks: %s\n", table.Clean(strings.Join(p.Tasks, ", ")))
	}
	if p.Count == 0 {
		u.Tell("    the count is 0, so no instance will run; to start one: instar service scale %s 1\n", p.Service)
	}
	if p.Origin != "" {
		u.Tell("    %s\n", table.Clean(p.Origin))
	}
	for _, line := range slices.Concat(p.Volumes, p.Certificates) {
		u.Tell("    %s\n", table.Clean(line))
	}
	switch {
	case p.Creates > 0 && len(p.Replaces) > 0 && p.Ensemble != "":
		u.Tell("    %s will be replaced in its turn, while the other members of %s are ready\n",
			table.Some(p.Replaces), p.Ensemble)
	case p.Creates > 0 && len(p.Replaces) > 0 && p.Strategy == core.StrategyRolling:
		u.Tell("    %s will be created, %d replaced step by step (max_surge %s, max_unavailable %s): %s\n",
			english.Count(p.Creates, "instance"), len(p.Replaces), p.MaxSurge, p.MaxUnavailable, table.Some(p.Replaces))
	case p.Creates > 0 && len(p.Replaces) > 0 && p.Strategy == core.StrategyRecreate:
		u.Tell("    %s will be created after %s stopped, and requests wait until then: %s\n",
			english.Count(p.Creates, "instance"), english.CountOf(len(p.Replaces), "has", "have"), table.Some(p.Replaces))
	case p.Creates > 0 && len(p.Replaces) > 0 && len(p.Canary) > 0:
		u.Tell("    %s will be created and get %s. %d replaced after that: %s\n",
			english.Count(p.Creates, "instance"), canaryPlan(p.Canary), len(p.Replaces), table.Some(p.Replaces))
	case p.Creates > 0 && len(p.Replaces) > 0:
		u.Tell("    %s will be created, %d replaced after the switch: %s\n",
			english.Count(p.Creates, "instance"), len(p.Replaces), table.Some(p.Replaces))
	case p.Creates > 0:
		u.Tell("    %s will be created\n", english.Count(p.Creates, "instance"))
	}
	if p.Creates > 0 && p.From != 0 {
		for _, line := range stepTimes(p) {
			u.Tell("    %s\n", line)
		}
	}
}

// returnText names a revision that the service has had before.
func returnText(p *core.ServicePlan) string {
	if p.From == 0 { // its first rollout has failed
		return fmt.Sprintf("revision %d again", p.To)
	}
	return Transition(p.From, p.To) + " (an earlier revision)"
}

// inProgress names the unfinished rollout to the declared revision.
func inProgress(p *core.ServicePlan) string {
	if p.Rollout == "" {
		return ""
	}
	return "   in progress: rollout " + p.Rollout
}

// Transition names the revisions of a change. If from is 0, no revision serves yet.
func Transition(from, to int) string {
	if from == 0 {
		return fmt.Sprintf("revision %d", to)
	}
	return fmt.Sprintf("revision %d → %d", from, to)
}

// canaryPlan says what part of the requests the new revision gets, and for how long: "5 % of the requests for 5m,
// 50 % until you promote it, then all".
func canaryPlan(steps []core.CanaryStep) string {
	var text strings.Builder
	for i, step := range steps {
		fmt.Fprintf(&text, "%d %%", step.Weight)
		if i == 0 {
			text.WriteString(" of the requests")
		}
		if step.Manual {
			text.WriteString(" until you promote it, ")
		} else {
			fmt.Fprintf(&text, " for %s, ", spec.DurationText(step.Pause))
		}
	}
	return text.String() + "then all"
}

// stepTimes lists the approval, and the steps of a canary with their earliest times after its start, and says which
// ones compare the revisions.
func stepTimes(p *core.ServicePlan) []string {
	var lines []string
	if a := p.Approval; a != nil {
		lines = append(lines,
			fmt.Sprintf("the new revision gets requests only after its approval (%d needed, within %s)",
				a.By, spec.DurationText(a.Within)))
	}
	if len(p.Canary) == 0 {
		if p.Analysis != nil {
			lines = append(lines, "during the bake, the new revision is compared with the old one")
		}
		return lines
	}
	passed, isManual, needsApproval := core.Duration(0), false, false
	line := func(share, more string) {
		if needsApproval {
			more = " and an approval" + more
		}
		if isManual {
			more = " and a promotion" + more
		}
		lines = append(lines, fmt.Sprintf("%-5s after %s at the earliest%s", share, spec.DurationText(passed), more))
	}
	for _, step := range p.Canary {
		more := ""
		if step.Analysis != nil || p.Analysis != nil {
			more = "; ends only if the analysis passes"
		}
		line(fmt.Sprintf("%d %%", step.Weight), more)
		passed += step.Pause
		isManual, needsApproval = isManual || step.Manual, needsApproval || step.Approval != nil
	}
	line("100 %", "")
	return lines
}

// RefusedPlan returns the error of a plan that a policy refuses.
func RefusedPlan(plan *core.Plan) error {
	for i := range plan.Services {
		for j := range plan.Services[i].Policies {
			if v := &plan.Services[i].Policies[j]; v.Refuses() {
				return core.Errorf(core.CodeRefused, "service %q: %s", v.Service, v.Sentence()).WithHint(
					"`instar policy show %s` shows the policy; to allow an exception: `instar policy except %s %s "+
						"-for 24h -reason TEXT`", v.Policy, v.Policy, v.Service)
			}
		}
	}
	return nil
}
