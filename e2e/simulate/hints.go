package simulate

import (
	"context"
	"regexp"
	"strings"
)

// looking matches the commands in hints that change nothing, and have no placeholder. advice.go has the others.
var looking = regexp.MustCompile(`instar ((?:status|drift|vulnerabilities|scale explain|service history|` +
	`(?:volume snapshot|[a-z]+) (?:list|show|status))(?: [a-z0-9/-]+)?)(?:[` + "`" + `;,)\n]|$)`)

// typeLookingHints types each command with which some output tells the operator to look. None may be misspelled, or
// name something that does not exist.
func (p *player) typeLookingHints(ctx context.Context, from Step, output string) error {
	for _, m := range looking.FindAllStringSubmatch(output, -1) {
		r := p.instar(ctx, p.sound(p.index(from.Node)), parseStep("admin@n1 instar "+m[1]), p.patience)
		isQuiet := p.isHealed() && len(p.running) == 0 && !p.hasUnfinished
		isMissing := isQuiet && r.exit == exitFailed && strings.Contains(r.stderr, "does not exist")
		isMisspelled := r.exit == exitUsage && !strings.Contains(r.stderr, "has no rollout")
		if isMisspelled || isMissing {
			return violated("hint", "%s recommends `instar %s`. That exits with %d: %s", from, m[1], r.exit, r.stderr)
		}
	}
	return nil
}
