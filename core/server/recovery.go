package server

import (
	"context"
	"net/http"

	"github.com/danielgtaylor/huma/v2"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/state/recovery"
)

type approveInput struct {
	WriteInput
	Body core.ApproveRequest
}

func (s *server) registerRecovery(api huma.API) {
	huma.Register(api, op(http.MethodGet, "/v1/recovery", "show-recovery", "Differences between running instances and the restored state"),
		func(ctx context.Context, _ *struct{}) (*output[core.RecoveryView], error) {
			v, err := recovery.Show(s.State.View())
			if err != nil {
				return nil, s.problem(ctx, err)
			}
			v.LostSecrets = s.lostSecrets(s.State.View())
			return &output[core.RecoveryView]{Body: v}, nil
		})
	huma.Register(api, op(http.MethodPost, "/v1/recovery/approve", "approve-recovery", "Approve a recovery, after which the restored cluster makes changes"),
		func(ctx context.Context, in *approveInput) (*output[core.Receipt], error) {
			return receipt(ctx, s, func() (core.Receipt, error) {
				return recovery.Approve(ctx, s.State, s.meta(ctx, in.WriteInput, "recovery.approve"), in.Body, s.Now)
			})
		})
}
