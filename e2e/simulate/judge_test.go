package simulate

import (
	"errors"
	"io"
	"strings"
	"testing"
	"time"

	"github.com/instarhq/instar/core"
)

func wantCheck(t *testing.T, name string, err error, want string) {
	t.Helper()
	v := &ViolationError{}
	if err != nil && !errors.As(err, &v) || v.Check != want {
		t.Errorf("%s: got %v, want the check %q", name, err, want)
	}
}

// tell gives a new judge a story, and returns its first violation. A line is a command, with "!" before it if it fails,
// or what a customer of db sees: "= VERSION SECRET NUMBER…". The customer has written the last number.
// A "failover" says that it has the data of the last "copy".
func tell(story string) (*judge, error) {
	p := &player{judge: newJudge(), out: io.Discard, variables: map[string]string{}}
	var copied time.Time
	for line := range strings.SplitSeq("apply shop-db.1.hcl; = 1 shop-0 1"+story, "; ") {
		var err error
		switch words := strings.Fields(line); words[0] {
		case "copy":
			copied = time.Now()
		case "failover":
			p.judge.failovers["f"] = failover{copied, time.Now(), false}
		case "=":
			p.judge.asked = time.Now()
			err = p.judge.see(db, words[len(words)-1], answer{
				Service: db, Instance: words[1], Version: words[1], Secret: words[2], Numbers: strings.Join(words[3:], " "),
			})
		default:
			s := parseStep(strings.TrimPrefix(line, "!"))
			if s.Who == "" {
				s.Who = "admin"
			}
			p.promise(&claim{judge: p.judge, Step: s})
			_, err = p.finish(s, result{exit: strings.Count(line, "!"), stdout: `{"name": "a"}`}, true)
		}
		if err != nil {
			return nil, err
		}
	}
	return p.judge, nil
}

func TestJudgeOfSteps(t *testing.T) {
	t.Parallel()
	const saved = "volume snapshot shop-db > $s; = 1 shop-0 1 2; "
	for _, c := range []struct{ story, check string }{
		{"= 1 shop-0 1 2", ""},
		{"= 1 shop-0 2", "data"},
		{"= 1 shop-0 1 1 2", "data"},
		{"apply shop-db.2.hcl; = 1 shop-0 1 2", "version"},
		{"!apply shop-db.2.hcl; = 2 shop-0 1 2; = 1 shop-0 1 2 3", ""},
		{"!apply shop-db.2.sick.hcl; = 2 shop-0 1 2", "version"},
		{"apply shop-db.2.crash.hcl", "exit"},
		{"secret set shop-key < shop-1; = 1 shop-0 1 2", "secret"},
		{saved + "volume restore shop-db $s; = 1 shop-0 1 3", ""},
		{saved + "volume restore shop-db $s; = 1 shop-0 1 2 3", "data"},
		{saved + "!volume restore shop-db $s; = 1 shop-0 1 2 3", ""},
		{saved + "!blog@n1 instar volume restore shop-db $s; = 1 shop-0 1 3", "data"},
		{saved + "apply shop-db.2.hcl; = 2 shop-0 1 2 3; rollback shop-db -restore-data; = 1 shop-0 1 2 4", ""},
		{saved + "apply shop-db.2.hcl; = 2 shop-0 1 2 3; rollback shop-db -restore-data; = 1 shop-0 1 4", "data"},
		{saved + "failover; = 1 shop-0 1 3", "data"}, // in the same instance
		{"copy; = 1 shop-0 1 2; failover; apply shop-db.2.hcl; = 2 shop-0 1 3", ""},
		{"copy; = 1 shop-0 1 2; failover; apply shop-db.2.hcl; = 2 shop-0 2 3", "data"},
		{"= 1 shop-0 1 2; copy; failover; apply shop-db.2.hcl; = 2 shop-0 1 3", "data"},
		{"copy; failover; apply shop-db.2.hcl; = 2 shop-0 1 2; apply shop-db.3.hcl; = 3 shop-0 1 3", "data"},
		{"blog@n1 instar service restart shop-db", "teams"},
		{"policy apply policy.hcl; apply shop-db.2.forbidden.hcl", "policy"},
		{"policy apply policy.hcl; policy except deadline shop-web; apply shop-db.2.forbidden.hcl", "policy"},
		{"policy except deadline shop-db; policy apply policy.hcl; apply shop-db.2.forbidden.hcl", ""},
	} {
		_, err := tell("; " + c.story)
		wantCheck(t, c.story, err, c.check)
	}
}

func TestJudgeOfAnswersAndNotes(t *testing.T) {
	t.Parallel()
	j, err := tell("")
	wantCheck(t, "the beginning", err, "")
	wantCheck(t, "another service", j.see(db, "", answer{Service: thief}), "teams")
	wantCheck(t, "another callee", j.see(web, "", answer{Service: web, Callee: blog}), "calls")
	wantCheck(t, "two ids", judgeNotes("a\nb\n", ""), "")
	wantCheck(t, "one id twice", judgeNotes("a\nb\na\n", ""), "births")
	wantCheck(t, "a second writer", judgeNotes("", "writers: b has started\n"), "writers")
}

func TestJudgeAtRest(t *testing.T) {
	t.Parallel()
	in := func(phase core.RolloutPhase) *core.RolloutView {
		return &core.RolloutView{Rollout: core.Rollout{Phase: phase}}
	}
	for name, c := range map[string]struct {
		change func(*core.ServiceView, *answer)
		check  string
	}{
		"it serves":         {func(*core.ServiceView, *answer) {}, ""},
		"down":              {func(_ *core.ServiceView, a *answer) { *a = answer{} }, "down"},
		"down with a cause": {func(v *core.ServiceView, a *answer) { *a, v.Waiting = answer{}, "its data" }, ""},
		"not listed":        {func(v *core.ServiceView, _ *answer) { v.Service.Name = web }, "status"},
		"another revision":  {func(_ *core.ServiceView, a *answer) { a.Revision = 2 }, "status"},
		"stuck":             {func(v *core.ServiceView, _ *answer) { v.Rollout = in(core.RolloutSwitching) }, "rollout"},
		"needs an approval": {func(v *core.ServiceView, _ *answer) { v.Rollout = in(core.RolloutApproving) }, ""},
		"no callee":         {func(_ *core.ServiceView, a *answer) { a.Callee = "unreachable" }, "calls"},
	} {
		j, err := tell("")
		view := core.ServiceView{Service: core.Service{Name: db, Count: 1, Active: 1}, Healthy: 1}
		a := answer{Service: db, Revision: 1, Version: "1", Secret: "shop-0"}
		c.change(&view, &a)
		wantCheck(t, name, errors.Join(err, j.seeAtRest(&core.Status{Services: []core.ServiceView{view}}, db, a)), c.check)
	}
}

func TestOnlyScalingThatWaitsPromisesAnAnswer(t *testing.T) {
	t.Parallel()
	for line, want := range map[string]int{"service scale shop-db 1": 0, "service scale shop-db 1 -wait": 1} {
		c := &claim{judge: newJudge(), Step: parseStep(line), isFinal: true}
		scales(c)
		if len(c.serving) != want {
			t.Errorf("after %s, these must serve: %v", line, c.serving)
		}
	}
}
