package deploy

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/instarhq/instar/cmd/instar/internal/deploy/build"
	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/platform/dockerfile"
)

// readInputs returns what an image is built from, and sets its baseImages. An error says why the inputs are unknown.
func (b *builder) readInputs(ctx context.Context, image *imageBuild) (core.Built, error) {
	image.baseImages = nil
	return image.Describe(ctx, b.engine, func(named dockerfile.Image) (build.Base, error) {
		base, err := b.findBase(ctx, image, named)
		image.baseImages = append(image.baseImages, base)
		return base, err
	})
}

func (b *builder) findBase(ctx context.Context, image *imageBuild, named dockerfile.Image) (build.Base, error) {
	for _, other := range image.bases {
		if other.isFromSource && build.IsSameImage(other.Tag, named.Name) {
			return other.asBase()
		}
	}

	if b.engine != nil {
		base, err := b.engine.FindBase(ctx, &image.Job, named, func() { b.say(image, "pulling %s", named.Name) })
		if err == nil {
			return base, nil
		}
		if image.result == nil {
			b.say(image, "it is unknown whether the base image %s has changed: %v", named.Name, err)
		}
	}

	// A registry that is down must not block a change of the count. But a new image may have another base.
	if image.result != nil {
		return build.Base{}, nil
	}
	return build.Base{Digest: image.users[0].recordedBase(named.Name, named.Architecture)}, nil
}

// asBase describes an image for the builds of the same command that read it.
func (b *imageBuild) asBase() (build.Base, error) {
	if b.built.Inputs == "" {
		return build.Base{}, fmt.Errorf("those of %s are unknown", b.name())
	}

	base, err := b.AsBase(b.built.Inputs, b.baseImages)
	base.Created = time.Now()
	if b.users[0].isKept {
		base.Created = b.users[0].revision.Created
	}
	return base, err
}

// recordedBase returns the digest that the desired revision has for a base image; empty: none.
func (u *imageUser) recordedBase(name, architecture string) core.Digest {
	for _, base := range u.revision.Built.BaseImages() {
		if base.Name == name && base.Architecture == architecture {
			return base.Digest
		}
	}
	return ""
}

// hasInputs reports whether the desired revision of a service was built from the current inputs of an image.
func (b *builder) hasInputs(ctx context.Context, image *imageBuild, user *imageUser) bool {
	had := user.revision.Built
	if had == nil || had.Inputs == "" || image.built.Inputs == "" {
		return false
	}
	if had.Inputs == image.built.Inputs {
		return true
	}

	// An earlier client has recorded only the files. A base image that is younger than the revision has surely changed.
	isYounger := func(base build.Base) bool { return base.Created.After(user.revision.Created) }
	if had.Bases != nil || slices.ContainsFunc(image.baseImages, isYounger) {
		return false
	}
	if earlier, err := image.EarlierInputs(ctx, image.built.Commit); err != nil || earlier != had.Inputs {
		return false
	}

	if len(image.baseImages) > 0 {
		b.say(image, "revision %d does not record its base images, so only their dates are compared", user.revision.Number)
	}
	return true
}

// nodesHaveImage reports whether the image of the desired revision still exists. A restore can leave a cluster without
// it, and an apply must mend that.
func (b *builder) nodesHaveImage(ctx context.Context, user *imageUser) bool {
	had := &user.revision.Spec
	if had.Compute.Driver != user.Spec.Compute.Driver || !had.Artifact.Origin().IsUploaded() {
		return false
	}
	if user.isWell {
		return true
	}

	asked := core.Declared{Name: user.firstService(), Spec: core.Spec{
		Artifact: user.currentArtifact(), Project: user.Spec.Project,
		Compute: core.Compute{Driver: user.Spec.Compute.Driver, Target: user.Spec.Compute.Target},
	}}
	images, err := b.api.DescribeImages(ctx, core.Set{Services: []core.Declared{asked}})
	image, isDescribed := images[asked.Name]
	return err == nil && isDescribed && image.Unknown == ""
}

// sayNewBases explains a release that no edit may have caused.
func (b *builder) sayNewBases(image *imageBuild) {
	user := image.users[0]
	for i, base := range image.built.BaseImages() {
		had := user.recordedBase(base.Name, base.Architecture)
		isBuiltHere := slices.ContainsFunc(image.bases, func(o *imageBuild) bool { return o.built.Inputs == base.Digest })
		if had == "" || had == base.Digest || isBuiltHere {
			continue
		}

		text := fmt.Sprintf("the base image %s differs from that of revision %d", base.Name, user.revision.Number)
		if image.baseImages[i].Created.Before(user.revision.Created) {
			text += fmt.Sprintf("; if this machine's is outdated: %s pull %s", b.engine.Program, base.Name)
		}
		b.say(image, "%s", text)
	}
}

// confirmInputs reads the inputs again after the build. If they have changed meanwhile, the image may have either
// version, and a record of one of them could hide a later release.
func (b *builder) confirmInputs(ctx context.Context, image *imageBuild) {
	before := image.built
	after, _ := b.readInputs(ctx, image) // then they are empty
	if after.Inputs == before.Inputs {
		return
	}

	b.say(image, "its inputs have changed during the build, or cannot be read, so the next apply builds it again")
	image.built = core.Built{}
	if after.Commit == before.Commit {
		image.built.Commit, image.built.Uncommitted = before.Commit, before.Uncommitted || after.Uncommitted
	}
}
