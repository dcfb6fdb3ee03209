package docker

import (
	"context"
	"errors"
	"os"
	"regexp"
	"strings"

	"github.com/distribution/reference"
	"github.com/moby/moby/api/types/image"
	"github.com/moby/moby/client"
	"github.com/opencontainers/go-digest"

	"github.com/instarhq/instar/sdk"
)

// podmanLocal is the host in Podman's names of images that were built or loaded. Unlike dockerd, Podman gives them
// digests, too.
const podmanLocal = "localhost"

var digestRE = regexp.MustCompile(`^sha256:[0-9a-f]{64}$`)

// source is an artifact's source: an image's id, the path of an archive, or a name with a tag, a digest or both.
type source struct {
	id   string          // "sha256:…"
	ref  reference.Named // nil for an id or a path
	path string
}

// parse parses a source like Docker: a name without a registry is at Docker Hub, and a name without a tag has the tag
// latest.
func parse(text string) (source, error) {
	switch {
	case text == "":
		return source{}, sdk.InvalidConfig("artifact.source",
			"required: the name or id of an image (example: registry.example/web:1.2)")
	case strings.HasPrefix(text, "/"):
		return source{path: text}, nil
	case digestRE.MatchString(text):
		return source{id: text}, nil
	case strings.HasPrefix(text, "sha256:"):
		return source{}, sdk.InvalidConfig("artifact.source",
			"%q is not a valid image id: it needs sha256: and 64 hexadecimal digits", text)
	}
	ref, err := reference.ParseNormalizedNamed(text)
	if err != nil {
		return source{}, sdk.InvalidConfig("artifact.source",
			"%q is not a valid image name (example: registry.example/web:1.2): %w", text, err)
	}
	if d, ok := ref.(reference.Digested); ok && !digestRE.MatchString(d.Digest().String()) {
		return source{}, sdk.InvalidConfig("artifact.source", "%q: only sha256 digests are supported", text)
	}
	return source{ref: reference.TagNameOnly(ref)}, nil
}

// pinned returns the name with a digest instead of the tag.
func (s source) pinned(d string) string {
	return reference.FamiliarName(s.ref) + "@" + d
}

// Resolve implements shell.Target. An image of a registry is pinned by its current digest there, and an image that only
// the engine has by its id.
func (t *target) Resolve(ctx context.Context, a sdk.Artifact) (sdk.Artifact, error) {
	s, err := parse(a.Source)
	if err != nil {
		return sdk.Artifact{}, err
	}
	switch {
	case s.path != "":
		a.Digest, err = t.copyFromArchive(ctx, s.path)
	case s.ref != nil:
		a.Digest, err = t.digestOf(ctx, s)
	default:
		var img image.InspectResponse
		img, err = t.image(ctx, s.id)
		a.Digest = img.ID
	}
	if err != nil {
		return sdk.Artifact{}, err
	}
	if a.Checksum != "" && a.Checksum != a.Digest {
		return sdk.Artifact{}, sdk.InvalidConfig("artifact.checksum", "%s is %s, not %s", a.Source, a.Digest, a.Checksum)
	}
	if err := t.holdIfPresent(ctx, a.Digest); err != nil {
		return sdk.Artifact{}, err
	}
	if _, err := t.image(ctx, a.Digest); err == nil && !t.engineInfo().containerd {
		s = source{id: a.Digest} // no registry knows a classic id
	}
	return a, t.notePin(ctx, s, a.Digest, false)
}

// digestOf returns the current digest of an image in its registry. For an image that was built or loaded at the engine
// it returns the engine's id: a registry may have another image with the same name.
func (t *target) digestOf(ctx context.Context, s source) (string, error) {
	local, err := t.image(ctx, localName(s.ref))
	if err != nil && sdk.CodeOf(err) != sdk.CodeNotFound {
		return "", err
	}
	if d, ok := s.ref.(reference.Digested); ok && (local.ID != "" || t.hasCopyOf(s, d.Digest().String())) {
		return d.Digest().String(), nil // the name has the digest
	}
	if local.ID != "" {
		only, doubt, err := t.isOnlyHere(ctx, s.ref, local)
		switch {
		case err != nil:
			return "", err
		case doubt != nil:
			sdk.Warn(ctx, "%s is the local image %s of node %s; the registry may have another one, but it does not answer: %v",
				reference.FamiliarString(s.ref), local.ID, t.nodeName(), doubt)
			return local.ID, nil
		case only:
			t.warnOfOtherImage(ctx, s.ref, local.ID)
			return local.ID, nil
		}
	}
	auth, err := t.authFor(ctx, s.ref)
	if err != nil {
		return "", err
	}
	remote, err := t.askRegistry(ctx, s.ref, auth)
	switch {
	case err == nil:
		return remote, nil
	case local.ID == "", ctx.Err() != nil, errors.Is(err, errPlatform):
		return "", err
	case sdk.CodeOf(err) == sdk.CodeNotFound && (auth == "" || !errors.Is(err, errDenied)):
		return local.ID, nil // no registry has it; but wrong credentials must not select an old image
	}
	return "", hint(err, "; the engine has an image with that name: to use it, write its id "+local.ID)
}

// hint adds advice to the message of an error, and keeps its code.
func hint(err error, advice string) error {
	var typed *sdk.Error
	if !errors.As(err, &typed) {
		return err
	}
	hinted := *typed
	hinted.Message += advice
	return &hinted
}

// localName returns the name by which the engine finds an image.
func localName(ref reference.Named) string {
	if d, ok := ref.(reference.Digested); ok {
		return reference.FamiliarName(ref) + "@" + d.Digest().String()
	}
	return reference.FamiliarString(ref)
}

// askRegistry returns the current digest of a name in its registry.
func (t *target) askRegistry(ctx context.Context, ref reference.Named, auth string) (string, error) {
	info, err := t.currentEngineInfo(ctx)
	if err != nil {
		return "", err
	}
	if d, ok := t.askByHead(ctx, ref, info); ok {
		if !info.podman {
			return d, nil
		}
		// Podman may have mirrors and aliases of which the driver does not know. So it must have pulled this digest.
		if _, err := t.image(ctx, source{ref: ref}.pinned(d)); err == nil {
			return d, nil
		}
	}
	if info.podman {
		return t.askByPull(ctx, ref) // Podman can get the digest only by pulling
	}
	var d digest.Digest
	err = t.engine.call(ctx, registryTimeout, "ask the registry for "+reference.FamiliarString(ref),
		func(ctx context.Context, api *client.Client) error {
			result, err := api.DistributionInspect(ctx, localName(ref),
				client.DistributionInspectOptions{EncodedRegistryAuth: auth})
			if err != nil && errors.Is(ctx.Err(), context.DeadlineExceeded) { // the engine has just answered other calls
				return sdk.Unavailable(retryAfter, "%s has not answered the engine within %s; if the engine uses a proxy, "+
					"check that, too", reference.Domain(ref), registryTimeout)
			}
			d = result.Descriptor.Digest
			return err
		})
	if err != nil {
		return "", t.explainRegistry(ref, err)
	}
	if !digestRE.MatchString(d.String()) {
		return "", sdk.Unavailable(retryAfter, "the registry returns an invalid digest for %s: %q",
			reference.FamiliarString(ref), d)
	}
	return d.String(), nil
}

// image reads one of the engine's images by name or id.
func (t *target) image(ctx context.Context, name string) (image.InspectResponse, error) {
	var img image.InspectResponse
	err := t.engine.call(ctx, readTimeout, "look for image "+name, func(ctx context.Context, api *client.Client) error {
		result, err := api.ImageInspect(ctx, name)
		img = result.InspectResponse
		return err
	})
	if err == nil && !strings.HasPrefix(img.ID, "sha256:") && img.ID != "" {
		img.ID = "sha256:" + img.ID // Podman's
	}
	return img, err
}

// Fetch implements shell.Target.
func (t *target) Fetch(ctx context.Context, a sdk.Artifact, progress func(sdk.FetchProgress)) error {
	_, err := t.fetch(ctx, a, progress)
	return err
}

// fetch loads or pulls an image if necessary and holds it. It returns its name or id for creating containers.
func (t *target) fetch(ctx context.Context, a sdk.Artifact, progress func(sdk.FetchProgress)) (string, error) {
	s, err := parse(a.Source)
	if err != nil {
		return "", err
	}
	name, err := t.pullIfMissing(ctx, s, a, progress)
	if err != nil {
		return "", err
	}
	if name == a.Digest && !t.engineInfo().containerd {
		s = source{id: name}
	}
	if err := t.notePin(ctx, s, a.Digest, true); err != nil {
		return "", err
	}
	return name, t.hold(ctx, a.Digest, name)
}

// otherStore is advice for a local image that is missing.
const otherStore = "; an image has another id in Docker's other image store, so after a change of the store load it " +
	"and apply again"

// pullIfMissing gives the engine an image that it lacks: from the driver's copy, or else from the source.
func (t *target) pullIfMissing(
	ctx context.Context, s source, a sdk.Artifact, progress func(sdk.FetchProgress),
) (string, error) {
	if !digestRE.MatchString(a.Digest) {
		return "", sdk.InvalidConfig("artifact.digest", "%q is not pinned: Resolve does that", a.Digest)
	}
	unlock, err := t.pulls.Lock(ctx, a.Digest)
	if err != nil {
		return "", err
	}
	defer unlock()
	if name, err := t.present(ctx, s, a.Digest); err == nil || sdk.CodeOf(err) != sdk.CodeNotFound {
		return name, err
	}
	if s.path != "" && !t.copies.Has(digest.Digest(a.Digest)) {
		if _, err := t.copyFromArchive(ctx, s.path); err != nil {
			return "", sdk.NotFound("this node has no copy of image %s: %v", a.Digest, err) // another node may have one
		}
	}
	switch err := t.load(ctx, a.Digest); {
	case err == nil:
		return t.present(ctx, s, a.Digest)
	case s.id != "" && sdk.CodeOf(err) == sdk.CodeNotFound:
		return "", sdk.NotFound("the engine has no image %s: build or load it again%s", a.Digest, otherStore)
	case s.ref == nil:
		return "", err
	case sdk.CodeOf(err) != sdk.CodeNotFound:
		t.logger.Warn("cannot load the copy of an image; pulling it", "image", a.Digest, "error", err)
	}
	name := s.pinned(a.Digest)
	if err := t.noteImage(a.Digest, name); err != nil {
		return "", err
	}
	if err := t.pull(ctx, s.ref, name, progress); err != nil {
		if ctx.Err() == nil {
			// a user may load the image now; if this fails, Prune removes the note
			_ = os.Remove(t.digestFile(imagesDir, a.Digest))
		}
		if sdk.CodeOf(err) == sdk.CodeNotFound {
			return "", sdk.NotFound("%w; if it was a local image, build or load it again%s", err, otherStore)
		}
		return "", err
	}
	// Again, because Prune may have removed it in between.
	if err := t.noteImage(a.Digest, name); err != nil {
		return "", err
	}
	return t.present(ctx, s, a.Digest)
}

// present returns the name or id of an image if the engine has it.
func (t *target) present(ctx context.Context, s source, d string) (string, error) {
	if s.ref != nil {
		name := s.pinned(d)
		if _, err := t.image(ctx, name); err == nil || sdk.CodeOf(err) != sdk.CodeNotFound {
			return name, err
		}
	}
	img, err := t.imageByDigest(ctx, d)
	return img.ID, err
}

// imageByDigest reads an image by its id, or by its hold. The classic store forgets the digest of a pulled image when a
// user removes its tag.
func (t *target) imageByDigest(ctx context.Context, d string) (image.InspectResponse, error) {
	img, err := t.image(ctx, d)
	if sdk.CodeOf(err) != sdk.CodeNotFound {
		return img, err
	}
	if held, heldErr := t.image(ctx, t.holdName(d)); sdk.CodeOf(heldErr) != sdk.CodeNotFound {
		return held, heldErr
	}
	return img, err
}
