package docker

import (
	"context"
	"errors"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/distribution/reference"
	"github.com/moby/moby/api/types/image"
	"oras.land/oras-go/v2/errdef"

	"github.com/instarhq/instar/sdk"
	"github.com/instarhq/instar/sdk/kit/registry"
)

// headTimeout limits a request for a digest that the driver sends to a registry itself. The node may be offline.
const headTimeout = 5 * time.Second

// dockerHub is the registry of names without one.
const dockerHub = "docker.io"

// origin says how an image came to the engine.
type origin int

const (
	originRegistry origin = iota // pulled from a registry, or pushed to one
	originEngine                 // built, imported or loaded
	originUnknown                // the containerd store gives every image a digest, so only the registry can tell
)

// originOf returns what the engine and the driver know about the origin of an image with a name.
func (t *target) originOf(ctx context.Context, ref reference.Named, img image.InspectResponse) (origin, error) {
	info, err := t.currentEngineInfo(ctx)
	if err != nil {
		return originUnknown, err
	}
	switch {
	case len(img.RepoDigests) == 0, info.podman && reference.Domain(ref) == podmanLocal:
		return originEngine, nil
	case !info.containerd, slices.ContainsFunc(img.RepoTags, isDigestName), t.isPublished(img.ID), wasPulledFrom(img, ref):
		return originRegistry, nil
	}
	return originUnknown, nil
}

// isDigestName reports whether a name has a digest. The containerd store lists such a name among the tags after a pull
// by digest.
func isDigestName(name string) bool { return strings.Contains(name, "@") }

// wasPulledFrom reports whether the engine has recorded a pull of an image from a repository. It needs API 1.53.
func wasPulledFrom(img image.InspectResponse, ref reference.Named) bool {
	return img.Identity != nil && slices.ContainsFunc(img.Identity.Pull, func(p image.PullIdentity) bool {
		from, err := reference.ParseNormalizedNamed(p.Repository)
		return err == nil && from.Name() == ref.Name()
	})
}

// isOnlyHere reports whether an image of the engine is not one of the registry of its name. If the origin is unknown
// and the registry does not answer, the image counts as a local one, and doubt is the registry's error.
func (t *target) isOnlyHere(
	ctx context.Context, ref reference.Named, img image.InspectResponse,
) (only bool, doubt, err error) {
	from, err := t.originOf(ctx, ref, img)
	if err != nil || from != originUnknown {
		return from == originEngine, nil, err
	}
	_, err = t.head(ctx, ref, img.ID)
	switch {
	case err == nil:
		// Remember it. Otherwise an outage of the registry would replace the current image of a tag by this one.
		return false, nil, t.touch(publishedDir, img.ID)
	case ctx.Err() != nil:
		return false, nil, context.Cause(ctx)
	case errors.Is(err, errdef.ErrNotFound), registry.IsDenied(err):
		return true, nil, nil // some registries answer 401 for a repository that does not exist
	}
	return true, err, nil
}

// warnOfOtherImage tells the operator if the registry has another image with the name of a local one.
func (t *target) warnOfOtherImage(ctx context.Context, ref reference.Named, id string) {
	info := t.engineInfo()
	domain := reference.Domain(ref)
	tagged, hasTag := ref.(reference.Tagged)
	// The classic store leaves no doubt about a local image, and its name means Docker Hub only by default.
	if !hasTag || domain == podmanLocal || domain == dockerHub && !info.containerd {
		return
	}
	if remote, err := t.head(ctx, ref, tagged.Tag()); err == nil && remote != id {
		name := reference.FamiliarString(ref)
		sdk.Warn(ctx,
			"%s is the local image %s of node %s, not the image of that name in the registry; to use that one, write %s@%s",
			name, id, t.nodeName(), name, remote)
	}
}

// head returns the digest that a registry has for a tag or a digest. It sends HEAD, which Docker Hub does not count as
// a pull. The engine would send GET.
func (t *target) head(ctx context.Context, ref reference.Named, tagOrDigest string) (string, error) {
	ctx, cancel := context.WithTimeout(ctx, headTimeout)
	defer cancel()
	repository, _, err := t.repository(ctx, ref, registry.Options{Once: true})
	if err != nil {
		return "", err
	}
	found, err := repository.Resolve(ctx, tagOrDigest)
	return found.Digest.String(), err
}

// askByHead returns the current digest of a name in its registry, or false if the engine must be asked.
func (t *target) askByHead(ctx context.Context, ref reference.Named, info engineInfo) (string, bool) {
	if reference.Domain(ref) == dockerHub && len(info.registries.insecure.Mirrors) > 0 {
		return "", false // the engine pulls from its mirror, which may have another image
	}
	name := localName(ref)
	_, version, byDigest := strings.Cut(name, "@")
	if !byDigest {
		version = name[strings.LastIndexByte(name, ':')+1:]
	}
	d, err := t.head(ctx, ref, version)
	if err != nil || !digestRE.MatchString(d) {
		t.logger.Debug("the registry gives the driver no digest; asking the engine", "image", name, "error", err)
		return "", false
	}
	return d, true
}

// isPublished reports whether the registry has had an image of the engine.
func (t *target) isPublished(id string) bool {
	_, err := os.Stat(t.digestFile(publishedDir, id))
	return err == nil
}

// forgetPublished removes the files of isPublished for images that the engine does not have any more.
func (t *target) forgetPublished(ctx context.Context) error {
	ids, err := t.digestsIn(publishedDir)
	for _, id := range ids {
		if _, missing := t.image(ctx, id); sdk.CodeOf(missing) == sdk.CodeNotFound {
			err = errors.Join(err, os.Remove(t.digestFile(publishedDir, id)))
		}
	}
	return err
}
