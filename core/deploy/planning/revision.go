package planning

import (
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
	state.Revisions.Put(tx, core.RevisionID(d.Name, sp.To), revision)
}
