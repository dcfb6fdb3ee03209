package main

import (
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/instarhq/instar/cmd/instar/table"
	"github.com/instarhq/instar/core"
)

// manyServices is the number of services above which a plan only counts the unchanged ones.
const manyServices = 20

// printPlan shows what a plan changes, service by service.
func (u *ui) printPlan(plan *core.Plan) error {
	u.printSecretPlans(plan)
	unchanged := 0
	for i := range plan.Services {
		p := &plan.Services[i]
		if p.Action == core.ActionNone && p.Rollout == "" && len(p.Warnings) == 0 {
			if unchanged++; len(plan.Services) > manyServices {
				continue
			}
		}
		u.printServicePlan(p)
		for _, line := range p.Warnings {
			say(u.out, "  %s %s\n", u.style.Warn("!"), table.Clean(line))
		}
	}
	if len(plan.Services) > manyServices && unchanged > 0 {
		say(u.out, "%d of %d services   no change\n", unchanged, len(plan.Services))
	}
	u.printEnvironmentPlans(plan)
	if len(plan.Services) == 0 && len(plan.Secrets) == 0 && len(plan.Environments) == 0 {
		say(u.out, "no services are declared\n")
	}
	return nil
}

func (u *ui) printSecretPlans(plan *core.Plan) {
	for i := range plan.Secrets {
		s := &plan.Secrets[i]
		name := u.style.Bold(fmt.Sprintf("secret %q", s.Secret))
		switch s.Action {
		case core.ActionNone:
			continue
		case core.ActionCreate:
			say(u.out, "%s   new, for %s\n", name, strings.Join(s.Services, ", "))
		default:
			say(u.out, "%s\n", name)
			u.printDiff(s.Diff)
		}
	}
}

func (u *ui) printEnvironmentPlans(plan *core.Plan) {
	for i := range plan.Environments {
		e := &plan.Environments[i]
		name := u.style.Bold(fmt.Sprintf("environment %q", e.Environment))
		if e.Action == core.ActionCreate {
			name += "   new"
		}
		switch {
		case len(e.Switches) > 1:
			say(u.out, "%s   switches together: %s\n", name, strings.Join(e.Switches, ", "))
		case len(e.Switches) == 1:
			say(u.out, "%s   switches: %s\n", name, e.Switches[0])
		default:
			say(u.out, "%s   no service changes\n", name)
		}
		u.printDiff(e.Diff)
		for _, line := range e.Warnings {
			say(u.out, "  %s %s\n", u.style.Warn("!"), table.Clean(line))
		}
		if len(e.Switches) > 0 && len(e.Stays) > 0 {
			say(u.out, "    unchanged, for the old and the new revisions: %s\n", strings.Join(e.Stays, ", "))
		}
	}
}

func (u *ui) printServicePlan(p *core.ServicePlan) {
	name := u.style.Bold(fmt.Sprintf("service %q", p.Service))
	switch p.Action {
	case core.ActionNone:
		say(u.out, "%s   no change   revision %d%s\n", name, p.To, inProgress(p))
		return
	case core.ActionCreate:
		say(u.out, "%s   new, revision %d   %s\n", name, p.To, p.Strategy)
	case core.ActionScale:
		what := "scale"
		if p.FromCount == p.Count && !slices.ContainsFunc(p.Diff, func(d core.Diff) bool { return strings.HasPrefix(d.Path, "scale.") }) && len(p.Diff) > 0 {
			what = "settings"
		}
		say(u.out, "%s   revision %d   %s%s\n", name, p.To, what, inProgress(p))
	case core.ActionReturn:
		say(u.out, "%s   %s   %s\n", name, returnText(p), p.Strategy)
	default:
		say(u.out, "%s   %s   %s\n", name, transition(p.From, p.To), p.Strategy)
	}
	if p.Action == core.ActionCreate {
		u.printDiff(slices.DeleteFunc(slices.Clone(p.Diff), func(d core.Diff) bool {
			return !strings.HasPrefix(d.Path, "scale.") && !strings.HasPrefix(d.Path, "patch.") && d.Path != "rollout.max_age"
		}))
	} else {
		u.printDiff(p.Diff)
	}
	switch {
	case p.Action == core.ActionCreate || p.FromCount == p.Count:
	case p.FromCount != 0:
		say(u.out, "  %s count  %d → %d\n", u.style.Warn("~"), p.FromCount, p.Count)
	case p.Action == core.ActionScale: // from 0, or an older daemon does not send the count
		say(u.out, "  %s count  %d\n", u.style.Warn("~"), p.Count)
	}
	if len(p.Tasks) > 0 {
		say(u.out, "    tasks: %s\n", table.Clean(strings.Join(p.Tasks, ", ")))
	}
	if p.Count == 0 {
		say(u.out, "    the count is 0, so no instance will run; to start one: instar service scale %s 1\n", p.Service)
	}
	for _, line := range slices.Concat(p.Volumes, p.Certificates) {
		say(u.out, "    %s\n", table.Clean(line))
	}
	switch {
	case p.Creates > 0 && len(p.Replaces) > 0 && p.Strategy == core.StrategyRolling:
		say(u.out, "    %s will be created, %d replaced step by step (max_surge %s, max_unavailable %s): %s\n",
			instances(p.Creates), len(p.Replaces), p.MaxSurge, p.MaxUnavailable, some(p.Replaces))
	case p.Creates > 0 && len(p.Replaces) > 0 && p.Strategy == core.StrategyRecreate:
		say(u.out, "    %s will be created after %s stopped, and requests wait until then: %s\n", instances(p.Creates), have(len(p.Replaces)), some(p.Replaces))
	case p.Creates > 0 && len(p.Replaces) > 0 && len(p.Canary) > 0:
		say(u.out, "    %s will be created and get %s. %d replaced after that: %s\n", instances(p.Creates), canaryPlan(p.Canary), len(p.Replaces), some(p.Replaces))
	case p.Creates > 0 && len(p.Replaces) > 0:
		say(u.out, "    %s will be created, %d replaced after the switch: %s\n", instances(p.Creates), len(p.Replaces), some(p.Replaces))
	case p.Creates > 0:
		say(u.out, "    %s will be created\n", instances(p.Creates))
	}
	if p.Creates > 0 && p.From != 0 {
		for _, line := range stepTimes(p) {
			say(u.out, "    %s\n", line)
		}
	}
}

// returnText names a revision that the service has had before.
func returnText(p *core.ServicePlan) string {
	if p.From == 0 { // its first rollout has failed
		return fmt.Sprintf("revision %d again", p.To)
	}
	return transition(p.From, p.To) + " (an earlier revision)"
}

// inProgress names the unfinished rollout to the declared revision.
func inProgress(p *core.ServicePlan) string {
	if p.Rollout == "" {
		return ""
	}
	return "   in progress: rollout " + p.Rollout
}

func instances(n int) string { return count(n, "instance") }

func have(n int) string {
	if n == 1 {
		return "1 has"
	}
	return fmt.Sprintf("%d have", n)
}

// some lists the first few items.
func some(items []string) string {
	const most = 5
	if len(items) <= most {
		return strings.Join(items, " ")
	}
	return fmt.Sprintf("%s and %d more", strings.Join(items[:most], " "), len(items)-most)
}

func (u *ui) printDiff(diff []core.Diff) {
	width := 0
	for _, d := range diff {
		width = max(width, table.Width(d.Path))
	}
	for _, d := range diff {
		mark := u.style.Warn("~")
		switch {
		case d.Old == "":
			mark = u.style.Good("+")
		case d.New == "":
			mark = u.style.Bad("-")
		}
		say(u.out, "  %s %s  %s\n", mark, table.Pad(d.Path, width), change(d))
	}
}

func change(d core.Diff) string {
	switch {
	case d.Old == "":
		return value(d.New)
	case d.New == "":
		return value(d.Old)
	}
	return changed(d.Old, d.New)
}

var digests = regexp.MustCompile(`(sha256:[0-9a-f]{8})[0-9a-f]{56}`)

// value shortens digests and long texts.
func value(text string) string {
	const most = 60
	text = digests.ReplaceAllString(table.Clean(text), "$1…")
	if runes := []rune(text); len(runes) > most {
		return string(runes[:most]) + "…"
	}
	return text
}

const (
	// longestValue is the length in characters to which the values of a diff are cut.
	longestValue = 60
	// contextAround is how many common characters are shown on each side of the difference between two long values.
	contextAround = 12
)

// transition names the revisions of a change. If from is 0, no revision serves yet.
func transition(from, to int) string {
	if from == 0 {
		return fmt.Sprintf("revision %d", to)
	}
	return fmt.Sprintf("revision %d → %d", from, to)
}

// changed shows an old and a new value. Of long values it shows only the part that differs.
func changed(before, after string) string {
	short := [2]string{digests.ReplaceAllString(table.Clean(before), "$1…"), digests.ReplaceAllString(table.Clean(after), "$1…")}
	if short[0] == short[1] { // they differ in the digits that were cut
		short = [2]string{table.Clean(before), table.Clean(after)}
	}
	from, to := []rune(short[0]), []rune(short[1])
	if len(from) <= longestValue && len(to) <= longestValue {
		return short[0] + " → " + short[1]
	}
	same := min(len(from), len(to))
	begin := 0
	for begin < same && from[begin] == to[begin] {
		begin++
	}
	end := 0
	for end < same-begin && from[len(from)-1-end] == to[len(to)-1-end] {
		end++
	}
	begin, end = max(0, begin-contextAround), max(0, end-contextAround)
	return excerpt(from, begin, len(from)-end) + " → " + excerpt(to, begin, len(to)-end)
}

// excerpt is a part of a text, with … where something is left out.
func excerpt(text []rune, begin, end int) string {
	end = min(end, begin+longestValue)
	out := string(text[begin:end])
	if begin > 0 {
		out = "…" + out
	}
	if end < len(text) {
		out += "…"
	}
	return out
}
