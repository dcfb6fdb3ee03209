package planning

import (
	"slices"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/state"
)

// PutRevision stores the new revision of a plan.
func PutRevision(tx *state.Tx, d *core.Declared, sp *core.ServicePlan, now time.Time) {
	revision := core.Revision{
		Format: core.Format, Service: d.Name, Number: sp.To, Digest: sp.Digest, Spec: d.Spec, Created: now, Built: d.Built,
	}

	// A patch or a new secret does not change where the image comes from.
	before, _ := state.Revisions.Get(tx, core.RevisionID(d.Name, sp.From))
	if d.Built == nil && before.Spec.Artifact.Origin().Digest == d.Spec.Artifact.Origin().Digest {
		revision.Built = before.Built
	}

	for _, m := range d.Spec.Mounts {
		if !mountsConfig(&before.Spec, &m) {
			claimConfig(tx, &m)
		}
	}
	state.Revisions.Put(tx, core.RevisionID(d.Name, sp.To), revision)
}

// claimConfig writes a stored config again if only earlier revisions mount it. The leader may be deleting it with them
// at this moment, and the write lets only one of the two transactions commit.
func claimConfig(tx *state.Tx, m *core.Mount) {
	id := core.ConfigID(m.Config, m.Digest)
	if isNew := state.Configs.Created(tx, id) > tx.Seq(); isNew {
		return
	}
	for name, svc := range state.Services.All(tx) {
		desired, _ := state.Revisions.Get(tx, core.RevisionID(name, svc.Revision))
		if !svc.Deleting && mountsConfig(&desired.Spec, m) {
			return
		}
	}

	if config, exists := state.Configs.Get(tx, id); exists {
		state.Configs.Put(tx, id, config)
	}
}

func mountsConfig(s *core.Spec, m *core.Mount) bool {
	return slices.ContainsFunc(s.Mounts, func(o core.Mount) bool { return o.Config == m.Config && o.Digest == m.Digest })
}
