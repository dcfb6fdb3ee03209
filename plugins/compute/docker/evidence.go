package docker

import (
	"context"
	"errors"
	"net/http"

	"github.com/distribution/reference"
	"github.com/opencontainers/go-digest"
	"oras.land/oras-go/v2/errdef"
	"oras.land/oras-go/v2/registry/remote/errcode"
	"oras.land/oras-go/v2/registry/remote/retry"

	"github.com/instarhq/instar/sdk"
	"github.com/instarhq/instar/sdk/kit/attached"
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
	repository, platform, err := t.repository(ctx, s.ref, retry.DefaultPolicy)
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
	answer, answered := errors.AsType[*errcode.ErrorResponse](err)
	switch {
	case err == nil, refused != nil:
		return refused
	case ctx.Err() != nil:
		return context.Cause(ctx)
	case answered && (answer.StatusCode == http.StatusUnauthorized || answer.StatusCode == http.StatusForbidden):
		return sdk.InvalidConfig("artifact.source",
			"%s denies access to the signatures and bills of materials of %s: check the credentials in "+
				"registry_config of the target: %w; %s",
			reference.Domain(s.ref), reference.FamiliarString(s.ref), err, credentialsHint)
	}
	return sdk.Unavailable(retryAfter, "read the signatures and bills of materials of %s: %w",
		reference.FamiliarString(s.ref), err)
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
