package state

import (
	"iter"

	"github.com/instarhq/instar/core"
)

// PatchedVersion returns the version that replaces the declared one of a service.
func PatchedVersion(r Reader, service string) (core.Patched, bool) {
	p, _ := Patchings.Get(r, service)
	if p.Patched == nil {
		return core.Patched{}, false
	}
	svc, _ := Services.Get(r, service)
	desired, _ := Revisions.Get(r, core.RevisionID(service, svc.Revision))
	source := desired.Spec.Artifact.Source

	// If the second of two patches is taken back, the first one stays. The declared version would be a downgrade.
	isPatched := source == p.Patched.Source || source == p.Patched.Previous
	return core.Patched{Declared: p.Patched.Declared, Source: source}, isPatched && source != ""
}

// NewerOf returns the newer artifact that the source of a service has named, and the revision that it would replace.
// It returns nil if there is none, or if the service has got another artifact since the source was asked.
func NewerOf(r Reader, p *core.Patching) (*core.NewerArtifact, core.Revision) {
	if p.Newer == nil || p.Spec.Updates == "" {
		return nil, core.Revision{}
	}
	svc, _ := Services.Get(r, p.Service)
	desired, _ := Revisions.Get(r, core.RevisionID(p.Service, svc.Revision))
	if svc.Deleting || desired.Spec.Artifact.Origin().Digest != p.Newer.Replaces {
		return nil, core.Revision{}
	}
	return p.Newer, desired
}

// ScannedArtifacts returns the artifacts that need an SBOM: those in use, and the newer ones that wait for their
// release. Those are not in use yet, so nodes do not copy them, and backups do not have them.
func ScannedArtifacts(r Reader) ArtifactSet {
	scanned := Artifacts(r)
	for driver, artifact := range waitingArtifacts(r) {
		scanned.add(driver, artifact)
	}
	return scanned
}

func waitingArtifacts(r Reader) iter.Seq2[string, core.Artifact] {
	return func(yield func(string, core.Artifact) bool) {
		for _, p := range Patchings.All(r) {
			newer, replaced := NewerOf(r, &p)
			waits := newer != nil && !newer.TakenBack && p.Spec.Updates == core.UpdatesRelease
			if waits && !yield(replaced.Spec.Compute.Driver, newer.Artifact) {
				return
			}
		}
	}
}
