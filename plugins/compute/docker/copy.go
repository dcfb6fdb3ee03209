package docker

import (
	"context"
	"errors"
	"io"
	"io/fs"

	"github.com/distribution/reference"
	"github.com/opencontainers/go-digest"

	"github.com/instarhq/instar/sdk"
	"github.com/instarhq/instar/sdk/kit/nodefile"
	"github.com/instarhq/instar/sdk/kit/registry"
)

// A copy is an image in the driver's own store. An engine cannot replace it: the classic store and Podman forget the
// original manifest and layers, without which another node cannot verify the pinned digest.

var _ sdk.ArtifactKeeper = (*target)(nil)

// ExportArtifact implements sdk.ArtifactKeeper. The first export of an image makes the copy. That continues if the
// caller gives up, so a later call succeeds.
func (t *target) ExportArtifact(ctx context.Context, d string, w io.Writer) error {
	if digestRE.MatchString(d) && !t.copies.Has(digest.Digest(d)) {
		_, err := runDetached(ctx, t, func() (none struct{}, err error) {
			unlock, err := t.copying.Lock(ctx, d)
			if err != nil {
				return none, err
			}
			defer unlock()
			return none, t.makeCopy(t.Calls.Context(), d)
		})
		if err != nil {
			return err
		}
	}
	return t.copies.Export(digest.Digest(d), w)
}

// ImportArtifact implements sdk.ArtifactKeeper. The engine gets the image when an instance needs it.
func (t *target) ImportArtifact(ctx context.Context, d string, r io.Reader) error {
	info, err := t.currentEngineInfo(ctx)
	if err != nil {
		return err
	}
	return t.copies.Import(ctx, digest.Digest(d), r, info.registries.platform)
}

// makeCopy copies a pinned image from the engine if the digest is its id there, and otherwise from its registry.
func (t *target) makeCopy(ctx context.Context, d string) error {
	if t.copies.Has(digest.Digest(d)) {
		return nil
	}
	pin, isPinned := t.readPin(d)
	if !isPinned {
		return sdk.NotFound("this node has not fetched image %s", d)
	}
	_, err := t.image(ctx, d)
	if err == nil {
		err = t.copyFromEngine(ctx, d)
	}
	if ref, invalid := reference.ParseNamed(pin.Repository); err != nil && invalid == nil {
		_, err = fromAny(t.withMirrors(ctx, ref), func(name reference.Named) (struct{}, error) {
			return struct{}{}, t.copyFromRegistry(ctx, name, d)
		})
	}
	return err
}

func (t *target) copyFromEngine(ctx context.Context, d string) error {
	info, err := t.currentEngineInfo(ctx)
	if err != nil {
		return err
	}
	r, w := io.Pipe()
	defer func() { _ = r.Close() }() // ends the writer
	t.Calls.Go(func() { w.CloseWithError(t.ReadContent(ctx, d, w)) })
	return t.copies.AddSaved(ctx, digest.Digest(d), r, info.registries.platform)
}

func (t *target) copyFromRegistry(ctx context.Context, ref reference.Named, d string) error {
	repository, platform, err := t.repository(ctx, ref, registry.Options{Once: true}) // instard retries
	if err != nil {
		return err
	}
	err = t.copies.Download(ctx, digest.Digest(d), func(blob digest.Digest, isManifest bool) (io.ReadCloser, error) {
		fetch := repository.Blobs().FetchReference
		if isManifest {
			fetch = repository.FetchReference
		}
		_, body, err := fetch(ctx, blob.String())
		return body, err
	}, platform)

	name := source{ref: ref}.pinned(d)
	if registry.IsDenied(err) || sdk.CodeOf(err) == sdk.CodeInvalidConfig {
		return sdk.NotFound("copy %s from its registry: %v", name, err) // another node may have it
	}
	return repository.Explain("the image "+name, err)
}

// copyFromArchive copies the image of an archive on this node, and returns its digest.
func (t *target) copyFromArchive(ctx context.Context, path string) (string, error) {
	rule := sdk.SourceRuleOf(ctx)
	reader, err := nodefile.NewReader(nodefile.Rule{Private: rule.Private, Public: rule.Public})
	if err != nil {
		return "", err
	}
	file, _, err := reader.Open(path)
	if errors.Is(err, fs.ErrNotExist) {
		return "", sdk.NotFound("the image archive %s does not exist on this node", path)
	}
	if err != nil {
		return "", sdk.InvalidConfig("artifact.source", "cannot read the image archive %s: %w", path, err)
	}
	defer func() { _ = file.Close() }() // only read
	if stat, err := file.Stat(); err == nil && stat.IsDir() {
		return "", sdk.InvalidConfig("artifact.source", "%s is a directory: name an image, or the archive of one", path)
	}
	info, err := t.currentEngineInfo(ctx)
	if err != nil {
		return "", err
	}
	d, err := t.copies.AddArchive(ctx, file, info.registries.platform)
	return d.String(), err
}
