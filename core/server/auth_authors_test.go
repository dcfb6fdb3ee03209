package server_test

import (
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/server/visibility"
	"github.com/instarhq/instar/core/state"
)

// Authors, reasons and the command lines of sessions belong to the audit log, in whichever answer they are.
func TestAuthorsAndReasonsNeedTheAuditLog(t *testing.T) {
	const ann, why = "token:ann", "hunter2"
	f, until := newTeams(t), time.Now().Add(time.Hour)
	f.Put(t, func(tx *state.Tx) {
		state.Rollouts.Put(tx, "blog/1", core.Rollout{
			Format: 1, Service: "blog", Number: 1, Phase: core.RolloutFailed, Author: ann, Reason: why,
			Approvals: []core.Approval{{By: ann, Reason: why, Rejected: true}},
			Failure:   &core.Failure{Message: "rejected by " + ann + ": " + why},
		})
		state.Rollouts.Put(tx, "blog/2", core.Rollout{
			Format: 1, Service: "blog", Number: 2, Phase: core.RolloutProvisioning, Reason: "rollback requested by " + ann,
		})
		state.Checkpoints.Put(tx, "blog", core.Checkpoint{Format: 1, Name: "blog", By: ann, Reason: why})
		state.TaskRuns.Put(tx, "blog/@session/a", core.TaskRun{
			Format: 1, Service: "blog", Task: core.SessionTask, Run: "a", By: ann, Terminal: true,
			Command: []string{"psql", why}, State: core.TaskWaiting,
		})
		state.TaskRuns.Put(tx, "blog/@exec/a", core.TaskRun{
			Format: 1, Service: "blog", Task: core.ExecTask, Run: "a", By: ann, State: core.TaskWaiting,
			Exec: &core.Exec{Command: []string{"mongosh", "-p", why}},
		})
		state.TaskRuns.Put(tx, "blog/x/x", core.TaskRun{
			Format: 1, Service: "blog", Task: "x", Run: "x", Cancel: "cancelled by " + ann + ": " + why,
		})
		state.Scalings.Put(tx, "blog", core.Scaling{
			Format: 1, Service: "blog", Override: &core.ScaleOverride{By: ann, Reason: why, Until: until},
		})
		state.Decisions.Put(tx, "blog", core.ScaleDecision{
			Format: 1, Service: "blog", Text: "held (" + ann + ": " + why + ")",
			Limits: []core.ScaleLimit{{By: core.BoundOverride, Note: ann + ": " + why}},
		})
		state.Exceptions.Put(tx, "e", core.PolicyException{
			Format: 1, ID: "e", Policy: "few", Service: "blog", Until: until, By: ann, Reason: why,
		})
		state.Refusals.Put(tx, core.RefusalID("few", "blog", ann), core.PolicyRefusal{
			Format: 1, Policy: "few", Service: "blog", By: ann,
		})
		state.Sources.Put(tx, "blog", core.Source{Format: 1, Name: "blog", Paused: ann})
		state.Members.Put(tx, "n1", core.Member{
			Format: 1, Name: "n1", Role: core.RoleVoter, State: core.MemberRemoved, Reason: why,
		})
	})
	auditor, shown := f.token("auditor", core.AccessAuditor, false), 0
	others := []string{
		f.token("viewer", core.AccessViewer, false), f.token("deployer", core.AccessDeployer, false, "blog"),
	}
	for _, path := range reads(t, "blog") {
		if _, body := f.send(auditor, http.MethodGet, path, ""); strings.Contains(body, why) {
			shown++
		}
		for _, token := range others {
			if _, body := f.send(token, http.MethodGet, path, ""); strings.Contains(body, why) || strings.Contains(body, ann) {
				t.Errorf("%s: %s", path, body)
			}
		}
	}
	if shown < 15 {
		t.Errorf("only %d answers show the reason to an auditor", shown)
	}
	if _, body := f.send(f.token("ann", core.AccessViewer, false), http.MethodGet, "/v1/task-runs",
		""); !strings.Contains(body, `"psql"`) {
		t.Errorf("the author does not see her own session: %s", body)
	}
}

func TestAuthorsAreFoundByTheirForm(t *testing.T) {
	for text, want := range map[string]string{
		`"approved by token:ann, sso:bob@example.com"`:          `"approved by (hidden)"`,
		`"10 %; paused by sso:Ann B. To go on: resume"`:         `"10 %; paused by (hidden). To go on: resume"`,
		`"left by order of local:root@n2"`:                      `"left by order of (hidden)"`,
		`"cancelled by token:me: too slow"`:                     `"cancelled by token:me: too slow"`,
		`{"by":"autoscaler","reason":"load"}`:                   `{"by":"autoscaler","reason":"load"}`,
		`{"spec":{"by":"token:x"},"x":12345678901234567890123}`: `{"spec":{"by":"token:x"},"x":12345678901234567890123}`,
	} {
		if got := string(visibility.WithoutAuthors([]byte(text), "token:me")); got != want {
			t.Errorf("%s: got %s, want %s", text, got, want)
		}
	}
}
