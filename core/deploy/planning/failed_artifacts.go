package planning

import (
	"slices"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/decide/patch"
	"github.com/instarhq/instar/core/state"
)

// WasTakenBack reports whether automatic patches must leave an artifact alone, because a service has had it and has
// gone back. What has failed on one member of an ensemble must not reach the next.
func WasTakenBack(r state.Reader, service string, digest core.Digest, now time.Time) bool {
	return slices.ContainsFunc(append(state.EnsembleOf(r, service).Members(), service), func(name string) bool {
		if hasFailed(r, name, digest) {
			return true
		}

		outages := OutagesOf(r, name, digest)
		if len(outages) == 0 {
			return hasReturnedFrom(r, name, digest)
		}
		return len(outages) > patch.Retries || now.Before(outages[0].EndedAt.Add(patch.RetryAfter))
	})
}

// StaysBack is WasTakenBack without the artifacts that only wait for their next attempt after an outage.
func StaysBack(r state.Reader, service string, digest core.Digest, now time.Time) bool {
	return WasTakenBack(r, service, digest, now.Add(patch.RetryAfter))
}

// OutagesOf returns the latest rollouts of an artifact, newest first, as far as each has met an outage.
func OutagesOf(r state.Reader, service string, digest core.Digest) []core.Rollout {
	var tries []core.Rollout
	for _, rollout := range state.Rollouts.By(r, state.ByService, service) {
		rev, _ := state.Revisions.Get(r, core.RevisionID(service, rollout.To))
		if rev.Spec.Artifact.Digest == digest {
			tries = append(tries, rollout)
		}
	}

	slices.SortFunc(tries, func(a, b core.Rollout) int { return b.Number - a.Number })
	if other := slices.IndexFunc(tries, func(try core.Rollout) bool { return !try.HasMetOutage() }); other >= 0 {
		return tries[:other]
	}
	return tries
}

// hasReturnedFrom reports whether a service has got an artifact after its current one. It then has returned to the
// current one, in whichever way: a rollback, an abort, a checkpoint, or an apply of the earlier declaration.
func hasReturnedFrom(r state.Reader, service string, digest core.Digest) bool {
	svc, _ := state.Services.Get(r, service)
	current, _ := state.Revisions.Get(r, core.RevisionID(service, svc.Active))
	hadCurrent := false
	for number := 1; number <= svc.Revisions; number++ {
		rev, _ := state.Revisions.Get(r, core.RevisionID(service, number))
		if rev.Spec.Artifact.Digest == digest {
			return hadCurrent
		}
		hadCurrent = hadCurrent || rev.Spec.Artifact.Digest == current.Spec.Artifact.Digest
	}
	return false
}

// hasFailed reports whether a service was rolled back from an artifact, automatically or by an operator. An
// outage of something else is no failure.
func hasFailed(r state.Reader, service string, digest core.Digest) bool {
	for _, p := range state.Patches.All(r) {
		if slices.ContainsFunc(p.Steps, func(s core.PatchStep) bool {
			isFinal := s.State == core.StepFailed && !s.Retry
			return isFinal && s.Service == service && s.To.Digest == digest
		}) {
			return true
		}
	}
	for _, rollout := range state.Rollouts.By(r, state.ByService, service) {
		left := 0
		switch {
		case rollout.Kind == core.RolloutRollback:
			left = rollout.From
		case rollout.Result().IsFailure() && !rollout.HasMetOutage():
			left = rollout.To
		}
		if rev, ok := state.Revisions.Get(r, core.RevisionID(service, left)); ok && rev.Spec.Artifact.Digest == digest {
			return true
		}
	}
	return false
}
