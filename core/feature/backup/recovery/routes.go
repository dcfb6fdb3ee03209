package recovery

import (
	"context"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/server/route"
	"github.com/instarhq/instar/core/state"
)

type approveInput struct {
	route.WriteInput
	Body core.ApproveRequest
}

type resumeInput struct {
	route.WriteInput
	Body core.ResumeTargetsRequest
}

// API has the operations on a recovery. All fields are required.
type API struct {
	State *state.State
	// LostSecrets returns the names of the secrets that have a needed value without a key.
	LostSecrets func(*state.View) []string
	Now         func() time.Time
}

// Routes returns the operations.
func (a *API) Routes() []route.Route {
	return []route.Route{
		route.JSON(route.Operation{
			ID: "show-recovery", Path: "GET /v1/recovery",
			Summary: "Differences between running instances and the restored state",
			Roles:   route.Everyone, Scope: route.WholeCluster,
			Shows: []core.Kind{core.KindRecovery, core.KindFinding, core.KindIsolation},
		}, a.show),
		route.Write(route.Operation{
			ID: "approve-recovery", Path: "POST /v1/recovery/approve",
			Summary: "Approve a recovery, after which the restored cluster makes changes",
			Roles:   route.Admins, Scope: route.WholeCluster, Verb: core.VerbRecoveryApprove,
			DuringRecovery: true,
		}, func(ctx context.Context, meta core.Meta, in *approveInput) (core.Receipt, error) {
			return Approve(ctx, a.State, meta, in.Body, a.Now)
		}),
		route.Write(route.Operation{
			ID: "resume-targets", Path: "POST /v1/targets/resume",
			Summary: "Let a restored cluster change shared targets, because its original is gone",
			Roles:   route.Admins, Scope: route.WholeCluster, Verb: core.VerbTargetResume,
		}, func(ctx context.Context, meta core.Meta, in *resumeInput) (core.Receipt, error) {
			return Resume(ctx, a.State, meta, in.Body.Targets, a.Now())
		}),
	}
}

func (a *API) show(context.Context, *struct{}) (core.RecoveryView, error) {
	view := a.State.View()
	shown, err := Show(view)
	if err != nil {
		return core.RecoveryView{}, err
	}
	shown.LostSecrets = a.LostSecrets(view)
	return shown, nil
}
