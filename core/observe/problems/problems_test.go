package problems

import (
	"context"
	"os"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/coretest"
	"github.com/instarhq/instar/core/observe/hosts"
	"github.com/instarhq/instar/core/state"
	"github.com/instarhq/instar/core/state/loop"
)

var noon = time.Date(2026, 3, 1, 12, 0, 0, 0, time.UTC)

// world is a node with the service web, whose one instance is healthy until a test changes that.
type world struct {
	service core.Service
	status  core.InstanceStatus
	node    core.Node
	task    core.Task
	report  hosts.Report
	now     time.Time
}

func newWorld() *world {
	return &world{
		service: core.Service{Format: 1, Name: "web", Count: 1, Revision: 1, Active: 1},
		status: core.InstanceStatus{
			Format: 1, ID: "web-a", Service: "web", Node: "n1", Phase: core.InstanceRunning, Healthy: true, Verified: true,
		},
		node:   core.Node{Format: 1, Name: "n1"},
		task:   core.Task{Format: 1, Service: "web", Name: "report", Schedule: "@daily", LastSuccess: noon.Add(-time.Hour)},
		report: hosts.Report{Usage: core.MachineUsage{Node: "n1"}},
		now:    noon,
	}
}

func (w *world) start(t *testing.T) (*state.State, *Finder) {
	t.Helper()
	s := state.New(coretest.NewStore())
	go func() { _ = s.Run(t.Context()) }()
	_, err := s.Update(t.Context(), core.VerbServiceApply.By("test", ""), func(tx *state.Tx) error {
		state.Services.Put(tx, "web", w.service)
		state.Revisions.Put(tx, core.RevisionID("web", 1), core.Revision{Format: 1, Service: "web", Number: 1})
		state.Instances.Put(tx, "web-a", core.Instance{
			Format: 1, ID: "web-a", Service: "web", Node: "n1", Revision: 1, Desired: core.DesiredRun, Created: noon,
		})
		state.InstanceStatuses.Put(tx, "web-a", w.status)
		state.Nodes.Put(tx, "n1", w.node)
		state.Tasks.Put(tx, "web/report", w.task)
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	now := func() time.Time { return w.now }
	return s, &Finder{
		Node: "n1", Leader: func() string { return "n1" }, Now: now, Steady: now,
		LostSecrets: func(*state.View) []string { return nil },
		Unread:      func(context.Context) []core.Risk { return nil },
		Hosts:       func(context.Context) []hosts.Report { return []hosts.Report{w.report} },
	}
}

func (w *world) starts() {
	w.status.Healthy, w.status.Verified, w.status.Unhealthy = false, false, "refused"
}

func (w *world) hasFailed(times int, ago time.Duration, reason string) {
	until := noon.Add(-ago)
	w.service.Backoff = &core.Backoff{
		Revision: 1, Failures: times, Since: until.Add(-10 * time.Second), Until: until, Reason: reason,
	}
}

func (w *world) hasFree(mebibytes uint64) {
	w.report.Usage.Disks = []core.Disk{{Path: "/data", Size: 1000 << 20, Free: mebibytes << 20}}
}

func (w *world) answers(total, failed float64) {
	w.report.Requests = map[string]hosts.Requests{"web": {Total: total, Failed: failed}}
}

func TestWhatIsAProblem(t *testing.T) {
	for _, c := range []struct {
		name, want string
		change     func(*world)
	}{
		{"healthy", "", func(*world) {}},
		{"starting", "warning not_serving", (*world).starts},
		{"starting for long", "critical unhealthy", func(w *world) { w.starts(); w.now = noon.Add(2 * time.Minute) }},
		{"failing its check", "critical unhealthy", func(w *world) { w.starts(); w.status.Verified = true }},
		{"crashing", "critical crash_loop", func(w *world) { w.starts(); w.hasFailed(3, 0, "exited") }},
		{"one of two crashes", "warning crash_loop", func(w *world) { w.service.Count = 2; w.hasFailed(1, 0, "") }},
		{"between two crashes", "warning crash_loop", func(w *world) { w.hasFailed(3, time.Second, "") }},
		{"replaced after one crash", "", func(w *world) { w.hasFailed(1, time.Second, "") }},
		{"recovered", "", func(w *world) { w.hasFailed(3, 2*time.Minute, "") }},
		{"scaled to zero", "", func(w *world) { w.service.Count = 0; w.hasFailed(3, 0, "") }},
		{"old crashes", "warning not_serving", func(w *world) { w.starts(); w.hasFailed(3, time.Hour, "") }},
		{"container killed", "warning out_of_memory", func(w *world) {
			w.hasFailed(2, 0, "killed because it used more memory than its limit")
		}},
		{"enough space", "", func(w *world) { w.hasFree(101) }},
		{"little space", "warning disk_full", func(w *world) { w.hasFree(99) }},
		{"no space", "critical disk_full", func(w *world) { w.hasFree(10) }},
		{"no inodes", "critical disk_full", func(w *world) { w.hasFree(500); w.report.Usage.Disks[0].Inodes = 1000 }},
		{"little memory", "warning memory_low", func(w *world) {
			w.report.Usage.Memory, w.report.Usage.MemoryAvailable = 100, 4
		}},
		{"few errors", "", func(w *world) { w.answers(9, 9) }},
		{"rare errors", "", func(w *world) { w.answers(1000, 50) }},
		{"many errors", "warning requests_fail", func(w *world) { w.answers(100, 20) }},
		{"requests to a stopped service", "", func(w *world) { w.service.Count = 0; w.answers(100, 100) }},
		{"task failed", "warning task_failed", func(w *world) { w.task.LastFailure = noon }},
		{"task missed", "warning task_missed", func(w *world) { w.task.LastMissed = noon }},
		{"task succeeded since", "", func(w *world) { w.task.LastFailure = noon.Add(-2 * time.Hour) }},
		{"worst first", "critical requests_fail, warning driver", func(w *world) {
			w.node.Targets = []core.Target{{Reason: "no socket"}}
			w.answers(100, 100)
		}},
	} {
		t.Run(c.name, func(t *testing.T) {
			w := newWorld()
			c.change(w)
			s, f := w.start(t)
			var found []string
			for _, r := range Affecting(s.View(), []string{w.service.Name}, f.List(t.Context(), s.View()).All()) {
				found = append(found, string(r.Severity)+" "+string(r.Code))
			}
			if got := strings.Join(found, ", "); got != c.want {
				t.Errorf("got %q, want %q", got, c.want)
			}
		})
	}
}

func TestUncreatedInstanceIsNotBlamedOnItsCheck(t *testing.T) {
	w := newWorld()
	w.starts()
	w.status.Phase, w.now = core.InstanceCreating, noon.Add(2*time.Minute)
	s, _ := w.start(t)

	risks := healthRisks(s.View(), w.now)
	if len(risks) != 1 || !strings.HasSuffix(risks[0].Message, "an instance has not started") {
		t.Errorf("got %+v", risks)
	}
}

func TestOnlyLastingChangesAreRecorded(t *testing.T) {
	w := newWorld()
	s, f := w.start(t)
	r := Loop(f).Start(&loop.Term{State: s, Now: f.Now})
	for _, step := range []struct {
		name    string
		free    []uint64 // in each round
		records uint64
		stored  core.Severity
	}{
		{"brief problems", []uint64{500, 90, 90, 90, 500, 90, 90, 500}, 0, ""},
		{"a lasting one", []uint64{90, 90, 90, 90, 90}, 1, core.SeverityWarning},
		{"other words, and a pause", []uint64{89, 88, 87, 86, 85, 500, 500, 84}, 0, core.SeverityWarning},
		{"it gets worse", []uint64{1, 1, 1, 1, 1}, 1, core.SeverityCritical},
		{"its end", []uint64{500, 500, 500, 500, 500, 500}, 1, ""},
	} {
		before := s.View().Seq()
		for _, free := range step.free {
			w.hasFree(free)
			if _, err := r.Round(t.Context(), loop.Due{}); err != nil {
				t.Fatal(err)
			}
			w.now = w.now.Add(checkEvery)
		}
		var stored core.Severity
		for _, p := range state.Problems.All(s.View()) {
			stored = p.Severity
			if since := f.List(t.Context(), s.View()).All()[0].Since; !since.Equal(noon.Add(8 * checkEvery)) {
				t.Errorf("%s: the problem is there since %s", step.name, since)
			}
		}
		if records := s.View().Seq() - before; records != step.records || stored != step.stored {
			t.Errorf("%s: %d records, and the severity %q", step.name, records, stored)
		}
	}
}

func TestDocsExplainEachCode(t *testing.T) {
	source, _ := os.ReadFile("../../problem.go")
	findings, _ := os.ReadFile("../../loss.go")
	source = append(source, findings...)
	docs, _ := os.ReadFile("../../../docs/reference/problems.md")
	codes := regexp.MustCompile(`ProblemCode = "(\w+)"`).FindAllStringSubmatch(string(source), -1)
	if len(codes) == 0 {
		t.Fatal("found no codes")
	}
	for _, code := range codes {
		if !strings.Contains(string(docs), "`"+code[1]+"`") {
			t.Errorf("docs/reference/problems.md lacks %s", code[1])
		}
	}
}

func TestKeptInstanceIsNotSaidToBeReplaced(t *testing.T) {
	for _, isKept := range []bool{false, true} {
		w := newWorld()
		w.status.Healthy, w.status.Unhealthy = false, "exit status 1"
		s, _ := w.start(t)
		_, err := s.Update(t.Context(), core.VerbServiceApply.By("test", ""), func(tx *state.Tx) error {
			state.Revisions.Put(tx, "web/1", core.Revision{
				Format: 1, Service: "web", Number: 1, Spec: core.Spec{Health: []core.HealthCheck{{KeepUnhealthy: isKept}}},
			})
			return nil
		})

		risks := healthRisks(s.View(), w.now)
		if err != nil || len(risks) != 1 || strings.HasPrefix(risks[0].Next, "replaces") == isKept {
			t.Errorf("kept %t: %+v, %v", isKept, risks, err)
		}
	}
}
