package image

import (
	"context"
	"encoding/base64"
	"errors"
	"fmt"
	"io"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/opencontainers/go-digest"
	oci "github.com/opencontainers/image-spec/specs-go/v1"
	"oras.land/oras-go/v2/content"
	"oras.land/oras-go/v2/errdef"

	"github.com/instarhq/instar/sdk"
	"github.com/instarhq/instar/sdk/kit/nodefile"
	"github.com/instarhq/instar/sdk/kit/registry"
)

// Limits of what is read, because others may write to a registry.
const (
	maxSignature = 256 << 10
	maxAttached  = 200
)

// originPrefix begins the name of an empty file in the directory of an image. The rest is the checksum of a source that
// this node has unpacked to that image. Publishers sign such a compressed file or manifest, and not the image.
const originPrefix = "origin-"

func (s Store) recordOrigin(pinned, origin string) error {
	if !isDigest(origin) || origin == pinned {
		return nil
	}
	return os.WriteFile(filepath.Join(s.path(pinned), originPrefix+origin), nil, 0o600)
}

func (s Store) originsOf(pinned string) (origins []string) {
	entries, _ := os.ReadDir(s.path(pinned)) // without them, fewer signatures count
	for _, entry := range entries {
		if origin, ok := strings.CutPrefix(entry.Name(), originPrefix); ok {
			origins = append(origins, origin)
		}
	}
	return origins
}

// Signatures returns the signatures that cosign has left at the source of a pinned artifact.
func (s Store) Signatures(ctx context.Context, a sdk.Artifact) (found []sdk.Evidence, err error) {
	if !isDigest(a.Digest) {
		return nil, sdk.InvalidConfig("artifact.digest", "%q is not a valid digest: call Resolve first", a.Digest)
	}
	if referenceOf(a.Source) == "" {
		return signaturesBeside(ctx, a.Source, append(s.originsOf(a.Digest), a.Digest))
	}

	repo, err := s.openRepository(referenceOf(a.Source))
	if err != nil {
		return nil, err
	}
	for _, origin := range append(s.originsOf(a.Digest), a.Digest) {
		more, err := signaturesIn(ctx, repo, origin)
		if err != nil {
			return nil, registryError(repo, "the signatures of "+a.Source, err)
		}
		found = append(found, more...)
	}
	return found, nil
}

// signaturesBeside returns the files of `cosign sign-blob`, once for each digest that they may have signed.
func signaturesBeside(ctx context.Context, source string, digests []string) (found []sdk.Evidence, err error) {
	if !isURL(source) {
		file, err := openByRule(ctx, source)
		if err != nil {
			return nil, err // it is on another node, or the caller may not read it
		}
		_ = file.Close() // read only
	}

	for _, suffix := range []string{".sig", ".sigstore.json"} {
		text, err := readBeside(ctx, source, suffix)
		if err != nil && sdk.CodeOf(err) != sdk.CodeNotFound {
			return nil, err
		}
		if text == "" {
			continue
		}

		e := sdk.Evidence{Kind: sdk.EvidenceSignature, Type: sdk.TypeBundle, Data: []byte(text)}
		if suffix == ".sig" {
			e.Type, e.Data, e.Signature = sdk.TypeDetached, nil, decodeSignature(text)
		}
		for _, signed := range digests {
			e.Digest = signed
			found = append(found, e)
		}
	}
	return found, nil
}

// decodeSignature accepts the base64 of cosign, and the plain bytes of openssl.
func decodeSignature(text string) []byte {
	if value, err := base64.StdEncoding.DecodeString(strings.TrimSpace(text)); err == nil {
		return value
	}
	return []byte(text)
}

func openByRule(ctx context.Context, path string) (*os.File, error) {
	rule := sdk.SourceRuleOf(ctx)
	files, err := nodefile.NewReader(nodefile.Rule{Private: rule.Private, Public: rule.Public})
	if err != nil {
		return nil, err
	}
	return open(files, path)
}

func readBeside(ctx context.Context, source, suffix string) (string, error) {
	read := func(r io.Reader) (string, error) {
		data, err := io.ReadAll(io.LimitReader(r, maxSignature))
		return string(data), err
	}
	if u, err := url.Parse(source); err == nil && isURL(source) {
		u.Path, u.RawPath = u.Path+suffix, ""
		return readURL(ctx, u.String(), read)
	}

	file, err := openByRule(ctx, strings.TrimRight(source, "/")+suffix)
	if err != nil {
		return "", err
	}
	defer func() { _ = file.Close() }() // read only
	return read(file)
}

// signaturesIn returns the results of `cosign sign` for a manifest.
func signaturesIn(ctx context.Context, repo *registry.Repository, signed string) (found []sdk.Evidence, err error) {
	layers, err := attachedLayers(ctx, repo, signed)
	if err != nil {
		return nil, err
	}

	for _, layer := range layers {
		e := sdk.Evidence{Kind: sdk.EvidenceSignature, Type: sdk.TypeBundle, Digest: signed}
		switch {
		case layer.Size > maxSignature, len(found) == maxAttached:
			continue
		case layer.MediaType == sdk.TypeSimpleSigning:
			e.Type, e.Signature = layer.MediaType, decodeSignature(layer.Annotations["dev.cosignproject.cosign/signature"])
		case !strings.HasPrefix(layer.MediaType, "application/vnd.dev.sigstore.bundle"):
			continue
		}

		e.Data, err = content.FetchAll(ctx, repo.Blobs(), layer)
		if err != nil {
			return nil, err
		}
		found = append(found, e)
	}
	return found, nil
}

// attachedLayers returns the layers of cosign's tag for a manifest, and of the manifests that refer to it.
func attachedLayers(
	ctx context.Context, repo *registry.Repository, subject string,
) (layers []oci.Descriptor, err error) {
	names := []string{strings.Replace(subject, ":", "-", 1) + ".sig"}
	err = repo.Referrers(ctx, oci.Descriptor{Digest: digest.Digest(subject)}, "", func(page []oci.Descriptor) error {
		for _, referrer := range page {
			names = append(names, referrer.Digest.String())
		}
		if len(names) > maxAttached {
			return fmt.Errorf("more than %d manifests refer to %s", maxAttached, subject)
		}
		return nil
	})
	if err != nil && !errors.Is(err, errdef.ErrNotFound) {
		return nil, err
	}

	slices.Sort(names)
	for _, name := range names {
		m, _, err := fetchManifest(ctx, repo, name)
		if err != nil && !errors.Is(err, errdef.ErrNotFound) {
			return nil, err
		}
		layers = append(layers, m.Layers...)
	}
	return layers, nil
}
