package patching

import (
	"context"
	"time"

	"github.com/instarhq/instar/core/deploy/admission"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/deploy/planning"
	"github.com/instarhq/instar/core/state"
)

// checkMembersEvery is how often a patch of nodes looks at the members of ensembles. Their probes wake no patch.
const checkMembersEvery = 2 * time.Second

// replicasOf returns the other members of an ensemble if a service is its primary.
func replicasOf(r state.Reader, service string) (replicas []string) {
	e := planning.Turns(r, service)
	if e == nil || !e.Self.Primary {
		return nil
	}

	for _, m := range e.Others {
		if !m.Primary {
			replicas = append(replicas, m.Service)
		}
	}
	return replicas
}

func countPrimaries(r state.Reader, node string) (n int) {
	for _, e := range planning.MembersOn(r, node) {
		if e.Self.Primary {
			n++
		}
	}
	return n
}

// isUnready reports whether a service is a member of an ensemble, and not ready.
func isUnready(r state.Reader, service string) bool {
	e := planning.Turns(r, service)
	return e != nil && !e.Self.Ready
}

// instancesOfOthers returns the instances that are replaced together with that of a member that is too old. So the
// primary goes last, and hands over only once in each max_age.
func instancesOfOthers(r state.Reader, service string) (ids []string) {
	for _, m := range state.EnsembleMembers(r, state.EnsembleOf(r, service)) {
		isSettled := m.Instance.Reason == "" && state.CurrentRollout(r, m.Service) == ""
		if m.Service != service && m.Ready && isSettled {
			ids = append(ids, m.Instance.ID)
		}
	}
	return ids
}

// renewOthers gives the newer artifact of a member to the other members that have the same old one.
func (f *Feature) renewOthers(
	ctx context.Context, tx *state.Tx, meta core.Meta, old *core.Revision, next core.Artifact, found admission.Signatures,
) error {
	for _, member := range old.Spec.Ensemble.Members() {
		if member == old.Service {
			continue
		}

		rev, err := servingRevision(tx, member)
		if err != nil {
			return err
		}
		if rev.Spec.Artifact.Digest != old.Spec.Artifact.Digest {
			continue
		}
		if _, err := f.replaceArtifact(ctx, tx, meta, &rev, next, found); err != nil {
			return err
		}
	}
	return nil
}
