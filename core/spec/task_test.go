package spec_test

import (
	"reflect"
	"strings"
	"testing"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/spec"
)

const taskFile = `
service "web" {
  compute "process" { command = ["./web", ":${port.http}"] }
  port "http" {}
  task "migrate" {
    when    = "before_switch"
    command = ["./web", "migrate", "--name=${instance.id}", "$${HOME}"]
    timeout = "10m"
  }
  task "nightly" {
    schedule = "0  3 * * *"
    zone     = "Europe/Berlin"
    retries  = 2
  }
}
`

func TestTasks(t *testing.T) {
	dir := write(t, map[string]string{"set.hcl": taskFile})
	sources, diags := spec.Load([]string{dir})
	if diags.HasErrors() {
		t.Fatal(text(t, diags, sources.Files()))
	}
	set, diags := sources.Evaluate(spec.Options{Schemas: testDrivers})
	if diags.HasErrors() {
		t.Fatal(text(t, diags, sources.Files()))
	}
	want := []core.TaskSpec{
		{
			Name: "migrate", When: core.TaskBeforeSwitch,
			Command: []string{"./web", "migrate", "--name=${instance.id}", "$${HOME}"}, Timeout: core.Duration(10 * time.Minute),
		},
		{
			Name: "nightly", Schedule: "0 3 * * *", Zone: "Europe/Berlin", Overlap: core.OverlapSkip,
			Timeout: core.Duration(time.Hour), Retries: 2,
		},
	}
	if got := set.Services[0].Spec.Tasks; !reflect.DeepEqual(got, want) {
		t.Errorf("tasks: %+v\nwant %+v", got, want)
	}
	if _, err := spec.Admit(set, testDrivers); err != nil {
		t.Error(err)
	}
	for _, d := range spec.Diff(&core.Spec{}, &set.Services[0].Spec, nil) {
		if d.Path == "task.migrate.command[1]" && d.New == `"migrate"` {
			return
		}
	}
	t.Error("a plan does not show the task")
}

func TestTasksAreChecked(t *testing.T) {
	task := func(change func(*core.TaskSpec)) func(*core.Spec) {
		return func(s *core.Spec) {
			one := core.TaskSpec{Name: "migrate", Command: []string{"./migrate"}}
			change(&one)
			s.Tasks = append(s.Tasks, one)
		}
	}
	for _, tt := range []struct {
		name   string
		change func(*core.Spec)
		want   string // part of the error; empty: none
	}{
		{"on request", task(func(*core.TaskSpec) {}), ""},
		{"scheduled, without a command", task(func(t *core.TaskSpec) { t.Command, t.Schedule = nil, "@daily" }), ""},
		{"without a command", task(func(t *core.TaskSpec) { t.Command = nil }), "which does not end"},
		{"without a program", task(func(t *core.TaskSpec) { t.Command = []string{""} }), "must be the program"},
		{"unknown moment", task(func(t *core.TaskSpec) { t.When = "before_swich" }), `Did you mean "before_switch"?`},
		{
			"two causes", task(func(t *core.TaskSpec) { t.When, t.Schedule = core.TaskAfterSwitch, "@daily" }),
			"declare two tasks",
		},
		{"not a schedule", task(func(t *core.TaskSpec) { t.Schedule = "at three" }), "is not a schedule"},
		{"unknown zone", task(func(t *core.TaskSpec) { t.Schedule, t.Zone = "@daily", "Berlin" }), "not a time zone"},
		{"unknown overlap", task(func(t *core.TaskSpec) { t.Schedule, t.Overlap = "@daily", "forbid" }), `not "forbid"`},
		{"zone without a schedule", task(func(t *core.TaskSpec) { t.Zone = "UTC" }), "work only with a schedule"},
		{"unknown port", task(func(t *core.TaskSpec) { t.Command = []string{"./x", "${port.http}"} }), "port"},
		{"too many retries", task(func(t *core.TaskSpec) { t.Retries = 11 }), "between 0 and 10"},
		{"too short", task(func(t *core.TaskSpec) { t.Timeout = 1 }), "between 1s and 168h"},
		{"not a name", task(func(t *core.TaskSpec) { t.Name = "Migrate/1" }), "a name has"},
		{"twice", func(s *core.Spec) {
			s.Tasks = []core.TaskSpec{{Name: "a", Command: []string{"x"}}, {Name: "a", Command: []string{"y"}}}
		}, `two tasks named "a"`},
		{"too many", func(s *core.Spec) { s.Tasks = make([]core.TaskSpec, 33) }, "at most 32"},
	} {
		d := placed(tt.change)
		d.Spec.Compute.Config = []byte(`{"command":["./web"]}`)
		err := spec.Validate(core.Set{Services: []core.Declared{d}}, testDrivers)
		if (err == nil) != (tt.want == "") || err != nil && !strings.Contains(err.Error(), tt.want) {
			t.Errorf("%s: %v, want %q", tt.name, err, tt.want)
		}
	}
}
