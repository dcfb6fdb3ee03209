package deploy

import (
	"context"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/state"
)

// Uploads has the files that clients have sent to this node.
type Uploads interface {
	// PinUpload gives the upload of a service to its driver, and returns the artifact's digest and signatures.
	PinUpload(ctx context.Context, d *core.Declared) (core.Digest, []core.Signature, error)
}

// pinUploads replaces the artifact of each service that has an upload. It comes after pinArtifacts: a client repeats
// its plan for each source that the nodes lack, and joining the earlier uploads each time would be slow.
func pinUploads(ctx context.Context, a *attempt) error {
	a.origins, a.sentSignatures = map[string]string{}, map[core.Digest][]core.Signature{}
	for i := range a.Set.Services {
		d := &a.Set.Services[i]
		if d.Upload == nil {
			continue
		}
		if err := state.CheckLevel(a.r, "an upload", core.LevelResilience); err != nil {
			return err
		}
		if !d.Spec.Compute.TakesUploads() || a.engine.uploads == nil {
			return core.Errorf(core.CodeUnsupported, "service %q: driver %s takes no uploads", d.Name, d.Spec.Compute.Driver)
		}
		digest, signatures, err := a.engine.uploads.PinUpload(ctx, d)
		if want := d.Spec.Artifact.Checksum; err == nil && want != "" && want != string(digest) {
			err = core.Errorf(core.CodeInvalid, "artifact.checksum: the upload has %s, not %s", digest, want)
		}
		if err != nil {
			return pinError(d, err)
		}
		a.origins[d.Name] = "the artifact is uploaded from " + d.Spec.Artifact.Source + " of the client"
		a.sentSignatures[digest] = append(a.sentSignatures[digest], signatures...)
		d.Spec.Artifact.Source, d.Spec.Artifact.Digest, d.Upload = d.Upload.Source(d.Name), digest, nil
	}
	return nil
}

// earlierUpload returns the artifact of a declaration that names an upload of the service's desired or serving
// revision, as an exported declaration does, or the id of such an image.
func earlierUpload(r state.Reader, d *core.Declared) (core.Artifact, bool) {
	artifact := d.Spec.Artifact
	svc, _ := state.Services.Get(r, d.Name)
	for _, number := range []int{svc.Revision, svc.Active} {
		revision, _ := state.Revisions.Get(r, core.RevisionID(d.Name, number))
		had := revision.Spec.Artifact
		isNamed := artifact.Source == had.Source || artifact.Source == string(had.Digest)
		if had.IsUploaded() && isNamed && revision.Spec.Compute.Driver == d.Spec.Compute.Driver &&
			(artifact.Checksum == "" || artifact.Checksum == string(had.Digest)) {
			artifact.Source, artifact.Digest = had.Source, had.Digest
			return artifact, true
		}
	}
	return artifact, false
}
