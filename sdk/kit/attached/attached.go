// Package attached finds signatures and bills of materials that are attached to an image in its registry. They are in
// tags that are named after the image's digest (cosign), in manifests that refer to the image (the referrers of the OCI
// distribution specification 1.1, or their tag if the registry does not support them), and in the attestations that
// BuildKit adds to an index of images.
//
//	https://github.com/sigstore/cosign/blob/main/specs/SIGNATURE_SPEC.md
//	https://github.com/sigstore/cosign/blob/main/specs/BUNDLE_SPEC.md
//	https://github.com/opencontainers/distribution-spec/blob/main/spec.md#listing-referrers
//	https://docs.docker.com/build/metadata/attestations/attestation-storage/
package attached

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/opencontainers/go-digest"
	ocispec "github.com/opencontainers/image-spec/specs-go/v1"

	"github.com/instarhq/instar/sdk"
)

// Limits of what is read from a registry, because others may write to it.
const (
	maxManifest  = 4 << 20
	maxSignature = 256 << 10
	maxBill      = 128 << 20 // a message of the driver protocol has up to 256 MiB
	maxManifests = 200       // that are attached to one image
)

// Repository is a repository of a registry. That of oras-go implements it.
type Repository interface {
	Resolve(ctx context.Context, reference string) (ocispec.Descriptor, error)
	Fetch(ctx context.Context, at ocispec.Descriptor) (io.ReadCloser, error)
	Referrers(ctx context.Context, of ocispec.Descriptor, kind string, page func([]ocispec.Descriptor) error) error
}

// Search looks for evidence about images of one repository.
type Search struct {
	Repository Repository
	Missing    error // what Repository returns for content that does not exist
	Kinds      []sdk.EvidenceKind
	// Platform selects the image of an index whose bills of materials are wanted. Signatures are those of the index.
	Platform ocispec.Platform
	Found    func(sdk.Evidence) error
}

// Run finds the evidence that is attached to the image, or the index of images, with a digest.
func (s *Search) Run(ctx context.Context, image digest.Digest) error {
	if err := s.about(ctx, image); err != nil || !s.wants(sdk.EvidenceBill) {
		return err
	}
	index, err := s.index(ctx, image.String())
	if err != nil {
		return err
	}
	for _, entry := range index {
		if entry.Platform == nil || entry.Platform.OS != s.Platform.OS ||
			entry.Platform.Architecture != s.Platform.Architecture {
			continue
		}
		bills := *s
		bills.Kinds = []sdk.EvidenceKind{sdk.EvidenceBill}
		if err := bills.about(ctx, entry.Digest); err != nil {
			return err
		}
		for _, attestation := range index {
			if attestation.Annotations["vnd.docker.reference.digest"] == entry.Digest.String() {
				if err := bills.manifest(ctx, entry.Digest, attestation); err != nil {
					return err
				}
			}
		}
	}
	return nil
}

func (s *Search) wants(kind sdk.EvidenceKind) bool { return slices.Contains(s.Kinds, kind) }

// about reads the tags and referrers of one manifest.
func (s *Search) about(ctx context.Context, subject digest.Digest) error {
	tag := strings.Replace(subject.String(), ":", "-", 1)
	suffixes := map[sdk.EvidenceKind][]string{sdk.EvidenceSignature: {".sig"}, sdk.EvidenceBill: {".sbom", ".att"}}
	for _, kind := range []sdk.EvidenceKind{sdk.EvidenceSignature, sdk.EvidenceBill} {
		if !s.wants(kind) {
			continue
		}
		for _, suffix := range suffixes[kind] {
			at, err := s.Repository.Resolve(ctx, tag+suffix)
			if err == nil {
				err = s.manifest(ctx, subject, at)
			}
			if err != nil && !errors.Is(err, s.Missing) {
				return err
			}
		}
	}
	referrers, err := s.referrers(ctx, subject, tag)
	if err != nil {
		return err
	}
	for _, r := range referrers {
		if err := s.manifest(ctx, subject, r); err != nil {
			return err
		}
	}
	return nil
}

// referrers returns the manifests that refer to a manifest, sorted. If the registry has no list, or an empty one
// because it did not support referrers when they were pushed, they may be in an index with a tag.
func (s *Search) referrers(ctx context.Context, subject digest.Digest, tag string) ([]ocispec.Descriptor, error) {
	var all []ocispec.Descriptor
	of := ocispec.Descriptor{MediaType: ocispec.MediaTypeImageManifest, Digest: subject}
	// The types in the list are unreliable: cosign writes application/vnd.oci.empty.v1+json there.
	err := s.Repository.Referrers(ctx, of, "", func(some []ocispec.Descriptor) error {
		all = append(all, some...)
		if len(all) > maxManifests {
			return fmt.Errorf("more than %d manifests refer to %s", maxManifests, subject)
		}
		return nil
	})
	if err != nil && !errors.Is(err, s.Missing) {
		return nil, err
	}
	if len(all) == 0 {
		all, err = s.index(ctx, tag)
		if err != nil {
			return nil, err
		}
	}
	all = slices.DeleteFunc(all, func(d ocispec.Descriptor) bool { return d.Digest == subject })
	slices.SortFunc(all, func(a, b ocispec.Descriptor) int {
		return strings.Compare(a.Digest.String(), b.Digest.String())
	})
	return slices.CompactFunc(all, func(a, b ocispec.Descriptor) bool { return a.Digest == b.Digest }), nil
}

// index reads the entries of an index by its tag or digest. It returns none if the manifest is missing or is not an
// index.
func (s *Search) index(ctx context.Context, reference string) ([]ocispec.Descriptor, error) {
	at, err := s.Repository.Resolve(ctx, reference)
	if errors.Is(err, s.Missing) {
		return nil, nil
	}
	if err != nil || at.MediaType != ocispec.MediaTypeImageIndex &&
		at.MediaType != "application/vnd.docker.distribution.manifest.list.v2+json" {
		return nil, err
	}
	var index ocispec.Index
	err = s.read(ctx, at, &index)
	return index.Manifests, err
}

// read decodes a manifest and verifies its digest.
func (s *Search) read(ctx context.Context, at ocispec.Descriptor, into any) error {
	if at.Size > maxManifest {
		return fmt.Errorf("manifest %s has %d bytes, more than the limit of %d", at.Digest, at.Size, maxManifest)
	}
	data, err := s.fetch(ctx, at)
	if err != nil {
		return err
	}
	return json.Unmarshal(data, into)
}

// fetch reads content and verifies its digest.
func (s *Search) fetch(ctx context.Context, at ocispec.Descriptor) ([]byte, error) {
	if err := at.Digest.Validate(); err != nil {
		return nil, fmt.Errorf("%.100q: %w", at.Digest, err)
	}
	body, err := s.Repository.Fetch(ctx, at)
	if err != nil {
		return nil, err
	}
	defer func() { _ = body.Close() }() // only read

	data, err := io.ReadAll(io.LimitReader(body, at.Size))
	if err == nil && at.Digest.Algorithm().FromBytes(data) != at.Digest {
		return nil, fmt.Errorf("the content of %s does not match its digest", at.Digest)
	}
	return data, err
}
