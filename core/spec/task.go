package spec

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/hashicorp/hcl/v2"
	"github.com/zclconf/go-cty/cty"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/decide/crontab"
)

var taskSchema = &hcl.BodySchema{Attributes: []hcl.AttributeSchema{
	{Name: "when"},
	{Name: "on"},
	{Name: "schedule"},
	{Name: "zone"},
	{Name: "overlap"},
	{Name: "command"},
	{Name: "timeout"},
	{Name: "retries"},
}}

const (
	defaultTaskTimeout = time.Hour
	maxTasks           = 32
	maxRetries         = 10
)

var (
	taskMoments = []string{
		string(core.TaskBeforeStart), string(core.TaskBeforeSwitch), string(core.TaskAfterSwitch),
		string(core.TaskOnRollback), string(core.TaskBeforeStop),
		string(core.TaskBeforeSnapshot), string(core.TaskAfterSnapshot), string(core.TaskInDrill),
	}
	taskOverlaps = []string{string(core.OverlapSkip), string(core.OverlapWait), string(core.OverlapReplace)}
)

// tasks reads the task blocks.
func (s *serviceDecoder) tasks() {
	s.each("task", func(name string, block *hcl.Block) {
		f := s.read(block, taskSchema, s.at("task", name)...)
		s.places.put(block.LabelRanges[0], s.at("task", name, "name")...)
		t := core.TaskSpec{
			Name: name, When: core.TaskMoment(f.text("when", "")), Schedule: f.text("schedule", ""), Zone: f.text("zone", ""),
			Overlap: core.TaskOverlap(f.text("overlap", "")), Timeout: f.duration("timeout", defaultTaskTimeout, false),
			Retries: int(f.integer("retries", 0)), On: core.EnsembleRole(f.text("on", "")),
		}
		if attr, ok := f.content.Attributes["command"]; ok {
			s.places.put(attr.Expr.Range(), s.at("task", name, "command")...)
			t.Command = s.words(attr)
		}
		s.spec.Tasks = append(s.spec.Tasks, t)
	})
}

// words reads a program and its arguments, which may contain placeholders.
func (s *serviceDecoder) words(attr *hcl.Attribute) []string {
	plain, diags := evalPlain(attr.Expr, cty.List(cty.String), attr.Name,
		s.reader(&placeholders{ports: s.ports}, func(string) bool { return true }))
	s.add(diags)
	list, _ := plain.([]any)
	out := make([]string, 0, len(list))
	for _, word := range list {
		text, _ := word.(string)
		out = append(out, text)
	}
	return out
}

func (s *serviceChecker) tasks() {
	if len(s.spec.Tasks) > maxTasks {
		s.fault("Too many", fmt.Sprintf("A service has at most %d tasks.", maxTasks), "task")
		return
	}
	seen := map[string]bool{}
	for i := range s.spec.Tasks {
		t := &s.spec.Tasks[i]
		s.checkName("task", t.Name, "service", s.name, "task", t.Name, "name")
		if seen[t.Name] {
			s.fault("Declared twice", fmt.Sprintf("The service has two tasks named %q.", t.Name), "task", t.Name)
		}
		seen[t.Name] = true
		s.task(t)
	}
}

func (s *serviceChecker) task(t *core.TaskSpec) {
	at := func(name string) []string { return []string{"task", t.Name, name} }
	switch {
	case t.When != "" && t.Schedule != "":
		s.fault("Both when and schedule",
			"A task runs either during rollouts (when) or on a schedule. For both, declare two tasks.", at("schedule")...)
	case t.When != "" && !slices.Contains(taskMoments, string(t.When)):
		s.fault("Unknown moment", fmt.Sprintf("when must be one of %s, not %q.%s",
			names(taskMoments), t.When, suggest(string(t.When), taskMoments)), at("when")...)
	}
	if t.Schedule == "" && (t.Zone != "" || t.Overlap != "") {
		s.fault("Never used", "zone and overlap work only with a schedule.", "task", t.Name)
	}
	if t.Schedule != "" {
		if _, err := crontab.ParseSchedule(t.Schedule, t.Zone); err != nil {
			text := sentence(err.Error())
			if e, ok := core.AsError(err); ok && e.Hint != "" {
				text += " " + sentence(e.Hint)
			}
			s.fault("Invalid schedule", text, at("schedule")...)
		}
		if !slices.Contains(taskOverlaps, string(t.Overlap)) {
			s.fault("Unknown overlap",
				fmt.Sprintf("overlap is what happens if the previous run has not ended. It must be one of %s, not %q.",
					names(taskOverlaps), t.Overlap), at("overlap")...)
		}
	}
	if t.When == core.TaskBeforeStop && t.Retries != 0 {
		s.fault("Never used", "A task before_stop runs once, within the grace of its instance.", at("retries")...)
	}
	s.role(t.On, at("on")...)
	if t.On != "" && t.When != "" {
		s.fault("Both on and when", "A task with on runs on a schedule or on request. Each member runs those with when.",
			at("on")...)
	}
	s.taskCommand(t, at("command"))
	s.duration("timeout", t.Timeout, time.Second, 7*24*time.Hour, at("timeout")...)
	if t.Retries < 0 || t.Retries > maxRetries {
		s.fault("Out of range", fmt.Sprintf("retries must be between 0 and %d, not %d.", maxRetries, t.Retries),
			at("retries")...)
	}
}

func (s *serviceChecker) taskCommand(t *core.TaskSpec, at []string) {
	mayRunProgram := t.Schedule != "" && t.On == ""
	switch {
	case len(t.Command) == 0 && !mayRunProgram:
		s.fault("Missing command",
			`A task needs a command, for example command = ["./migrate"]. Without one, it would run the program of `+
				`the instances, which does not end.`, at...)
	case len(t.Command) > 0 && t.Command[0] == "":
		s.fault("Empty command", "The first element of command must be the program.", at...)
	}
	for _, word := range t.Command {
		if strings.ContainsRune(word, 0) {
			s.fault("Invalid value", "An argument cannot hold a NUL character.", at...)
		}
		s.placeholders(word, at...)
	}
}

func normaliseTasks(s *core.Spec) {
	s.Tasks = sorted(s.Tasks, nil)
	for i := range s.Tasks {
		t := &s.Tasks[i]
		t.Timeout = defaulted(t.Timeout, defaultTaskTimeout)
		if len(t.Command) == 0 {
			t.Command = nil
		}
		if t.Schedule != "" {
			t.Schedule = crontab.Normalise(t.Schedule)
			t.Zone, t.Overlap = cmp.Or(t.Zone, defaultZone), cmp.Or(t.Overlap, core.OverlapSkip)
		}
	}
}

func (f *flattener) tasks(s *core.Spec) {
	for i := range s.Tasks {
		t := &s.Tasks[i]
		at := "task" + step(t.Name)
		f.number(at+".order", int64(i+1)) // the order of tasks with the same when
		f.word(at+".when", string(t.When))
		f.word(at+".on", string(t.On))
		f.word(at+".schedule", quoted(t.Schedule))
		f.word(at+".zone", t.Zone)
		f.word(at+".overlap", string(t.Overlap))
		for n, word := range t.Command {
			f.add(fmt.Sprintf("%s.command[%d]", at, n), quote(word))
		}
		f.duration(at+".timeout", t.Timeout)
		f.number(at+".retries", int64(t.Retries))
	}
}
