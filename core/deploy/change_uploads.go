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
		if !state.ComputeCan(a.r, d.Spec.Compute.Driver, core.CapUploads) || a.engine.uploads == nil {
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

// earlierUpload returns the artifact of a declaration that names an upload of its service, as an exported declaration
// does, or the id of such an image. Uploads share their source, so only a checksum selects another one than that of the
// desired or serving revision.
func earlierUpload(r state.Reader, d *core.Declared) (core.Artifact, bool) {
	artifact := d.Spec.Artifact
	svc, _ := state.Services.Get(r, d.Name)
	numbers := []int{svc.Revision, svc.Active}
	if artifact.IsUploaded() && artifact.Checksum != "" {
		numbers = append(numbers, keptRevisions(r, d.Name)...)
	}

	for _, number := range numbers {
		revision, _ := state.Revisions.Get(r, core.RevisionID(d.Name, number))
		had := revision.Spec.Artifact.Origin()
		isNamed := artifact.Source == had.Source || artifact.Source == string(had.Digest)
		if !had.IsUploaded() || !isNamed || revision.Spec.Compute.Driver != d.Spec.Compute.Driver {
			continue
		}
		switch artifact.Checksum {
		case "":
			had.Checksum = ""
			return had, true
		case string(had.Digest):
			return had, true // the checksum of an export causes no rollout
		}
	}
	return artifact, false
}

// keptRevisions returns the revisions of a service whose artifacts the nodes keep.
func keptRevisions(r state.Reader, service string) (numbers []int) {
	kept := state.RollbackArtifacts(r)
	for _, revision := range state.Revisions.By(r, state.ByService, service) {
		if _, ok := kept[revision.Spec.Compute.Driver][revision.Spec.Artifact.Digest]; ok {
			numbers = append(numbers, revision.Number)
		}
	}
	return numbers
}

// warnOfOtherUploads warns if a declaration may mean another upload than the chosen one.
func warnOfOtherUploads(r state.Reader, d *core.Declared, chosen core.Artifact) []string {
	if d.Spec.Artifact.Checksum != "" {
		return nil
	}
	for _, revision := range state.Revisions.By(r, state.ByService, d.Name) {
		had := revision.Spec.Artifact.Origin()
		if had.Source == d.Spec.Artifact.Source && had.Digest != chosen.Digest {
			return []string{"several uploads are named " + had.Source + ", and this takes the files of the current one; " +
				"`instar export " + d.Name + " -revision N` has the checksum that selects those of revision N"}
		}
	}
	return nil
}
