package deployapi

import (
	"cmp"
	"context"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/server/route"
	"github.com/instarhq/instar/core/state"
)

func (h Services) showEnsemble(_ context.Context, in *route.ServiceInput) (core.EnsembleView, error) {
	v, out := h.State.View(), core.EnsembleView{Name: in.Service}
	if state.CheckNotEnsemble(v, in.Service) == nil {
		return out, core.Errorf(core.CodeNotFound, "no ensemble named %q", in.Service).
			WithHint("`instar service list` lists the services")
	}

	for _, member := range state.ServicesNamed(v, in.Service) {
		svc, _ := state.Services.Get(v, member)
		out.Members = append(out.Members, h.Views.Service(v, svc))
		if svc.Count > 0 {
			out.Problem = cmp.Or(out.Problem, state.WhyMemberLags(v, member))
		}
	}
	return out, nil
}
