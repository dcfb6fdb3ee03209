package spec

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/instarhq/instar/core"
)

const (
	// maxCodeBytes leaves room for a heading in a comment on GitHub, which has at most 65,536 characters.
	maxCodeBytes = 56000
	// maxCodeLine is the length of a line in characters.
	maxCodeLine = 1000
)

// PlanSummary counts the changes of a plan: "1 to create, 2 to change, 0 to delete". prunes are the services that will
// be deleted.
func PlanSummary(plan *core.Plan, prunes []string) string {
	if !plan.Changes() && len(prunes) == 0 {
		return "no changes"
	}
	n := map[core.Action]int{}
	for i := range plan.Services {
		n[plan.Services[i].Action]++
	}
	for _, s := range plan.Secrets {
		n[s.Action]++
	}
	for _, e := range plan.Environments {
		n[e.Action]++
	}
	for _, a := range plan.Addresses {
		n[a.Action]++
	}
	text := fmt.Sprintf("%d to create, %d to change, %d to delete",
		n[core.ActionCreate], n[core.ActionUpdate]+n[core.ActionReturn]+n[core.ActionScale], len(prunes))
	if plan.Refused() {
		text += "; refused by a policy"
	}
	return text
}

// PlanMarkdown formats a plan for a comment on a merge request. Deletions and warnings come first, because a long plan
// is cut.
func PlanMarkdown(plan *core.Plan, prunes []string) string {
	var lines []string
	for _, service := range prunes {
		lines = append(lines, fmt.Sprintf("- service %q will be deleted", service))
	}
	for i := range plan.Services {
		for _, warning := range plan.Services[i].Warnings {
			lines = append(lines, fmt.Sprintf("! service %q: %s", plan.Services[i].Service, warning))
		}
	}
	for _, a := range plan.Addresses {
		if a.Action != core.ActionNone {
			lines = appendDiff(lines, fmt.Sprintf("address %q (%s): %s", a.Address, a.IP, a.Action), a.Diff)
		}
		for _, warning := range a.Warnings {
			lines = append(lines, fmt.Sprintf("! address %q: %s", a.Address, warning))
		}
	}
	for _, s := range plan.Secrets {
		if s.Action != core.ActionNone {
			lines = appendDiff(lines, fmt.Sprintf("secret %q: %s", s.Secret, s.Action), s.Diff)
		}
	}
	for _, e := range plan.Environments {
		if e.Action != core.ActionNone || len(e.Switches) > 0 {
			lines = appendDiff(lines, fmt.Sprintf("environment %q switches %s",
				e.Environment, cmp.Or(strings.Join(e.Switches, ", "), "no service")), e.Diff)
		}
		for _, warning := range e.Warnings {
			lines = append(lines, fmt.Sprintf("! environment %q: %s", e.Environment, warning))
		}
	}
	for i := range plan.Services {
		lines = appendServicePlan(lines, &plan.Services[i])
	}
	return "**Plan: " + PlanSummary(plan, prunes) + "**" + when(plan.Cluster != "", " in cluster "+plan.Cluster) + "\n" +
		codeBlock("diff", lines)
}

// ErrorMarkdown formats the reason why declarations cannot be applied.
func ErrorMarkdown(text string) string {
	// With the prefix, no line is a command for GitLab or a bot, such as /merge.
	lines := mapTexts(strings.Split(strings.TrimSpace(text), "\n"), func(line string) string { return "! " + line })
	return "**The declarations cannot be applied**\n" + codeBlock("text", lines)
}

func appendServicePlan(lines []string, p *core.ServicePlan) []string {
	title := fmt.Sprintf("revision %d → %d, %s", p.From, p.To, p.Strategy)
	switch p.Action {
	case core.ActionNone:
		return lines
	case core.ActionCreate:
		title = "new"
	case core.ActionScale:
		title = fmt.Sprintf("keeps revision %d", p.To)
	}
	diff := p.Diff
	if p.Action != core.ActionCreate && p.FromCount != p.Count {
		diff = append(slices.Clone(diff), core.Diff{Path: "count", Old: fmt.Sprint(p.FromCount), New: fmt.Sprint(p.Count)})
	}
	lines = appendDiff(lines, fmt.Sprintf("service %q: %s", p.Service, title), diff)
	if p.Origin != "" {
		lines = append(lines, "# "+p.Origin)
	}
	for _, note := range slices.Concat(mapTexts(p.Tasks, func(task string) string { return "task " + task }), p.Volumes,
		p.Certificates) {
		lines = append(lines, "# "+note)
	}
	if p.Creates > 0 {
		lines = append(lines, fmt.Sprintf("# instances: %d to create, %d to replace", p.Creates, len(p.Replaces)))
	}
	return lines
}

func appendDiff(lines []string, title string, diff []core.Diff) []string {
	lines = append(lines, "@@ "+title+" @@")
	for _, d := range diff {
		d = Readable(d)
		if d.Old != "" {
			lines = append(lines, "- "+d.Path+" = "+d.Old)
		}
		if d.New != "" {
			lines = append(lines, "+ "+d.Path+" = "+d.New)
		}
		for line := range strings.Lines(d.Text) {
			// The bar keeps a line of the config from ending the code block.
			mark, size := utf8.DecodeRuneInString(line)
			lines = append(lines, string(mark)+"   | "+strings.TrimSuffix(line[size:], "\n"))
		}
	}
	return lines
}

// codeBlock puts lines into a fenced block, where no text is markup or a mention. No line can end the block: each has a
// prefix, and line breaks in it are replaced.
func codeBlock(language string, lines []string) string {
	if len(lines) == 0 {
		return ""
	}
	var b strings.Builder
	for i, line := range lines {
		if b.Len() > maxCodeBytes {
			fmt.Fprintf(&b, "… and %d more lines\n", len(lines)-i)
			break
		}
		b.WriteString(Line(line, maxCodeLine) + "\n")
	}
	return "\n```" + language + "\n" + b.String() + "```\n"
}

// Line turns any text into one line of at most limit characters, without control characters.
func Line(text string, limit int) string {
	var out []rune
	for _, r := range text {
		if len(out) == limit {
			out[limit-1] = '…'
			break
		}
		if unicode.In(r, unicode.Cc, unicode.Zl, unicode.Zp, unicode.Bidi_Control) {
			r = ' '
		}
		out = append(out, r)
	}
	return string(out)
}
