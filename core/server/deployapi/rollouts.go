package deployapi

import (
	"context"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/server/route"
	"github.com/instarhq/instar/core/state"
)

// RolloutCommands are the commands on a rollout in progress.
type RolloutCommands interface {
	Abort(ctx context.Context, meta core.Meta, rollout string) (core.Applied, error)
	PauseRollout(ctx context.Context, meta core.Meta, rollout string) (core.Applied, error)
	ResumeRollout(ctx context.Context, meta core.Meta, rollout string) (core.Applied, error)
	PromoteRollout(ctx context.Context, meta core.Meta, rollout string, full bool) (core.Applied, error)
	ApproveRollout(ctx context.Context, meta core.Meta, rollout string, reject bool) (core.Applied, error)
}

// Rollouts has the operations on rollouts.
type Rollouts struct {
	State    *state.State
	Views    Views
	Commands RolloutCommands
	Interim  func(ctx context.Context, rollout string) (core.Verdict, error) // the measurements so far of its analysis
}

// RolloutInput names a rollout.
type RolloutInput struct {
	Service string `path:"service" maxLength:"63"`
	Number  int    `path:"number" minimum:"1"`
}

func (in *RolloutInput) id() string { return core.RolloutID(in.Service, in.Number) }

type showRolloutInput struct {
	RolloutInput
	route.AtInput
}

type listRolloutsInput struct {
	route.ListInput
	Service string `query:"service" maxLength:"63"`
	Active  bool   `query:"active" doc:"Only unfinished ones"`
}

type changeRolloutInput struct {
	route.WriteInput
	RolloutInput
}

type promoteInput struct {
	route.WriteInput
	RolloutInput
	Full bool `query:"full" doc:"End all canary steps: the new revision gets every request"`
}

// Routes returns the operations.
func (h Rollouts) Routes() []route.Route {
	return []route.Route{
		route.JSON(route.Operation{
			ID: "list-rollouts", Path: "GET /v1/rollouts",
			Summary: "Rollouts, ordered by id",
			Roles:   route.Everyone, Scope: route.EachItem, Ensembles: true,
		}, h.listRollouts),
		route.JSON(route.Operation{
			ID: "show-rollout", Path: "GET /v1/rollouts/{service}/{number}",
			Summary: "One rollout with its progress",
			Roles:   route.Everyone, Scope: route.PathService,
			Shows: []core.Kind{core.KindRollout, core.KindCheck, core.KindVerdict},
		}, h.showRollout),
		route.JSON(route.Operation{
			ID: "show-analysis", Path: "GET /v1/rollouts/{service}/{number}/analysis",
			Summary: "The measurements so far of the current step, with their limits",
			Roles:   route.Everyone, Scope: route.PathService,
		}, func(ctx context.Context, in *RolloutInput) (core.Verdict, error) {
			return h.Interim(ctx, in.id())
		}),
		route.Write(route.Operation{
			ID: "abort-rollout", Path: "POST /v1/rollouts/{service}/{number}/abort",
			Summary: "Abort a rollout; the previous revision gets or keeps the traffic",
			Roles:   route.Deployers, Scope: route.PathService, Verb: core.VerbRolloutAbort,
		}, func(ctx context.Context, meta core.Meta, in *changeRolloutInput) (core.Applied, error) {
			return h.Commands.Abort(ctx, meta, in.id())
		}),
		route.Write(route.Operation{
			ID: "pause-rollout", Path: "POST /v1/rollouts/{service}/{number}/pause",
			Summary: "Keep a canary in its current step",
			Roles:   route.Deployers, Scope: route.PathService, Verb: core.VerbRolloutPause,
		}, func(ctx context.Context, meta core.Meta, in *changeRolloutInput) (core.Applied, error) {
			return h.Commands.PauseRollout(ctx, meta, in.id())
		}),
		route.Write(route.Operation{
			ID: "resume-rollout", Path: "POST /v1/rollouts/{service}/{number}/resume",
			Summary: "End the pause of a canary, or a step that lasts until an operator ends it",
			Roles:   route.Deployers, Scope: route.PathService, Verb: core.VerbRolloutResume,
		}, func(ctx context.Context, meta core.Meta, in *changeRolloutInput) (core.Applied, error) {
			return h.Commands.ResumeRollout(ctx, meta, in.id())
		}),
		route.Write(route.Operation{
			ID: "promote-rollout", Path: "POST /v1/rollouts/{service}/{number}/promote",
			Summary: "End the current step of a canary at once",
			Roles:   route.Deployers, Scope: route.PathService, Verb: core.VerbRolloutPromote,
		}, func(ctx context.Context, meta core.Meta, in *promoteInput) (core.Applied, error) {
			return h.Commands.PromoteRollout(ctx, meta, in.id(), in.Full)
		}),
		route.Write(route.Operation{
			ID: "approve-rollout", Path: "POST /v1/rollouts/{service}/{number}/approve",
			Summary: "Approve the current step of a rollout",
			Roles:   route.Deployers, Scope: route.PathService, Verb: core.VerbRolloutApprove,
		}, func(ctx context.Context, meta core.Meta, in *changeRolloutInput) (core.Applied, error) {
			return h.Commands.ApproveRollout(ctx, meta, in.id(), false)
		}),
		route.Write(route.Operation{
			ID: "reject-rollout", Path: "POST /v1/rollouts/{service}/{number}/reject",
			Summary: "Reject the new revision of a rollout that waits for an approval",
			Roles:   route.Deployers, Scope: route.PathService, Verb: core.VerbRolloutReject,
		}, func(ctx context.Context, meta core.Meta, in *changeRolloutInput) (core.Applied, error) {
			return h.Commands.ApproveRollout(ctx, meta, in.id(), true)
		}),
	}
}

func (h Rollouts) listRollouts(ctx context.Context, in *listRolloutsInput) (core.Page[core.RolloutView], error) {
	v := h.State.View()
	all := state.OfNamed(v, state.Rollouts, in.Service)
	keep := func(r core.Rollout) bool { return !in.Active || !r.Phase.Over() }
	view := func(r core.Rollout) core.RolloutView { return h.Views.Rollout(v, r) }
	return route.Page(ctx, in.ListInput, v.Seq(), route.Map(route.Filter(all, keep), view)), nil
}

func (h Rollouts) showRollout(ctx context.Context, in *showRolloutInput) (core.RolloutView, error) {
	stored, err := route.Find(ctx, state.Rollouts, in.id(), in.At)
	if err != nil {
		return core.RolloutView{}, err
	}
	if in.At != 0 {
		return core.RolloutView{Rollout: stored}, nil
	}
	return h.Views.Rollout(h.State.View(), stored), nil
}
