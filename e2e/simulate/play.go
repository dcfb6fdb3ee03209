package simulate

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"
)

// The exit codes of the client that the operator tells apart.
const (
	exitFailed = 1
	exitUsage  = 2
	exitDenied = 4
)

// Outcome is what a history has done.
type Outcome struct {
	Steps     int
	Succeeded []Step
	Logs      string // after a failure: the status, the events, and the logs of the daemons
}

// player plays one history.
type player struct {
	world
	Outcome
	judge     *judge
	custody   custody
	untried   untried
	isBadDay  bool
	backups   map[string]string // by the name of a complete one: its variable
	out       io.Writer
	variables map[string]string
	running   []command // in the background
	patience  time.Duration
	stepLimit time.Duration
	visits    int
	answers   map[string]bool // by service: its last customer has got an answer
	// hasUnfinished: a command has returned before its work was done, and that may still stop a service.
	hasUnfinished bool
	namedLosses   []string // the failovers whose loss the status has named

	events eventReader
	crowds map[string]*crowd // by service

	offered []hint            // by the last command, and not typed yet
	unread  []*claim          // have ended in the background
	helps   map[string]result // by command line
	obeyed  map[string]int    // by the help of the command
}

// command is a step that has begun.
type command struct {
	Step
	ended chan result
}

// Play plays a history on a new cluster, and writes each step to config.Out. A broken promise is a *ViolationError.
func Play(ctx context.Context, config Config, h History) (_ Outcome, err error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	p := &player{judge: newJudge(), out: config.Out, variables: map[string]string{}, answers: map[string]bool{}}
	p.isBadDay, p.backups, p.helps = h.IsBadDay, map[string]string{}, map[string]result{}
	p.obeyed, p.crowds, p.events.retired = map[string]int{}, map[string]*crowd{}, map[string]string{}
	p.stepLimit = cmp.Or(config.CommandLimit, commandLimit)
	if h.IsBadDay { // its later steps need the backups of the earlier ones
		p.stepLimit = cmp.Or(config.CommandLimit, time.Minute)
	}
	p.patience = cmp.Or(config.Patience, patience)
	defer func() { err = errors.Join(err, p.close()) }()
	if err := p.start(ctx, &config, h); err != nil {
		return Outcome{Logs: p.logs()}, err
	}
	for ; err == nil && p.Steps < len(h.Steps); p.Steps++ {
		err = p.step(ctx, h.Steps[p.Steps])
	}
	for service := range p.crowds {
		p.stopCrowd(service)
	}
	if err == nil {
		err = p.comeToRest(ctx)
	}
	if err == nil {
		err = p.judgePast(ctx)
	}
	if ctx.Err() != nil {
		return p.Outcome, ctx.Err()
	}
	if err != nil {
		for _, line := range []string{
			"status", "events", "instance list", "volume list", "volume snapshot list", "audit list -n 0",
		} {
			r := p.instar(ctx, p.sound(0), parseStep(line), commandLimit)
			p.Logs += "--- instar " + line + "\n" + r.stdout + r.stderr
		}
		p.Logs += p.logs()
	}
	return p.Outcome, err
}

func (p *player) say(s Step, end string) {
	_, _ = fmt.Fprintf(p.out, "%s  %-70s # %.400s\n", time.Now().UTC().Format("04:05.0"), s, end)
}

func (p *player) step(ctx context.Context, s Step) error {
	if err := p.collect(false); err != nil {
		return err
	}
	if err := p.readLateHints(ctx); err != nil {
		return err
	}

	o, c := operationOf(s), &claim{}
	if o.name != "type-hints" {
		p.offered = nil
	}
	typed, isPossible := p.expand(ctx, s)
	var err error
	switch {
	case !isPossible, o.isNewest && !p.hasDrills(ctx), p.lacksVolumeCommand(ctx, s):
		p.say(s, "skipped")
		return nil
	case o.cause != nil:
		p.say(s, strings.Join(typed.Words, " "))
		p.judge.wasDisturbed = p.judge.wasDisturbed || o.name != "sleep" && o.name != "heal"
		err = o.cause(&p.world, ctx, typed.Words[len(typed.Words)-1])
		p.Succeeded = append(p.Succeeded, s)
	case o.isRoutine:
		p.say(s, strings.Join(typed.Words, " "))
		err = p.routine(ctx, o.name, typed.Words[len(typed.Words)-1])
		p.Succeeded = append(p.Succeeded, s)
	default:
		c, err = p.typeCommand(ctx, s, typed)
		if err == nil {
			err = p.readHints(ctx, s, c.result)
		}
		if err == nil && p.isBadDay {
			err = errors.Join(p.judgeDrill(s, c.result), p.followRefusal(ctx, s, c.result))
		}
	}
	if err != nil {
		return err
	}

	if o.isLoss {
		p.custody.isCopied = false
		p.release(ctx)
	}
	for i, n := range p.nodes {
		if p.faults[i] == "" && !n.Running() {
			return violated("daemon", "instard has ended:\n%s", n.Log(20))
		}
	}
	if err := p.visitAll(ctx, c); err != nil {
		return err
	}
	return p.judgeEvents(ctx)
}

func (p *player) routine(ctx context.Context, name, argument string) error {
	switch name {
	case "lose-site":
		return p.loseSite(ctx, argument)
	case "damage-copy":
		if p.lacksVolumeCommand(ctx, parseStep("volume "+argument)) {
			return nil
		}
		return p.damageCopy(ctx, argument)
	case "type-hints":
		return p.typeHints(ctx)
	case "crowd":
		p.startCrowd(ctx, argument)
		return nil
	case "count-requests":
		return p.judgeCounts(ctx, argument)
	case "await-copy":
		return p.awaitCopy(ctx)
	}
	return p.followStatus(ctx, argument)
}

// expand replaces the variables of a step.
func (p *player) expand(ctx context.Context, s Step) (_ Step, isPossible bool) {
	s.Words = slices.Clone(s.Words)
	for i, word := range s.Words {
		switch kind, service, _ := strings.Cut(word, "-of-"); {
		case kind == "$instance" && p.judge.services[service] != nil:
			s.Words[i] = p.judge.services[service].last.Instance
		case kind == "$node", kind == "$copy", kind == "$spare":
			s.Words[i] = p.nodeOf(ctx, kind, service)
		case word == "$lost":
			s.Words[i] = p.lostNode()
		case strings.HasPrefix(word, "$DIR"):
			s.Words[i] = p.file(word[len("$DIR"):])
		case word[0] == '$':
			s.Words[i] = p.variables[word[1:]]
		}
	}
	if s.Keep != "" {
		s.Words = append(s.Words, "-o", "json")
	}
	isRash := s.has("failover") && !p.isWriterOff(ctx)
	return s, !isRash && !slices.Contains(s.Words, "")
}

// typeCommand runs a command, and returns what it has promised.
func (p *player) typeCommand(ctx context.Context, s, typed Step) (*claim, error) {
	o, at, isAlone := operationOf(s), p.sound(p.index(s.Node)), len(p.running) == 0
	if o.name == "snapshot restore" && len(p.faults) == 0 { // it needs the leader, and begins another log
		health, _ := p.nodes[at].API.Health(ctx) // without an answer, any node will do
		at = p.index(health.Leader)
		if err := p.judgeLog(ctx); errors.As(err, new(*ViolationError)) {
			return nil, err
		}
	}
	delete(p.judge.data[db].saved, newestBackup)
	p.lookAround(ctx, at, typed)
	p.noteNamedLosses(ctx)
	p.untried.begin(s)
	p.promise(&claim{judge: p.judge, Step: s})
	for _, other := range p.running { // it may take effect after this one
		p.promise(&claim{judge: p.judge, Step: other.Step})
		p.untried.begin(other.Step)
	}
	if s.Background {
		begun := command{s, make(chan result, 1)}
		go func() { begun.ended <- p.instar(ctx, at, typed, p.stepLimit) }()
		p.running, p.hasUnfinished = append(p.running, begun), true
		p.say(s, "begun")
		return &claim{}, nil
	}
	stop := func() error { return nil }
	if o.isSeamless && p.answers[web] && !p.judge.wasDisturbed && !p.hasUnfinished {
		stop = p.keepAsking(ctx)
	}
	r := p.instar(ctx, at, typed, p.stepLimit)
	unanswered := stop()
	p.lookAround(ctx, at, typed)

	c, err := p.finish(s, r, isAlone)
	switch {
	case err != nil || !c.isFinal:
		return c, err
	case unanswered != nil:
		return c, violated("requests", "a request to %s has failed: %v", web, unanswered)
	case o.name == "backup create" && s.Keep != "":
		p.backups[p.variables[s.Keep]] = "$" + s.Keep
	}
	return c, p.judgeClaim(ctx, typed, r)
}

// lookAround tells the judge what it must know of the data before and after a command.
func (p *player) lookAround(ctx context.Context, at int, typed Step) {
	switch operationOf(typed).name {
	case "backup restore", "backup restore -all", "volume restore":
		p.noteSaved(ctx)
	case "backup create", "volume snapshot", "snapshot restore", "volume accept-loss":
		p.readFailovers(ctx, at)
	case "backup remove", "volume snapshot remove":
		p.custody.named = union(p.custody.named, typed.Words...)
		p.release(ctx)
	}
}

func (p *player) promise(c *claim) {
	if promise := operationOf(c.Step).promise; promise != nil && !isForeign(c.Step) {
		promise(c)
	}
}

// finish judges the end of a command.
func (p *player) finish(s Step, r result, isAlone bool) (*claim, error) {
	_, cause, _ := strings.Cut(r.stderr, "error: ")
	p.say(s, fmt.Sprint("exit ", r.exit, " ", strings.Join(strings.Fields(cmp.Or(cause, r.stderr)), " ")))
	c := &claim{judge: p.judge, Step: s, result: r, isFinal: r.exit == 0 && isAlone && !s.has("-detach")}
	if !slices.Contains([]int{0, exitFailed, exitDenied}, r.exit) || s.has("-detach") || s.has("recovery") {
		p.hasUnfinished = true
	}
	switch {
	case strings.Contains(r.stderr, "\ngoroutine "):
		return c, violated("panic", "%s", r.stderr)
	case s.has("secret") && strings.Contains(r.stderr, "needs a confirmation"):
		return c, nil // a deployer has chosen services that would get the value, and the operator declines
	case strings.Contains(cause, "the recovery key"):
		return c, nil // it was made on a hint, and a history cannot keep it
	case r.exit == exitUsage && !strings.Contains(cause, "has no rollout"):
		return c, fmt.Errorf("the operator has mistyped %q: %s", s, r.stderr)
	case r.exit != 0:
		return c, nil
	case isForeign(s):
		return c, violated("teams", "%s exits with 0", s)
	case s.Keep != "":
		var printed struct{ Name string }
		if err := json.Unmarshal([]byte(r.stdout), &printed); err != nil || printed.Name == "" {
			return c, violated("exit", "%s prints no name: %s", s, r.stdout)
		}
		p.variables[s.Keep] = printed.Name
	}
	p.Succeeded = append(p.Succeeded, s)
	p.untried.succeed(s)
	p.promise(c)
	return c, c.broken
}

// collect finishes the commands in the background that have ended; with all, it waits for them.
func (p *player) collect(all bool) (failures error) {
	p.running = slices.DeleteFunc(p.running, func(c command) bool {
		if !all && len(c.ended) == 0 {
			return false
		}
		ended, err := p.finish(c.Step, <-c.ended, false)
		p.unread = append(p.unread, ended)
		failures = errors.Join(failures, err)
		return true
	})
	return failures
}
