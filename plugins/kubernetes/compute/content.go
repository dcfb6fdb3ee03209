package compute

import (
	"archive/tar"
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"path"
	"runtime"
	"slices"
	"strings"
	"time"

	"github.com/opencontainers/go-digest"
	"github.com/opencontainers/image-spec/specs-go"
	oci "github.com/opencontainers/image-spec/specs-go/v1"
	corev1 "k8s.io/api/core/v1"
	"oras.land/oras-go/v2"
	"oras.land/oras-go/v2/content"
	"oras.land/oras-go/v2/errdef"

	"github.com/instarhq/instar/sdk"
	"github.com/instarhq/instar/sdk/kit/attached"
	"github.com/instarhq/instar/sdk/kit/registry"
)

// This file reads pinned images from their registry, because the kubelet does not export them.

// lookupTimeout leaves FindObstacle the time for its other calls.
const lookupTimeout = 10 * time.Second

func (d *Driver) openPinned(ctx context.Context, a sdk.Artifact) (*registry.Repository, error) {
	if digest.Digest(a.Digest).Validate() != nil {
		return nil, sdk.InvalidConfig("artifact.digest", "%q is not a valid digest: call Resolve first", a.Digest)
	}
	image, err := parseImage(a.Source)
	if err != nil {
		return nil, err
	}
	return d.openRepository(ctx, image)
}

// platform returns that of most nodes. The driver must be configured.
func (d *Driver) platform(ctx context.Context) oci.Platform {
	common := d.configured.Load().commonLabel(ctx, corev1.LabelArchStable)
	return oci.Platform{OS: "linux", Architecture: cmp.Or(common, runtime.GOARCH)}
}

// isImageGone reports whether the registry says so. An image that is named by digest may be visible only to the nodes.
func (d *Driver) isImageGone(ctx context.Context, a sdk.Artifact) bool {
	if strings.Contains(a.Source, "@") {
		return false
	}
	ctx, cancel := context.WithTimeout(ctx, lookupTimeout)
	defer cancel()
	repository, err := d.openPinned(ctx, a)
	if err != nil {
		return false
	}

	_, err = repository.Resolve(ctx, a.Digest)
	return err != nil && sdk.CodeOf(repository.Explain("the image "+a.Source, err)) == sdk.CodeNotFound
}

// FindEvidence implements sdk.EvidenceFinder.
func (d *Driver) FindEvidence(
	ctx context.Context, a sdk.Artifact, kinds []sdk.EvidenceKind, found func(sdk.Evidence) error,
) error {
	repository, err := d.openPinned(ctx, a)
	if err != nil {
		return err
	}

	var refused error // the caller's error, which must be returned unchanged
	search := attached.Search{Repository: repository, Missing: errdef.ErrNotFound, Kinds: kinds, Platform: d.platform(ctx)}
	search.Found = func(e sdk.Evidence) error {
		refused = found(e)
		return refused
	}
	err = search.Run(ctx, digest.Digest(a.Digest))
	if err == nil || refused != nil {
		return refused
	}
	return repository.Explain("the image "+a.Source, err)
}

// ReadContent implements sdk.ContentReader. It streams the image in the OCI layout, and stores nothing.
func (d *Driver) ReadContent(ctx context.Context, pinned string, w io.Writer) error {
	fetched, _ := d.sources.Load(pinned)
	source, ok := fetched.(string)
	if !ok {
		return sdk.NotFound("the image %s is not fetched", pinned)
	}
	repository, err := d.openPinned(ctx, sdk.Artifact{Source: source, Digest: pinned})
	if err != nil {
		return err
	}

	parts, err := listParts(ctx, repository, pinned, d.platform(ctx))
	if err != nil {
		return repository.Explain("the image "+source, err)
	}
	if err := writeLayout(ctx, repository, parts, tar.NewWriter(w)); err != nil {
		return repository.Explain("the image "+source, err)
	}
	return nil
}

// listParts returns the manifest of an image, its configuration and its layers. Of an index it takes the image for a
// platform, or else the first one for its operating system.
func listParts(
	ctx context.Context, from *registry.Repository, pinned string, p oci.Platform,
) ([]oci.Descriptor, error) {
	at, data, err := oras.FetchBytes(ctx, from, pinned, oras.DefaultFetchBytesOptions)
	if err != nil {
		return nil, err
	}
	var m struct {
		Config            oci.Descriptor
		Layers, Manifests []oci.Descriptor
	}
	if err := json.Unmarshal(data, &m); err != nil {
		return nil, err
	}
	if m.Config.Digest != "" {
		return append([]oci.Descriptor{at, m.Config}, m.Layers...), nil
	}

	isForeign := func(d oci.Descriptor) bool { return d.Platform == nil || d.Platform.OS != p.OS }
	images := slices.DeleteFunc(m.Manifests, isForeign)
	if len(images) == 0 {
		return nil, fmt.Errorf("%s has no image for %s", pinned, p.OS)
	}
	best := slices.IndexFunc(images, func(d oci.Descriptor) bool { return d.Platform.Architecture == p.Architecture })
	next := images[max(best, 0)].Digest
	if err := next.Validate(); err != nil {
		return nil, err
	}
	return listParts(ctx, from, next.String(), p)
}

func writeLayout(ctx context.Context, from *registry.Repository, parts []oci.Descriptor, to *tar.Writer) error {
	index := oci.Index{Versioned: specs.Versioned{SchemaVersion: 2}, Manifests: parts[:1]}
	if err := writeJSON(to, oci.ImageLayoutFile, oci.ImageLayout{Version: oci.ImageLayoutVersion}); err != nil {
		return err
	}
	if err := writeJSON(to, oci.ImageIndexFile, index); err != nil {
		return err
	}
	for _, dir := range []string{"blobs/", "blobs/sha256/"} {
		if err := to.WriteHeader(&tar.Header{Name: dir, Typeflag: tar.TypeDir, Mode: 0o755}); err != nil {
			return err
		}
	}

	written := map[digest.Digest]bool{}
	for _, part := range parts {
		if written[part.Digest] {
			continue
		}
		written[part.Digest] = true
		if err := copyPart(ctx, from, part, to); err != nil {
			return err
		}
	}
	return to.Close()
}

func copyPart(ctx context.Context, from *registry.Repository, part oci.Descriptor, to *tar.Writer) error {
	if err := part.Digest.Validate(); err != nil {
		return err
	}
	body, err := from.Fetch(ctx, part)
	if err != nil {
		return err
	}
	defer func() { _ = body.Close() }() // only read

	verified := content.NewVerifyReader(body, part)
	name := path.Join(oci.ImageBlobsDir, part.Digest.Algorithm().String(), part.Digest.Encoded())
	if err := writeFile(to, name, part.Size, verified); err != nil {
		return err
	}
	return verified.Verify()
}

func writeJSON(to *tar.Writer, name string, value any) error {
	data, err := json.Marshal(value)
	if err != nil {
		return err
	}
	return writeFile(to, name, int64(len(data)), bytes.NewReader(data))
}

func writeFile(to *tar.Writer, name string, size int64, data io.Reader) error {
	if err := to.WriteHeader(&tar.Header{Name: name, Size: size, Mode: 0o644}); err != nil {
		return err
	}
	_, err := io.Copy(to, data)
	return err
}
