package deployapi

import (
	"cmp"
	"context"
	"slices"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/server/route"
	"github.com/instarhq/instar/core/spec"
	"github.com/instarhq/instar/core/state"
)

type exportInput struct {
	route.ServiceInput
	Revision int  `query:"revision" minimum:"0" doc:"A revision number; 0: the desired one"`
	Redact   bool `query:"redact" doc:"Hide the attributes that drivers mark as sensitive"`
}

func (h Services) export(_ context.Context, in *exportInput) (core.Export, error) {
	v := h.State.View()
	svc, err := state.Services.Find(v, in.Service)
	if err != nil {
		return core.Export{}, err
	}
	d, _ := state.DesiredService(v, in.Service)
	// A service whose first rollout has failed has no desired revision.
	out := core.Export{Service: in.Service, Revision: cmp.Or(in.Revision, svc.Revision, svc.Revisions)}
	if out.Revision != svc.Revision {
		revision, err := state.Revisions.Find(v, core.RevisionID(in.Service, out.Revision))
		if err != nil {
			return core.Export{}, err
		}
		d.Spec = revision.Spec
	}
	var configs []core.Config
	for _, m := range d.Spec.Mounts {
		config, err := state.Configs.Find(v, core.ConfigID(m.Config, m.Digest))
		if err != nil {
			return core.Export{}, err
		}
		if !slices.ContainsFunc(configs, func(c core.Config) bool { return c.Name == m.Config }) {
			configs = append(configs, config)
		}
	}
	out.HCL, out.Warnings = spec.Export(&d, configs, spec.ExportOptions{Schemas: schemas{v}, Redact: in.Redact})
	return out, nil
}
