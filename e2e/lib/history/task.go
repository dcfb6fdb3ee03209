package history

import (
	"fmt"
	"math/rand/v2"
	"time"

	"github.com/instarhq/instar/core"
)

// The records follow those that instard writes for a task of the process driver, field by field. Each run has fresh
// ids, times and fingerprints, because those decide how well a history can be compressed.
const (
	recordsPerRun = 8
	keptRuns      = 20
	keptInstances = 3

	taskID = "former/tick"
)

type task struct {
	writer   *writer
	random   *rand.Rand
	due, now time.Time
	count    int
	recent   []*run // the oldest first
}

// run has the parts of a run's objects that several records repeat.
type run struct {
	name, instance, fingerprint, exit string
	due, created, begun, ended        string
}

func newTask(w *writer, begin time.Time) *task {
	return &task{writer: w, random: rand.New(rand.NewPCG(1, 1)), due: begin.UTC().Truncate(time.Minute), now: begin}
}

// tick lets some milliseconds pass, and returns the time as objects have it.
func (t *task) tick() string {
	t.now = t.now.Add(time.Duration(t.random.Int64N(int64(50 * time.Millisecond))))
	return t.now.Format(time.RFC3339Nano)
}

func (t *task) write(principal, verb, reason string, ops ...core.Op) {
	t.now = t.now.Add(time.Duration(t.random.Int64N(int64(time.Millisecond))))
	meta := core.Meta{Principal: principal, Time: t.now, Verb: verb, Reason: reason, Origin: "n1"}
	t.writer.add(core.Txn{Meta: meta, Ops: ops})
}

func (t *task) draw(alphabet string, length int) string {
	text := make([]byte, length)
	for i := range text {
		text[i] = alphabet[t.random.IntN(len(alphabet))]
	}
	return string(text)
}

// run writes the records of the next run.
func (t *task) run() {
	t.due = t.due.Add(time.Minute)
	t.now = t.due
	r := &run{
		name: t.due.Format("20060102t1504z"), due: t.due.Format(time.RFC3339), created: t.tick(),
		instance:    core.TaskInstanceID("former", t.draw("0123456789abcdefghjkmnpqrstvwxyz", 8)),
		fingerprint: t.draw("0123456789abcdef", 64),
		exit:        fmt.Sprintf("exited with status 0 after %dms", 200+t.random.IntN(50)),
	}
	t.write("controller", "task.run", r.id(), t.putTask(r, r.created), r.put("waiting", ""))

	r.begun = t.tick()
	attempt := `,"attempts":[{"instance":"` + r.instance + `","node":"n1","begun":"` + r.begun + `"`
	t.write("controller", "task.begin", r.id(), r.putInstance("run", ""), r.put("running", attempt+"}]"))

	running := t.tick()
	attempt += `,"running":"` + running + `"`
	t.write("agent:n1", "agent.report", "", r.putStatus("running", running))
	t.write("controller", "task.update", "", r.put("running", attempt+"}]"))
	t.write("agent:n1", "agent.report", "", r.putStatus("failed", t.tick()))

	r.ended = t.tick()
	t.count++
	ended := `,"ended":"` + r.ended + `"`
	t.end(r, t.putTask(r, r.ended), r.putInstance("drain", "its task has ended, and its output is kept"),
		r.put("succeeded", ended+attempt+ended+`,"result":{"state":"succeeded","code":0,"message":"`+r.exit+`"}}]`))
}

// end writes the end of a run, and removes what it displaces of earlier ones.
func (t *task) end(r *run, ops ...core.Op) {
	t.recent = append(t.recent, r)
	if len(t.recent) > keptRuns {
		ops, t.recent = append(ops, remove(core.KindTaskRun, t.recent[0].id())), t.recent[1:]
	}
	if len(t.recent) <= keptInstances {
		t.write("controller", "task.succeed", r.id()+": "+r.exit, ops...)
		return
	}

	old := t.recent[len(t.recent)-1-keptInstances]
	ops = append(ops, old.putInstance("destroy", "its task has ended"))
	t.write("controller", "task.succeed", r.id()+": "+r.exit, ops...)
	t.write("agent:n1", "agent.report", "", old.putStatus("gone", t.tick()))
	t.write("controller", "task.update", "", old.removeInstance()...)
}

// remove deletes all that is left of the task.
func (t *task) remove() {
	ops := []core.Op{remove(core.KindTask, taskID)}
	for _, r := range t.recent {
		ops = append(append(ops, r.removeInstance()...), remove(core.KindTaskRun, r.id()))
	}
	t.write("controller", "task.update", "", ops...)
}

func (t *task) putTask(r *run, lastSuccess string) core.Op {
	return put(core.KindTask, taskID, `"service":"former","name":"tick","schedule":"* * * * *","zone":"UTC",`+
		`"handled":"%s","succeeded":%d,"failed":0,"missed":0,"last_success":"%s"`, r.due, t.count, lastSuccess)
}

func (r *run) id() string { return taskID + "/" + r.name }

func (r *run) put(state, more string) core.Op {
	return put(core.KindTaskRun, r.id(), `"service":"former","task":"tick","run":"%s","revision":1,"due":"%s",`+
		`"command":["./shop","tick"],"timeout":"1h0m0s","state":"%s","created":"%s"%s`, r.name, r.due, state, r.created, more)
}

func (r *run) putInstance(desired, reason string) core.Op {
	if reason != "" {
		reason = `,"drain":"` + r.ended + `","reason":"` + reason + `"`
	}
	return put(core.KindInstance, r.instance, `"id":"%s","service":"former","revision":1,"node":"n1","driver":"process",`+
		`"target":"local","desired":"%s","created":"%s"%s,"run":"%s"`, r.instance, desired, r.begun, reason, r.id())
}

func (r *run) putStatus(phase, updated string) core.Op {
	var failure, exit string
	if phase != "running" {
		failure, exit = `,"failure":{"message":"`+r.exit+`"}`, `,"exit":{"code":0}`
	}
	return put(core.KindInstanceStatus, r.instance, `"id":"%s","service":"former","node":"n1","phase":"%s",`+
		`"healthy":false,"fingerprint":"sha256:%s","fingerprint_by":"0.1.0"%s,"updated":"%s","run":"%s"%s`,
		r.instance, phase, r.fingerprint, failure, updated, r.id(), exit)
}

func (r *run) removeInstance() []core.Op {
	return []core.Op{remove(core.KindInstanceStatus, r.instance), remove(core.KindInstance, r.instance)}
}

func put(kind core.Kind, id, fields string, values ...any) core.Op {
	value := append(make([]byte, 0, 640), `{"format":1,`...)
	return core.Op{Kind: kind, ID: id, Value: append(fmt.Appendf(value, fields, values...), '}')}
}

func remove(kind core.Kind, id string) core.Op { return core.Op{Kind: kind, ID: id, Delete: true} }
