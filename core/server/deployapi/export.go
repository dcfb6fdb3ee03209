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
	if e := state.EnsembleNamed(v, in.Service); e != nil {
		in.Service = e.Members()[0]
	}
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
	isDerived := d.Spec.Artifact.IsDerived()
	d.Spec.Artifact = d.Spec.Artifact.Origin()
	if needsChecksum(v, &d, out.Revision) {
		d.Spec.Artifact.Checksum = cmp.Or(d.Spec.Artifact.Checksum, string(d.Spec.Artifact.Digest))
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
	if isDerived {
		out.Warnings = append(out.Warnings, "a patch has derived the artifact of this revision, and the text names its "+
			"parent: only a service that has the patch keeps it")
	}
	return out, nil
}

// needsChecksum reports whether the source alone does not identify the artifact of a revision: the next upload gets the
// same source, or a later revision has found other content there.
func needsChecksum(r state.Reader, d *core.Declared, number int) bool {
	artifact := d.Spec.Artifact
	if svc, _ := state.Services.Get(r, d.Name); number == svc.Revision {
		follows := d.Patch != nil && d.Patch.Follow != "" // this excludes a checksum
		return artifact.IsUploaded() && !follows
	}

	for _, later := range state.Revisions.By(r, state.ByService, d.Name) {
		found := later.Spec.Artifact.Origin()
		isChanged := found.Source == artifact.Source && found.Digest != artifact.Digest
		if later.Number > number && isChanged {
			return true
		}
	}
	return artifact.IsUploaded()
}
