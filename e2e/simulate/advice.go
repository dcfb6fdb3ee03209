package simulate

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/sdk/kit/retry"
)

// recommended matches the commands that the operator types on advice. It never only looks, and gives up only the
// volume that the witness does not use.
var recommended = regexp.MustCompile(`(to prevent that: |to undo that: )?instar ((?:` +
	`volume (?:failover|restore|move)|backup (?:restore|resume)|cluster remove|node drain|service restart` +
	`|volume remove ` + db + `/more` +
	`)(?: [a-z0-9-]+)*)(?:[^ \w-]|$)`)

// commandsIn returns the commands that a text recommends, without those that it only offers.
func commandsIn(text string) (steps []Step) {
	for _, m := range recommended.FindAllStringSubmatch(text, -1) {
		s := parseStep("admin@n1 instar " + m[2])
		if s.has("volume") || s.has("restore") {
			s.Words = append(s.Words, "-yes")
		}
		if m[1] == "" {
			steps = append(steps, s)
		}
	}
	return steps
}

// adviceIn returns the commands of a text whose conditions hold, such as "if it is lost".
func (p *player) adviceIn(ctx context.Context, text string) []Step {
	return slices.DeleteFunc(commandsIn(text), func(s Step) bool { return !p.isAdvisable(ctx, s) })
}

// isAdvisable reports whether the condition holds under which instar recommends a command. The operator never gives up
// the data of the witness.
func (p *player) isAdvisable(ctx context.Context, s Step) bool {
	switch {
	case s.has("cluster") && s.has("remove"):
		return s.has(p.lostNode())
	case s.has("drain"):
		return s.has("-undo")
	case s.has("volume") && s.Words[1] == "remove":
		return s.has(db + "/more")
	}
	_, isPossible := p.expand(ctx, s)
	return isPossible
}

// typeAside types a command that is no line of the history, and waits for its end.
func (p *player) typeAside(ctx context.Context, s Step) (result, error) {
	defer func(limit time.Duration, succeeded []Step) {
		p.stepLimit, p.Succeeded = limit, succeeded
	}(p.stepLimit, p.Succeeded)
	p.stepLimit = p.patience

	typed, isPossible := p.expand(ctx, s)
	if !isPossible {
		return result{exit: exitFailed}, nil
	}
	c, err := p.typeCommand(ctx, s, typed)
	if err != nil {
		return result{}, err
	}
	return c.result, nil
}

// followRefusal types what the refusal of a command recommends, and then the command again if it says so. The cluster
// can change in between, so advice is only wrong if it is given and refused for long.
func (p *player) followRefusal(ctx context.Context, s Step, refusal result) error {
	for deadline := time.Now().Add(p.patience); refusal.exit == exitFailed; {
		_, text, _ := strings.Cut(refusal.stderr, "error: ")
		advice := p.adviceIn(ctx, text)
		if len(advice) == 0 {
			return nil
		}

		p.offered = nil
		r, err := p.typeAside(ctx, advice[0])
		hasFault := !p.isHealed() || len(p.full) > 0 || p.store.repair != nil
		switch {
		case err != nil:
			return err
		case r.exit == 0 && !strings.Contains(text, " again"), r.exit != 0 && hasFault:
			return nil
		case time.Now().After(deadline) || retry.Pause(ctx, time.Second) != nil:
			return violated("hint", "%s says: %sThat exits with %d: %s", s, text, r.exit, r.stderr)
		}

		refusal, err = p.typeAside(ctx, s)
		if err != nil {
			return err
		}
	}
	return nil
}

func (p *player) serves(ctx context.Context) bool {
	a, _ := p.ask(ctx, p.sound(0), db, "", quiet) // without an answer it names no service
	return a.Service == db
}

// followStatus heals what can be healed, and types what the status recommends, until db serves. That must happen if
// its data still exists. With the order "upward", it begins at the last problem.
func (p *player) followStatus(ctx context.Context, order string) error {
	if err := errors.Join(p.heal(ctx, ""), p.collect(false)); err != nil {
		return err
	}

	accepted := map[string]bool{}
	for deadline := time.Now().Add(p.patience); !p.serves(ctx); {
		status, err := p.api().Status(ctx)
		places := p.custody.usable(p.survey(ctx))
		if len(places) == 0 || err == nil && !slices.ContainsFunc(status.Services, isWantedDatabase) {
			return nil
		}
		if time.Now().After(deadline) || retry.Pause(ctx, time.Second) != nil {
			return violated("advice", "it does not make %s serve, although data is left: %v", db, places)
		}

		problems := problemsText(&status, order)
		if err := p.createUnusedVolume(problems); err != nil {
			return err
		}
		advice := slices.DeleteFunc(p.adviceIn(ctx, problems), func(s Step) bool { return accepted[s.String()] })
		if len(advice) == 0 {
			if err := p.followClockAdvice(ctx, &status); err != nil {
				return err
			}
			continue
		}

		r, err := p.typeAside(ctx, advice[0])
		if err != nil {
			return err
		}
		if r.exit == 0 {
			accepted[advice[0].String()], deadline = true, time.Now().Add(p.patience)
		}
		if err := p.followRefusal(ctx, advice[0], r); err != nil {
			return err
		}
	}
	return nil
}

var lostUnusedVolume = regexp.MustCompile(
	`node (n\d) has no directory \S+/(` + db + `/more/\d+)\. .*To start without data, create the directory`)

// createUnusedVolume follows the advice to start without the volume that the witness does not use.
func (p *player) createUnusedVolume(problems string) error {
	m := lostUnusedVolume.FindStringSubmatch(problems)
	if len(m) < 3 {
		return nil
	}
	return os.MkdirAll(filepath.Join(p.disk(p.index(m[1])), m[2]), 0o711)
}

func isWantedDatabase(v core.ServiceView) bool {
	return v.Service.Name == db && v.Service.Count > 0 && v.Service.Active > 0
}

func problemsText(status *core.Status, order string) string {
	var texts []string
	for _, r := range status.Risks {
		// These are offers, also while the service is only starting.
		if r.Code == core.ProblemDataSetAside || r.Code == core.ProblemWritesLost {
			continue
		}
		if r.Cause != nil {
			r.Message += "\n" + r.Cause.Message
		}
		texts = append(texts, r.Message+"\n"+r.Hint)
	}
	if order == "upward" {
		slices.Reverse(texts)
	}
	return strings.Join(texts, "\n")
}
