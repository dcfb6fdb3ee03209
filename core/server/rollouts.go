package server

import (
	"context"
	"net/http"

	"github.com/danielgtaylor/huma/v2"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/state"
)

// RolloutInput names a rollout.
type RolloutInput struct {
	Service string `path:"service" maxLength:"63"`
	Number  int    `path:"number" minimum:"1"`
}

type listRolloutsInput struct {
	ListInput
	Service string `query:"service" maxLength:"63"`
	Active  bool   `query:"active" doc:"Only unfinished ones"`
}

type changeRolloutInput struct {
	WriteInput
	RolloutInput
}

type promoteInput struct {
	WriteInput
	RolloutInput
	Full bool `query:"full" doc:"End all canary steps: the new revision gets every request"`
}

func (s *server) registerRollouts(api huma.API) {
	huma.Register(api, op(http.MethodGet, "/v1/rollouts", "list-rollouts", "Rollouts, ordered by id"), s.listRollouts)
	huma.Register(api, op(http.MethodGet, "/v1/rollouts/{service}/{number}", "show-rollout", "One rollout with its progress"), s.showRollout)
	huma.Register(api, op(http.MethodGet, "/v1/rollouts/{service}/{number}/analysis", "show-analysis", "The measurements so far of the current step, with their limits"), s.showAnalysis)
	huma.Register(api, op(http.MethodPost, "/v1/rollouts/{service}/{number}/abort", "abort-rollout", "Abort a rollout; the previous revision gets or keeps the traffic"),
		func(ctx context.Context, in *changeRolloutInput) (*applied, error) {
			a, err := s.Operations.Abort(ctx, s.meta(ctx, in.WriteInput, "rollout.abort"), core.RolloutID(in.Service, in.Number))
			return s.applied(ctx, a, err)
		})
	huma.Register(api, op(http.MethodPost, "/v1/rollouts/{service}/{number}/pause", "pause-rollout", "Keep a canary in its current step"),
		func(ctx context.Context, in *changeRolloutInput) (*applied, error) {
			a, err := s.Operations.PauseRollout(ctx, s.meta(ctx, in.WriteInput, "rollout.pause"), core.RolloutID(in.Service, in.Number))
			return s.applied(ctx, a, err)
		})
	huma.Register(api, op(http.MethodPost, "/v1/rollouts/{service}/{number}/resume", "resume-rollout", "End the pause of a canary, or a step that lasts until an operator ends it"),
		func(ctx context.Context, in *changeRolloutInput) (*applied, error) {
			a, err := s.Operations.ResumeRollout(ctx, s.meta(ctx, in.WriteInput, "rollout.resume"), core.RolloutID(in.Service, in.Number))
			return s.applied(ctx, a, err)
		})
	huma.Register(api, op(http.MethodPost, "/v1/rollouts/{service}/{number}/promote", "promote-rollout", "End the current step of a canary at once"),
		func(ctx context.Context, in *promoteInput) (*applied, error) {
			a, err := s.Operations.PromoteRollout(ctx, s.meta(ctx, in.WriteInput, "rollout.promote"), core.RolloutID(in.Service, in.Number), in.Full)
			return s.applied(ctx, a, err)
		})
	huma.Register(api, op(http.MethodPost, "/v1/rollouts/{service}/{number}/approve", "approve-rollout", "Approve the current step of a rollout"),
		func(ctx context.Context, in *changeRolloutInput) (*applied, error) {
			a, err := s.Operations.ApproveRollout(ctx, s.meta(ctx, in.WriteInput, "rollout.approve"), core.RolloutID(in.Service, in.Number), false)
			return s.applied(ctx, a, err)
		})
	huma.Register(api, op(http.MethodPost, "/v1/rollouts/{service}/{number}/reject", "reject-rollout", "Reject the new revision of a rollout that waits for an approval"),
		func(ctx context.Context, in *changeRolloutInput) (*applied, error) {
			a, err := s.Operations.ApproveRollout(ctx, s.meta(ctx, in.WriteInput, "rollout.reject"), core.RolloutID(in.Service, in.Number), true)
			return s.applied(ctx, a, err)
		})
}

func (s *server) listRollouts(_ context.Context, in *listRolloutsInput) (*pageOutput[core.RolloutView], error) {
	v := s.State.View()
	all := state.Rollouts.All(v)
	if in.Service != "" {
		all = state.Rollouts.By(v, state.ByService, in.Service)
	}
	keep := func(r core.Rollout) bool { return !in.Active || !r.Phase.Over() }
	view := func(_ string, r core.Rollout) core.RolloutView { return s.rolloutView(v, r) }
	return page(in.ListInput, v.Seq(), mapTable(all, keep, view)), nil
}

func (s *server) showRollout(ctx context.Context, in *struct {
	RolloutInput
	AtInput
},
) (*output[core.RolloutView], error) {
	id := core.RolloutID(in.Service, in.Number)
	stored, err := get(ctx, s, core.KindRollout, state.Rollouts, id, in.At)
	if err != nil {
		return nil, err
	}
	if in.At != 0 {
		return &output[core.RolloutView]{Body: core.RolloutView{Rollout: stored.Body}}, nil
	}
	return &output[core.RolloutView]{Body: s.rolloutView(s.State.View(), stored.Body)}, nil
}

func (s *server) showAnalysis(ctx context.Context, in *RolloutInput) (*output[core.Verdict], error) {
	if s.Interim == nil {
		return nil, s.problem(ctx, core.Errorf(core.CodeUnavailable, "this node has no measurements"))
	}
	verdict, err := s.Interim(ctx, core.RolloutID(in.Service, in.Number))
	return &output[core.Verdict]{Body: verdict}, s.problem(ctx, err)
}
