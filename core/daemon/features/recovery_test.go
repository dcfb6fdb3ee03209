package features_test

import (
	"testing"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/coretest"
	"github.com/instarhq/instar/core/feature/backup/recovery"
	"github.com/instarhq/instar/core/state"
)

// Whether a rollout's tasks have run since the snapshot is not known, so none of them is repeated automatically. The
// instance of a task that the state lacks is not one of the service's instances.
func TestApprovalRepeatsNoTask(t *testing.T) {
	s := state.New(coretest.NewStore())
	go func() { _ = s.Run(t.Context()) }()
	if err := s.Ready(t.Context()); err != nil {
		t.Fatal(err)
	}
	steps := func(tasks ...string) []core.Step {
		return []core.Step{{Phase: core.RolloutProvisioning}, {Phase: core.RolloutVerifying, Tasks: tasks}}
	}
	_, err := s.Update(t.Context(), core.Meta{Principal: "test", Verb: "test"}, func(tx *state.Tx) error {
		state.Recoveries.Put(tx, core.RecoveryObject, core.Recovery{Format: 1})
		state.Services.Put(tx, "web", core.Service{Format: 1, Name: "web", Active: 1})
		state.Revisions.Put(tx, "web/1", core.Revision{Format: 1, Service: "web", Number: 1, Digest: "sha256:1"})
		state.Rollouts.Put(tx, "web/2", core.Rollout{
			Format: 1, Service: "web", Number: 2, Phase: core.RolloutProvisioning, Steps: steps("migrate"),
		})
		state.Rollouts.Put(tx, "api/2", core.Rollout{
			Format: 1, Service: "api", Number: 2, Phase: core.RolloutProvisioning, Steps: steps(),
		})
		for _, id := range []string{"web-abc", "web-task-abc"} {
			f := core.Finding{
				Format: 1, Node: "n1", Driver: "process", Target: "local", Instance: id, Service: "web",
				Revision: "sha256:1", Class: core.ClassExcess,
			}
			state.Findings.Put(tx, core.FindingID(f.Node, f.Driver, f.Target, id), f)
		}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	if _, err := recovery.Approve(t.Context(), s, core.Meta{Principal: "ann", Verb: "recovery.approve"},
		core.ApproveRequest{Missing: true}, time.Now); err != nil {
		t.Fatal(err)
	}
	view := s.View()
	if r, _ := state.Rollouts.Get(view, "web/2"); r.AbortAsked == "" {
		t.Error("the rollout continues, and runs its migration again")
	}
	if r, _ := state.Rollouts.Get(view, "api/2"); r.AbortAsked != "" {
		t.Errorf("a rollout without tasks is aborted: %s", r.AbortAsked)
	}
	for id, inst := range state.Instances.By(view, state.ByService, "web") {
		if id != "web-abc" {
			t.Errorf("a task counts as an instance of its service: %+v", inst)
		}
	}
	if inst, ok := state.Instances.Get(view, "web-task-abc"); !ok || inst.Run == "" {
		t.Errorf("the task is not known: %+v", inst)
	}
}
