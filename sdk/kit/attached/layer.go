package attached

import (
	"cmp"
	"context"
	"encoding/base64"
	"encoding/json"
	"errors"
	"strings"

	"github.com/opencontainers/go-digest"
	ocispec "github.com/opencontainers/image-spec/specs-go/v1"

	"github.com/instarhq/instar/sdk"
)

// Annotations with the type of a layer's content.
const (
	cosignSignature   = "dev.cosignproject.cosign/signature"
	cosignPredicate   = "predicateType"
	bundlePredicate   = "dev.sigstore.bundle.predicateType" // of the manifest
	buildkitPredicate = "in-toto.io/predicate-type"
)

// signPredicate is the predicate of `cosign sign`. Other statements about an image, such as its provenance or the
// result of a scan, are not signatures of it.
const signPredicate = "https://sigstore.dev/cosign/sign/v1"

// manifest reads the layers of a manifest that is attached to subject.
func (s *Search) manifest(ctx context.Context, subject digest.Digest, at ocispec.Descriptor) error {
	var m ocispec.Manifest
	if err := s.read(ctx, at, &m); errors.Is(err, s.Missing) {
		return nil // it was deleted after the list was written
	} else if err != nil {
		return err
	}
	for _, layer := range m.Layers {
		if err := s.layer(ctx, subject, &m, layer); err != nil {
			return err
		}
	}
	return nil
}

// layer calls Found if a layer is evidence of a wanted kind.
func (s *Search) layer(
	ctx context.Context, subject digest.Digest, m *ocispec.Manifest, layer ocispec.Descriptor,
) error {
	mediaType, _, _ := strings.Cut(layer.MediaType, ";")
	found := sdk.Evidence{Type: mediaType, Digest: subject.String()}
	predicate := cmp.Or(layer.Annotations[cosignPredicate], layer.Annotations[buildkitPredicate],
		m.Annotations[bundlePredicate])
	switch {
	case mediaType == sdk.TypeSimpleSigning:
		found.Kind = sdk.EvidenceSignature
		found.Signature, _ = base64.StdEncoding.DecodeString(layer.Annotations[cosignSignature])
		if len(found.Signature) == 0 {
			return nil // it has no signature
		}
	case strings.HasPrefix(mediaType, "application/vnd.dev.sigstore.bundle"):
		found.Type, found.Kind = sdk.TypeBundle, kindOf(predicate)
	case mediaType == sdk.TypeEnvelope, mediaType == sdk.TypeStatement:
		found.Kind = kindOf(predicate)
	case isBill(mediaType):
		found.Kind = sdk.EvidenceBill
	default:
		return nil
	}
	if found.Kind == "" && predicate != "" || found.Kind != "" && !s.wants(found.Kind) {
		return nil
	}
	most := int64(maxBill)
	if found.Kind == sdk.EvidenceSignature || !s.wants(sdk.EvidenceBill) {
		most = maxSignature
	}
	if layer.Size > most {
		return nil
	}
	data, err := s.fetch(ctx, layer)
	if errors.Is(err, s.Missing) {
		return nil
	}
	if err != nil {
		return err
	}
	found.Data = data
	if found.Kind == "" {
		found.Kind = kindOf(predicateOf(data))
	}
	if !s.wants(found.Kind) {
		return nil
	}
	return s.Found(found)
}

// kindOf returns the kind of evidence of a statement by its type of predicate, or "".
func kindOf(predicate string) sdk.EvidenceKind {
	switch {
	case predicate == signPredicate:
		return sdk.EvidenceSignature
	case strings.HasPrefix(predicate, "https://spdx.dev/Document"),
		strings.HasPrefix(predicate, "https://cyclonedx.org/"), predicate == "https://syft.dev/bom":
		return sdk.EvidenceBill
	}
	return ""
}

func isBill(mediaType string) bool {
	for _, format := range []string{"spdx", "vnd.cyclonedx", "vnd.syft"} {
		if strings.HasPrefix(mediaType, "application/"+format) || strings.HasPrefix(mediaType, "text/"+format) {
			return true
		}
	}
	return false
}

// predicateOf reads the type of the predicate of a statement, which may be in an envelope, which may be in a bundle. A
// bundle that signs the image's manifest itself counts as signPredicate.
func predicateOf(data []byte) string {
	type envelope struct {
		Payload []byte `json:"payload"`
	}
	var found struct {
		envelope
		Envelope  envelope        `json:"dsseEnvelope"`
		Message   json.RawMessage `json:"messageSignature"`
		Predicate string          `json:"predicateType"`
	}
	if json.Unmarshal(data, &found) != nil {
		return ""
	}
	if found.Message != nil {
		return signPredicate
	}
	payload := found.Payload
	if len(payload) == 0 {
		payload = found.Envelope.Payload
	}
	if len(payload) > 0 {
		var statement struct {
			Predicate string `json:"predicateType"`
		}
		_ = json.Unmarshal(payload, &statement) // other content has no type
		return statement.Predicate
	}
	return found.Predicate
}
