package report

import (
	"context"
	"encoding/json"
	"testing"
	"time"

	"golang.org/x/mod/sumdb/note"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/audit"
	"github.com/instarhq/instar/core/coretest"
)

// log is a store with a clock that only the test moves.
type log struct {
	*coretest.Store
	t   testing.TB
	now time.Time
	set int // of policies
}

var january = time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)

func newLog(t testing.TB, origin string) *log {
	l := &log{t: t, now: january.AddDate(0, 0, -10)}
	l.Store = coretest.NewStore(coretest.WithOrigin(origin), coretest.WithNow(func() time.Time { return l.now }))
	return l
}

// on moves the clock to a day of January; days before it are negative.
func (l *log) on(day int) { l.now = january.AddDate(0, 0, day-1).Add(9 * time.Hour) }

func (l *log) write(who, verb, why string, ops ...core.Op) {
	l.t.Helper()
	_, err := l.Propose(context.Background(), core.Txn{Meta: core.Meta{Principal: who, Verb: verb, Reason: why}, Ops: ops})
	if err != nil {
		l.t.Fatal(err)
	}
	l.now = l.now.Add(time.Second)
}

func put(t testing.TB, kind core.Kind, id string, value any) core.Op {
	t.Helper()
	data, err := json.Marshal(value)
	if err != nil {
		t.Fatal(err)
	}
	return core.Op{Kind: kind, ID: id, Value: data, IfSeq: core.AnySeq}
}

func gone(kind core.Kind, id string) core.Op {
	return core.Op{Kind: kind, ID: id, Delete: true, IfSeq: core.AnySeq}
}

// deploy writes a revision like `instar apply`, checked with a set of policies.
func (l *log) deploy(who, why string, revision int) {
	const service = "shop"
	spec := core.Spec{Env: map[string]string{"GREETING": "<script>alert(1)</script>"}}
	l.write(who, "service.apply", why,
		put(l.t, core.KindRevision, core.RevisionID(service, revision), core.Revision{
			Format: 1, Service: service, Number: revision, Spec: spec,
		}),
		put(l.t, core.KindService, service, core.Service{Format: 1, Name: service, Revision: revision, Count: 2}),
		core.Op{Kind: core.KindPolicySet, ID: core.PolicySetID(l.set + 1), Delete: true})
}

const hostile = `</script><img src=x onerror=alert(1)> -->`

// quarter is a log with something for every table: some before January, some in it, some after.
func quarter(t testing.TB, key string) *log {
	l := newLog(t, "dev/4f1c/2")
	l.write("agent:n1", "agent.report", "", put(t, core.KindNode, "n1", core.Node{Format: 1, Name: "n1", Key: key}))
	l.write("local:root", "snapshot.restore", "disk broke", put(t, core.KindLineage, "dev/4f1c/2",
		core.Lineage{Format: 1, Origin: "dev/4f1c/2", Previous: core.TreeHead{Origin: "dev/4f1c/1", Size: 1}}))
	token := core.Token{
		Format: 1, ID: "t1", Principal: "token:ci", Role: core.AccessDeployer, Services: []string{"shop"},
		Created: l.now, CreatedBy: "local:root",
	}
	l.write("local:root", "token.create", "", put(t, core.KindToken, "t1", token))
	old := token
	old.ID, old.Principal = "t0", "token:ended-before"
	l.write("local:root", "token.create", "", put(t, core.KindToken, "t0", old))
	l.write("local:root", "token.revoke", "", gone(core.KindToken, "t0"))
	policy := core.Policy{
		Format: 1, Name: "own-images", Version: 1,
		Spec: core.PolicySpec{Level: core.PolicyDenies, Require: "service.artifact.registry == 'registry.example'"},
		By:   "local:root",
	}
	l.set = 1
	l.write("local:root", "policy.apply", "", put(t, core.KindPolicy, policy.Name, policy),
		put(t, core.KindPolicySet, core.PolicySetID(1), core.PolicySet{Format: 1, Number: 1}))
	l.deploy("local:root", "before the period", 1)

	l.on(2)
	l.deploy("token:ci", hostile, 2)
	l.write("controller", "rollout.succeed", "", put(t, core.KindRollout, "shop/2", core.Rollout{
		Format: 1, Service: "shop", Number: 2, From: 1, To: 2, Phase: core.RolloutSucceeded, Started: l.now,
	}))
	l.write("controller", "service.update", "", put(t, core.KindRollout, "shop/2", core.Rollout{
		Format: 1, Service: "shop", Number: 2, From: 1, To: 2, Phase: core.RolloutSucceeded, Started: l.now,
	}))
	l.on(3)
	refusal := core.PolicyRefusal{
		Format: 1, Policy: "own-images", Version: 1, Service: "shop", Verb: "service.apply", By: "김하늘",
		Message: "images come from registry.example",
	}
	l.write("김하늘", "policy.refuse", "", put(t, core.KindRefusal, "own-images/shop/x", refusal))
	exception := core.PolicyException{
		Format: 1, ID: "e1", Policy: "own-images", Service: "shop", Since: l.now, Until: l.now.Add(48 * time.Hour),
		By: "local:root", Reason: "נתיב \u202e דחוף",
	}
	l.write("local:root", "policy.except", exception.Reason, put(t, core.KindException, "e1", exception))
	l.deploy("김하늘", "", 3)
	violation := core.PolicyViolation{
		Format: 1, Policy: "own-images", Version: 1, Service: "shop", Level: core.PolicyDenies,
		Message: "it is of nobody", Since: l.now, Exception: "e1",
	}
	l.write("controller", "policy.observe", "", put(t, core.KindViolation, "own-images/shop", violation))
	l.on(6)
	l.write("controller", "policy.end", "its time is over", gone(core.KindException, "e1"))
	l.write("controller", "policy.observe", "", gone(core.KindViolation, "own-images/shop"))
	l.write("controller", "policy.observe", "", put(t, core.KindViolation, "own-images/shop", violation))
	policy.Version, policy.Spec.Level = 2, core.PolicyWarns
	l.write("local:root", "policy.apply", "", put(t, core.KindPolicy, policy.Name, policy))
	l.on(10)
	l.write("controller", "schedule.ran", "", put(t, core.KindSchedule, "daily", core.Schedule{
		Format: 1, Name: "daily", URL: "file:///backup", Last: &core.Taken{Name: "dev.snapshot"},
	}))
	l.write("local:root", "snapshot.drill", "", put(t, core.KindDrill, core.DrillObject,
		core.Drill{Format: 1, Place: "file:///backup", File: "dev.snapshot", Records: 9, Took: core.Duration(time.Second)}))
	member := core.Member{
		Format: 1, Name: "n1", Role: core.RoleVoter, State: core.MemberActive, Joined: l.now,
		Certificates: []core.Certificate{{Serial: "0a", NotAfter: l.now.AddDate(1, 0, 0)}},
	}
	l.write("join:n1", "cluster.join", "", put(t, core.KindMember, "n1", member))
	l.write("autoscaler", "service.scale", "", put(t, core.KindDecision, "shop", core.ScaleDecision{
		Format: 1, Service: "shop", Mode: "on", From: 2, To: 3, Text: "load",
	}))
	l.write("local:root", "token.revoke", "", gone(core.KindToken, "t1"))

	l.on(32)
	l.deploy("local:root", "after the period", 4)
	return l
}

type node struct {
	signer note.Signer
	key    string
	trust  audit.Trust
}

func newNode(t testing.TB) node {
	t.Helper()
	secret, public, err := audit.NewKey("dev/n1")
	if err != nil {
		t.Fatal(err)
	}
	signer, err := note.NewSigner(secret)
	if err != nil {
		t.Fatal(err)
	}
	keys, err := audit.Verifiers(public)
	if err != nil {
		t.Fatal(err)
	}
	return node{signer, public, audit.Trust{Keys: keys}}
}

func (n node) request(l *log) Request {
	return Request{
		Framework: "soc2", From: january, To: january.AddDate(0, 1, 0), By: "token:auditor", Node: "n1",
		Version: "1.2.3", Key: n.key, Now: l.now,
	}
}

func (n node) build(t testing.TB, l *log, change func(*Request)) *Report {
	t.Helper()
	request := n.request(l)
	if change != nil {
		change(&request)
	}
	r, err := Build(t.Context(), l, request, n.signer)
	if err != nil {
		t.Fatal(err)
	}
	return r
}

func (n node) seal(t testing.TB, r *Report) *File {
	t.Helper()
	f, err := Seal(r, n.signer)
	if err != nil {
		t.Fatal(err)
	}
	return f
}

// reopen writes a report to a file and reads it again.
func reopen(t testing.TB, file []byte) *File {
	t.Helper()
	f, err := Open(file)
	if err != nil {
		t.Fatal(err)
	}
	return f
}

func rows(r *Report, topic string) []Row {
	for i := range r.Topics {
		if r.Topics[i].ID == topic {
			return r.Topics[i].Rows
		}
	}
	return nil
}
