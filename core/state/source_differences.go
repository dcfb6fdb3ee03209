package state

import (
	"fmt"

	"github.com/instarhq/instar/core"
)

// SettingsOf returns the scale and patch blocks of a service; nil: it has none.
func SettingsOf(r Reader, service string) (scale *core.ScaleSpec, patch *core.PatchSpec) {
	if s, is := Scalings.Get(r, service); is {
		scale = &s.Spec
	}
	if p, is := Patchings.Get(r, service); is {
		patch = &p.Spec
	}
	return scale, patch
}

// DesiredService returns the desired state of a service as a declaration; false if it has no desired revision. If a
// patch has followed newer versions, the artifact is the declared one.
func DesiredService(r Reader, service string) (core.Declared, bool) {
	svc, _ := Services.Get(r, service)
	revision, exists := Revisions.Get(r, core.RevisionID(service, svc.Revision))
	d := core.Declared{Name: service, Count: svc.Count, Spec: revision.Spec, IgnoreErrors: svc.IgnoreErrors}
	d.Scale, d.Patch = SettingsOf(r, service)
	if patched, kept := PatchedVersion(r, service); kept {
		d.Spec.Artifact.Source = patched.Declared
	}
	return d, exists && !svc.Deleting
}

// ServiceResult returns the Result of a source's declaration of a service. It leaves out the count, and what changes
// without a declaration: the content of the artifact, the values of secrets, and the revisions that the service calls.
func ServiceResult(d *core.Declared) core.Digest {
	bare := core.Declared{Spec: d.Spec.WithoutPins(), Scale: d.Scale, Patch: d.Patch, IgnoreErrors: d.IgnoreErrors}
	bare.Spec.Artifact = bare.Spec.Artifact.Origin()
	bare.Spec.Artifact.Digest, bare.Spec.Secrets = "", nil
	for _, pin := range d.Spec.Secrets {
		pin.Number, pin.ID = 0, ""
		bare.Spec.Secrets = append(bare.Spec.Secrets, pin)
	}
	digest, _ := core.DigestJSON(bare) // it was read from JSON
	return digest
}

// EnvironmentResult returns the Result of a source's declaration of an environment.
func EnvironmentResult(services []string, previewHost string) core.Digest {
	return core.DigestBytes(fmt.Appendf(nil, "%q %q", services, previewHost))
}

// differences returns the services and environments whose desired state is not what a commit declares.
func differences(r Reader, applied *core.AppliedCommit) (out []core.SourceDifference) {
	for i := range applied.Declarations {
		d, message := &applied.Declarations[i], ""
		switch d.Kind {
		case core.KindService:
			message = serviceDifference(r, d)
		case core.KindEnvironment:
			message = environmentDifference(r, d)
		}
		if message != "" {
			out = append(out, core.SourceDifference{Kind: d.Kind, Name: d.Name, Message: message})
		}
	}
	return out
}

func serviceDifference(r Reader, d *core.SourceDeclaration) string {
	svc, exists := Services.Get(r, d.Name)
	if !exists || svc.Deleting {
		return "it was deleted"
	}
	if desired, has := DesiredService(r, d.Name); has && ServiceResult(&desired) == d.Result {
		if d.Count != nil && *d.Count != svc.Count {
			return fmt.Sprintf("its count is %d, not %d", svc.Count, *d.Count)
		}
		return ""
	}
	switch newest, _ := Rollouts.Get(r, core.RolloutID(d.Name, svc.Rollouts)); {
	case newest.Number != 0 && newest.To != svc.Revision:
		return fmt.Sprintf("rollout %s has failed or was aborted", newest.ID())
	case newest.Kind == core.RolloutRollback:
		return fmt.Sprintf("it was rolled back to revision %d", svc.Revision)
	}
	return fmt.Sprintf("it was changed, and has revision %d", svc.Revision)
}

func environmentDifference(r Reader, d *core.SourceDeclaration) string {
	switch is, exists := Environments.Get(r, d.Name); {
	case !exists:
		return "it was removed"
	case EnvironmentResult(is.Services, is.PreviewHost) != d.Result:
		return "it has other services, or another preview host"
	}
	return ""
}
