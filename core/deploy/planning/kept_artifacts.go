package planning

import (
	"fmt"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/decide/patch"
	"github.com/instarhq/instar/core/state"
)

// KeepPatched replaces the declared version of an artifact by the one from a patch, while the declaration is the same
// as before the patch. So applying it again does not undo the patch. A changed declaration or a rollback does.
func KeepPatched(r state.Reader, d *core.Declared) {
	if isPatchedVersion(r, d) {
		patched, _ := state.PatchedVersion(r, d.Name)
		d.Spec.Artifact.Source = patched.Source
	}
}

func isPatchedVersion(r state.Reader, d *core.Declared) bool {
	patched, kept := state.PatchedVersion(r, d.Name)
	if !kept || d.Spec.Artifact.Source != patched.Declared {
		return false
	}
	follows := d.Patch == nil || d.Patch.Follow != ""
	return follows && !d.NoPatch && d.Spec.Artifact.Checksum == ""
}

// KeepRunning gives a declaration whose artifact is pinned the artifact that the service has, if instar releases the
// newer ones of that source itself. Otherwise any change, such as one of env, would skip min_age, or bring back what
// was taken back. It returns a note for the plan.
func KeepRunning(r state.Reader, d *core.Declared, now time.Time) []string {
	settings := d.Patch
	if settings == nil && !d.NoPatch {
		_, settings = state.SettingsOf(r, d.Name)
	}
	if !patch.Releases(settings, &d.Spec) || patch.CheckSource(d.Spec.Artifact) != nil {
		return nil
	}

	running, isWorking := workingArtifact(r, d)
	pinned := d.Spec.Artifact.Origin()
	hasSameSource := pinned.Source == running.Source || isPatchedVersion(r, d)
	if !isWorking || !hasSameSource || pinned.Digest == running.Digest {
		return nil
	}

	var why string
	switch {
	case isTakenBack(r, d.Name, pinned.Digest, now):
		why = "was taken back; to release it nevertheless, name its digest in source"
	case settings.Wait() > 0:
		why = fmt.Sprintf(`waits for min_age (%s); to release it now, set min_age = "0s"`, settings.WaitText())
	default:
		return nil
	}
	d.Spec.Artifact = running
	return []string{fmt.Sprintf("it keeps %s: the newer %s %s", running.Digest.Short(), patch.DescribeNewer(pinned), why)}
}

// workingArtifact returns the artifact of a service's desired revision, as its source has named it. It returns false if
// that revision is not worth keeping: then an apply must be able to bring a corrected artifact.
func workingArtifact(r state.Reader, d *core.Declared) (core.Artifact, bool) {
	svc, _ := state.Services.Get(r, d.Name)
	desired, exists := state.Revisions.Get(r, core.RevisionID(d.Name, svc.Revision))
	if !exists || svc.Active == 0 {
		return core.Artifact{}, false
	}

	newest, _ := state.Rollouts.Get(r, core.RolloutID(d.Name, svc.Rollouts))
	hasFailed := newest.To == desired.Number && newest.Result().IsFailure()
	return desired.Spec.Artifact.Origin(), !hasFailed && desired.Spec.Compute.Driver == d.Spec.Compute.Driver
}

// isTakenBack also knows what the service's history no longer has.
func isTakenBack(r state.Reader, service string, digest core.Digest, now time.Time) bool {
	p, _ := state.Patchings.Get(r, service)
	isRemembered := p.Newer != nil && p.Newer.TakenBack && p.Newer.Artifact.Digest == digest
	return isRemembered || StaysBack(r, service, digest, now)
}
