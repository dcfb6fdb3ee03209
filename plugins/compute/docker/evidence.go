package docker

import (
	"context"

	"github.com/distribution/reference"
	"github.com/opencontainers/go-digest"
	"oras.land/oras-go/v2/errdef"

	"github.com/instarhq/instar/sdk"
	"github.com/instarhq/instar/sdk/kit/attached"
	"github.com/instarhq/instar/sdk/kit/registry"
)

var _ sdk.EvidenceFinder = (*target)(nil)

// FindEvidence reads the evidence from the image's registry, because the engine does not have it. An image that exists
// only at the engine has no registry.
func (t *target) FindEvidence(
	ctx context.Context, a sdk.Artifact, kinds []sdk.EvidenceKind, found func(sdk.Evidence) error,
) error {
	s, err := parse(a.Source)
	if err != nil {
		return err
	}
	if !digestRE.MatchString(a.Digest) {
		return sdk.InvalidConfig("artifact.digest", "%q is not a valid digest: call Resolve first", a.Digest)
	}
	if s.ref == nil || reference.Domain(s.ref) == podmanLocal {
		return nil
	}
	if only, err := t.isPinnedLocally(ctx, s, a.Digest); err != nil || only {
		return err
	}
	repository, platform, err := t.repository(ctx, s.ref, registry.Options{})
	if err != nil {
		return err
	}
	var refused error // the caller's error, which must be returned unchanged
	search := attached.Search{Repository: repository, Kinds: kinds, Platform: platform, Missing: errdef.ErrNotFound}
	search.Found = func(e sdk.Evidence) error {
		refused = found(e)
		return refused
	}
	err = search.Run(ctx, digest.Digest(a.Digest))
	switch {
	case err == nil, refused != nil:
		return refused
	case ctx.Err() != nil:
		return context.Cause(ctx)
	}
	return repository.Explain("the signatures and bills of materials of "+reference.FamiliarString(s.ref), err)
}

// isPinnedLocally reports whether a pinned image exists only at the engine. Such an image is pinned by its id.
func (t *target) isPinnedLocally(ctx context.Context, s source, d string) (bool, error) {
	img, err := t.image(ctx, d)
	if sdk.CodeOf(err) == sdk.CodeNotFound {
		// It may be on another node, while this one has another build with that name.
		img, err = t.image(ctx, localName(s.ref))
	}
	if sdk.CodeOf(err) == sdk.CodeNotFound {
		return false, nil
	}
	if err != nil {
		return false, err
	}
	only, _, err := t.isOnlyHere(ctx, s.ref, img)
	return only, err
}
