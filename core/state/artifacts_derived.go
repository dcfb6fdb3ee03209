package state

import "github.com/instarhq/instar/core"

// DerivedOrDeclared returns the artifact that a declaration means: the one that a patch has derived from the declared
// one, if the nodes still keep it.
func DerivedOrDeclared(r Reader, d *core.Declared) core.Artifact {
	declared := d.Spec.Artifact.Origin() // an earlier attempt of the change may have replaced it
	if declared.Checksum != "" {
		return declared
	}

	if had, found := findDerived(r, d.Name, d.Spec.Compute.Driver, declared.Digest); found {
		declared.Digest, declared.Parent, declared.DerivedSource = had.Digest, had.Parent, had.DerivedSource
	}
	return declared
}

func findDerived(r Reader, service, driver string, parent core.Digest) (core.Artifact, bool) {
	svc, _ := Services.Get(r, service)
	if current, found := firstWithOrigin(r, service, []int{svc.Revision, svc.Active}, driver, parent); found {
		return current, true // also the parent itself, after a rollback
	}

	isBlocked := func(digest core.Digest) bool { return Blocked.Seq(r, core.BillID(driver, digest)) != 0 }
	lastServed := func(svc *core.Service) (_ core.Artifact, isUsable bool) {
		_, served, _ := recentDeploys(r, svc)
		had, _ := firstWithOrigin(r, svc.Name, served, driver, parent)
		return had, had.IsDerived() && !isBlocked(had.Digest)
	}

	// The patch of another service counts only if the parent would be refused.
	if had, isUsable := lastServed(&svc); isUsable || !isBlocked(parent) {
		return had, isUsable
	}
	for _, other := range Services.All(r) {
		if had, isUsable := lastServed(&other); isUsable && !other.Deleting {
			return had, true
		}
	}
	return core.Artifact{}, false
}

// firstWithOrigin returns the artifact of the first of some revisions that has a digest, or is derived from it.
func firstWithOrigin(r Reader, service string, numbers []int, driver string, origin core.Digest) (core.Artifact, bool) {
	for _, number := range numbers {
		rev, _ := Revisions.Get(r, core.RevisionID(service, number))
		if rev.Spec.Compute.Driver == driver && rev.Spec.Artifact.Origin().Digest == origin {
			return rev.Spec.Artifact, true
		}
	}
	return core.Artifact{}, false
}
