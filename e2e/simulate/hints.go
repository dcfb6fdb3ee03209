package simulate

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/instarhq/instar/sdk/kit/retry"
)

// The operator types every command that it reads. Each one must be spelled right, and one that only looks runs at once.
// Those that change something run in the step type-hints. Only every second history has that step after each line,
// because it takes back each release, and the other histories must get further.

var (
	mentioned = regexp.MustCompile("(?m)(`?)\\binstar ([a-z][^`;,()\n]*?)(?:[`;,()]|[.:] |\\.?$)")
	looking   = regexp.MustCompile(`^(status|drift|events|logs|vulnerabilities|whoami|scale explain|cluster check|` +
		`(volume snapshot|[a-z]+) (list|show|status|history|logs))( |$)`)
	placeholder = regexp.MustCompile(`\b[A-Z][A-Z_]*\b|…`)
)

const (
	// staleHintLimit is how long the status may offer a command that is refused.
	staleHintLimit = 15 * time.Second
	// maxObeyed limits the hints for one command in a history: the undoing of a restore offers its own undoing.
	maxObeyed = 4
)

// hint is a command that another one has printed.
type hint struct {
	Step
	isQuoted       bool // otherwise it may be a sentence about instar
	hasPlaceholder bool
	wasCalm        bool // when it was given; otherwise its cause may have ended before it is typed
	from           Step
}

func (h hint) line() string { return strings.Join(h.Words, " ") }

func (h hint) refused(r result) error {
	return violated("hint", "%s recommends `instar %s`. That exits with %d: %s", h.from, h.line(), r.exit, r.stderr)
}

// hintsIn returns the commands in the output of a step. A placeholder becomes 1, which most flags accept.
func hintsIn(from Step, output string) (hints []hint) {
	for _, m := range mentioned.FindAllStringSubmatch(output, -1) {
		line, _, _ := strings.Cut(m[2], " > ")
		line = strings.ReplaceAll(line, "-reason TEXT", "-reason hint")
		hints = append(hints, hint{
			Step:     Step{Who: "admin", Node: from.Node, Words: strings.Fields(placeholder.ReplaceAllString(line, "1"))},
			isQuoted: m[1] != "", hasPlaceholder: placeholder.MatchString(line), from: from,
		})
	}
	return hints
}

// help types a command with -h, so the client checks its words and flags, and does nothing.
func (p *player) help(ctx context.Context, words ...string) result {
	if end := slices.Index(words, "--"); end >= 0 {
		words = words[:end]
	}
	line := strings.Join(words, " ") + " -h"
	if _, isKnown := p.helps[line]; !isKnown {
		p.helps[line] = p.instar(ctx, 0, Step{Words: strings.Fields(line)}, p.patience)
	}
	return p.helps[line]
}

// isCalm reports whether nothing but the operator's next command can make a hint wrong.
func (p *player) isCalm() bool {
	hasFault := !p.isHealed() || len(p.full) > 0 || p.store.repair != nil
	return !hasFault && len(p.running) == 0
}

// readHints types the hints of some output as far as that changes nothing, and keeps the others for typeHints.
func (p *player) readHints(ctx context.Context, from Step, output result) error {
	p.offered = nil
	if from.Keep != "" {
		output.stdout = "" // it is JSON
	}

	for _, h := range hintsIn(from, output.stdout+output.stderr) {
		if !h.isQuoted && p.help(ctx, h.Words[0]).exit != 0 {
			continue
		}
		if r := p.help(ctx, h.Words...); r.exit == exitUsage {
			return h.refused(r)
		}

		switch {
		case h.hasPlaceholder:
		case looking.MatchString(h.line()):
			if err := p.look(ctx, h); err != nil {
				return err
			}
		default:
			h.wasCalm = p.isCalm()
			p.offered = append(p.offered, h)
		}
	}
	return nil
}

// readLateHints reads what commands in the background have printed. Other commands may have outdated their offers.
func (p *player) readLateHints(ctx context.Context) (err error) {
	offered := p.offered
	for _, c := range p.unread {
		err = errors.Join(err, p.readHints(ctx, c.Step, c.result))
	}
	p.offered, p.unread = offered, nil
	return err
}

// look types a hint that changes nothing. It may exit with 1 for what it shows, but must find its object.
func (p *player) look(ctx context.Context, h hint) error {
	r := p.instar(ctx, p.sound(p.index(h.Node)), h.Step, p.stepLimit)
	isSettled := p.isCalm() && !p.hasUnfinished
	isMissing := isSettled && r.exit == exitFailed && strings.Contains(r.stderr, "does not exist")
	isMisspelled := r.exit == exitUsage && !strings.Contains(r.stderr, "has no rollout")
	if isMisspelled || isMissing {
		return h.refused(r)
	}
	return nil
}

// typeHints types what the last command has offered, and then what the status offers.
func (p *player) typeHints(ctx context.Context) error {
	if refusal, err := p.typeOffered(ctx); err != nil || refusal != nil {
		return cmp.Or(err, refusal)
	}

	// The status can change at any time. So its hint is only wrong if it is given and refused for some time.
	status := parseStep("admin@n1 instar status")
	for deadline := time.Now().Add(staleHintLimit); ; {
		if err := p.readHints(ctx, status, p.instar(ctx, p.sound(0), status, p.stepLimit)); err != nil {
			return err
		}
		refusal, err := p.typeOffered(ctx)
		if err != nil || refusal == nil {
			return err
		}
		if time.Now().After(deadline) || retry.Pause(ctx, time.Second) != nil {
			return refusal
		}
	}
}

// typeOffered types the hints of one output. They may exclude each other, so a refusal counts only until one of them
// has changed something.
func (p *player) typeOffered(ctx context.Context) (refusal, _ error) {
	offered := p.offered
	p.offered = nil
	givenInCalm := len(offered) > 0 && offered[0].wasCalm
	mustWork := givenInCalm && p.isCalm() && !p.hasFlappingNode(ctx)
	for _, h := range offered {
		if !p.isAdvisable(ctx, h.Step) {
			p.say(h.Step, "a hint whose condition does not hold")
			continue
		}
		help := p.help(ctx, h.Words...).stdout
		if p.obeyed[help] == maxObeyed {
			continue
		}
		if strings.Contains(help, "-yes") && !h.has("-yes") {
			h.Words = append(h.Words, "-yes")
		}

		r, err := p.obey(ctx, h.Step)
		if err != nil {
			return nil, err
		}
		if mustWork && isRefusal(r) {
			return h.refused(r), nil
		}
		mustWork = false
		if r.exit == 0 {
			p.obeyed[help]++
		}
	}
	return nil, nil
}

// obey types a hint. If operations.go lacks it, the judge allows no change that customers see.
func (p *player) obey(ctx context.Context, s Step) (result, error) {
	if operationOf(s) != nil {
		return p.typeAside(ctx, s)
	}
	r := p.instar(ctx, p.sound(p.index(s.Node)), s, p.stepLimit)
	p.say(s, fmt.Sprint("exit ", r.exit))
	return r, nil
}

// isRefusal is false for a rollout that has begun and failed: the operator also declares programs that cannot serve.
func isRefusal(r result) bool {
	hasFailed := r.exit == exitFailed || r.exit == exitUsage || r.exit == exitDenied
	hasBegun := strings.Contains(r.stdout, "rolled back: ") || strings.Contains(r.stderr, "more: instar rollout show ")
	return hasFailed && !hasBegun
}

// withHints returns a history in which the operator types the hints after each step.
func withHints(h History) History {
	var steps []Step
	for _, s := range h.Steps {
		steps = append(steps, s, parseStep("type-hints"))
	}
	h.Steps = steps
	return h
}
