package simulate

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/api/client"
)

// The operator reads the events as a person does, by their words, and compares them with the processes of the machine.

// What an event can say about a revision.
const (
	serves     = "serves"
	hasTraffic = "has the traffic"
	isActive   = "is active"
	staysWarm  = "stays warm"
	isRetired  = "is retired"
)

var (
	statementPattern = regexp.MustCompile(
		`revision (\d+) (` + strings.Join([]string{serves, hasTraffic, isActive, staysWarm, isRetired}, "|") + `)`)
	// After these events, what was said before need not hold any more.
	changePattern = regexp.MustCompile(`has begun|goes back|is scaled|is being deleted|is gone|the warm revision`)
	// These give the traffic to a revision, without the words of a statement.
	switchPattern = regexp.MustCompile(`switches the traffic|replaces the instances|requests go on|goes back|is gone`)
)

// revision is a version of a service, by the number that instar has given it.
type revision struct {
	service string
	number  int
}

// statement is what an event says about a revision.
type statement struct {
	revision
	says, event string
}

func statementsOf(n *core.Notice) (all []statement) {
	if n.Topic != core.TopicRollout {
		return nil
	}
	for _, m := range statementPattern.FindAllStringSubmatch(n.Message, -1) {
		number, _ := strconv.Atoi(m[1]) // it has only digits
		all = append(all, statement{revision{n.Service, number}, m[2], n.Message})
	}
	return all
}

// eventReader is what the operator remembers of the events.
type eventReader struct {
	after   uint64
	running map[string]revision // by instance, at the last reading
	retired map[string]string   // by instance: the event that has announced its end
}

// read judges the events of one command by the instances that run after it.
func (e *eventReader) read(events []core.Notice, running map[string]revision) error {
	var standing []statement
	for i := range events {
		n := &events[i]
		if changePattern.MatchString(n.Message) {
			standing = slices.DeleteFunc(standing, func(s statement) bool { return s.service == n.Service })
		}
		if isSuccessorMissing(events, n) {
			return violated("events", "%q, but none has begun", n.Message)
		}
		for _, s := range statementsOf(n) {
			standing = append(slices.DeleteFunc(standing, func(old statement) bool { return old.revision == s.revision }), s)
			for _, id := range instancesOf(e.running, s.revision) {
				if s.says == isRetired {
					e.retired[id] = s.event
				}
			}
		}
	}

	for _, s := range standing {
		mustRun := s.says == serves || s.says == staysWarm
		if mustRun && len(instancesOf(running, s.revision)) == 0 {
			return violated("events", "%q, but revision %d has no process", s.event, s.number)
		}
	}
	return nil
}

// isSuccessorMissing reports whether an event blames another rollout, and its record begins none.
func isSuccessorMissing(events []core.Notice, n *core.Notice) bool {
	return strings.Contains(n.Message, "superseded by") && !slices.ContainsFunc(events, func(other core.Notice) bool {
		return other.Seq == n.Seq && other.Service == n.Service && strings.Contains(other.Message, "has begun")
	})
}

func instancesOf(running map[string]revision, wanted revision) (ids []string) {
	for id, r := range running {
		if r == wanted {
			ids = append(ids, id)
		}
	}
	return ids
}

// lastWithTraffic returns the event that tells which revision of a service has the traffic; zero: none does.
func lastWithTraffic(events []core.Notice, service string) (last statement) {
	for i := range events {
		n := &events[i]
		if n.Service != service {
			continue
		}
		if switchPattern.MatchString(n.Message) {
			last = statement{}
		}
		for _, s := range statementsOf(n) {
			if s.says != staysWarm && s.says != isRetired {
				last = s
			}
		}
	}
	return last
}

// judgeEvents reads the events of the last step. After a fault, or beside unfinished work, a true event may be outdated
// when it is read. Then only judgeEventsAtRest is left.
func (p *player) judgeEvents(ctx context.Context) error {
	if p.judge.wasDisturbed {
		return nil
	}
	events, err := p.eventsAfter(ctx, p.events.after)
	if err != nil || len(events) == 0 {
		return nil //nolint:nilerr // the daemon may restart after a restore; at rest it must answer
	}

	running := p.findProcesses()
	if !p.hasUnfinished && len(p.untried.broken) == 0 {
		err = p.events.read(events, running)
	}
	p.events.after, p.events.running = events[len(events)-1].Seq, running
	return err
}

// judgeEventsAtRest checks that retired instances have ended, and that customers get the revision that the events name.
func (p *player) judgeEventsAtRest(ctx context.Context, status *core.Status) error {
	for id := range p.findProcesses() {
		if event := p.events.retired[id]; event != "" {
			return violated("events", "%q, but its instance %s still runs", event, id)
		}
	}

	events, err := p.eventsAfter(ctx, 0)
	if err != nil {
		return violated("events", "they cannot be read: %v", err)
	}
	for i := range events {
		if isSuccessorMissing(events, &events[i]) {
			return violated("events", "%q, but none has begun", events[i].Message)
		}
	}

	for _, service := range services {
		said := lastWithTraffic(events, service)
		if said.number == 0 || !p.answers[service] || waitsForPerson(status, service) {
			continue
		}
		if got := p.judge.services[service].last.Revision; got != said.number {
			return violated("events", "%q, but revision %d answers", said.event, got)
		}
	}
	return nil
}

func (w *world) eventsAfter(ctx context.Context, seq uint64) (all []core.Notice, _ error) {
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	for n, err := range w.api().Notices(ctx, client.Events{After: seq, FromStart: seq == 0}) {
		if err != nil {
			return nil, fmt.Errorf("read the events: %w", err)
		}
		all = append(all, n)
	}
	return all, nil
}

// findProcesses returns the instances that run, by their ids. Each has noted its process at its start.
func (w *world) findProcesses() map[string]revision {
	running := map[string]revision{}
	for line := range strings.Lines(w.read("notes/processes")) {
		var id, pid string
		var r revision
		if _, err := fmt.Sscan(line, &id, &r.service, &r.number, &pid); err != nil {
			continue // it is being written
		}

		// A process that has ended has no command line, and another one with its number has another program.
		command, _ := os.ReadFile(filepath.Join("/proc", pid, "cmdline"))
		if strings.Contains(string(command), "witness") {
			running[id] = r
		}
	}
	return running
}
