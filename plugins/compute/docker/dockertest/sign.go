package dockertest

import (
	"bytes"
	"context"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/sha256"
	"crypto/x509"
	"encoding/base64"
	"encoding/json"
	"encoding/pem"
	"fmt"
	"net/http"
	"strings"

	"github.com/opencontainers/go-digest"
	ocispec "github.com/opencontainers/image-spec/specs-go/v1"
	"oras.land/oras-go/v2/registry/remote"
	"oras.land/oras-go/v2/registry/remote/auth"
)

// Key signs images as cosign does with a key of its own.
type Key struct{ private *ecdsa.PrivateKey }

// NewKey makes a key as `cosign generate-key-pair` does.
func NewKey() (*Key, error) {
	private, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	return &Key{private}, err
}

// Public is what cosign.pub has.
func (k *Key) Public() string {
	der, err := x509.MarshalPKIXPublicKey(k.private.Public())
	if err != nil {
		panic(err) // it is a key of a kind that can be written
	}
	return string(pem.EncodeToMemory(&pem.Block{Type: "PUBLIC KEY", Bytes: der}))
}

// Sign signs a message.
func (k *Key) Sign(message []byte) ([]byte, error) {
	sum := sha256.Sum256(message)
	return ecdsa.SignASN1(rand.Reader, k.private, sum[:])
}

// emptyConfig is the config of manifests that are not images.
var emptyConfig = []byte("{}")

const emptyType = "application/vnd.oci.empty.v1+json"

// SignTagged signs an image of a repository as cosign did until version 2: in a tag that is named after the image's
// digest.
func (r *Registry) SignTagged(ctx context.Context, k *Key, repository, image string) error {
	payload := fmt.Appendf(nil,
		`{"critical":{"identity":{"docker-reference":"%s/%s"},"image":{"docker-manifest-digest":"%s"},"type":"cosign `+
			`container image signature"},"optional":null}`,
		r.Host, repository, image)
	signature, err := k.Sign(payload)
	if err != nil {
		return err
	}
	return r.Attach(ctx, repository, tagOf(image)+".sig", payload, ocispec.Descriptor{
		MediaType:   "application/vnd.dev.cosign.simplesigning.v1+json",
		Annotations: map[string]string{"dev.cosignproject.cosign/signature": base64.StdEncoding.EncodeToString(signature)},
	})
}

// SignBundled signs an image of a repository as cosign does since version 3: in a bundle that refers to the image. The
// registry has no list of referrers, so the bundle's manifest is in an index with a tag.
func (r *Registry) SignBundled(ctx context.Context, k *Key, repository, image string) error {
	statement := fmt.Appendf(nil,
		`{"_type":"https://in-toto.io/Statement/v1", "subject":[{"digest":{"sha256":"%s"}, "annotations":{}}], `+
			`"predicateType":"https://sigstore.dev/cosign/sign/v1"}`,
		strings.TrimPrefix(image, "sha256:"))
	const statementType = "application/vnd.in-toto+json"
	signature, err := k.Sign(fmt.Appendf(nil, "DSSEv1 %d %s %d %s",
		len(statementType), statementType, len(statement), statement))
	if err != nil {
		return err
	}
	const bundleType = "application/vnd.dev.sigstore.bundle.v0.3+json"
	bundle, err := json.Marshal(map[string]any{
		"mediaType":            bundleType,
		"verificationMaterial": map[string]any{"publicKey": map[string]string{"hint": "a key of the test"}},
		"dsseEnvelope": map[string]any{
			"payload": statement, "payloadType": statementType, "signatures": []map[string][]byte{{"sig": signature}},
		},
	})
	if err != nil {
		return err
	}
	const name = "bundle"
	if err := r.Attach(ctx, repository, name, bundle, ocispec.Descriptor{MediaType: bundleType}); err != nil {
		return err
	}
	at, err := r.manifest(ctx, http.MethodHead, repository+":"+name, ocispec.MediaTypeImageManifest, nil)
	if err != nil {
		return err
	}
	index, err := json.Marshal(map[string]any{
		"schemaVersion": 2, "mediaType": ocispec.MediaTypeImageIndex,
		"manifests": []ocispec.Descriptor{
			{
				MediaType: ocispec.MediaTypeImageManifest, Digest: digest.Digest(at.digest), Size: at.size, ArtifactType: emptyType,
			},
		},
	})
	if err != nil {
		return err
	}
	_, err = r.manifest(ctx, http.MethodPut, repository+":"+tagOf(image), ocispec.MediaTypeImageIndex, index)
	return err
}

// tagOf is how tags are named after a digest.
func tagOf(image string) string { return strings.Replace(image, ":", "-", 1) }

// Attach puts data into a repository as the only layer of a manifest with a tag.
func (r *Registry) Attach(ctx context.Context, repository, tag string, data []byte, layer ocispec.Descriptor) error {
	at, err := remote.NewRepository(r.Host + "/" + repository)
	if err != nil {
		return err
	}
	at.PlainHTTP = true
	at.Client = &auth.Client{
		Credential: auth.StaticCredential(r.Host, auth.Credential{Username: User, Password: Password}),
	}
	layer.Digest, layer.Size = digest.FromBytes(data), int64(len(data))
	config := ocispec.Descriptor{
		MediaType: emptyType, Digest: digest.FromBytes(emptyConfig), Size: int64(len(emptyConfig)),
	}
	if err := at.Blobs().Push(ctx, layer, bytes.NewReader(data)); err != nil {
		return err
	}
	if err := at.Blobs().Push(ctx, config, bytes.NewReader(emptyConfig)); err != nil {
		return err
	}
	manifest, err := json.Marshal(map[string]any{
		"schemaVersion": 2, "mediaType": ocispec.MediaTypeImageManifest, "config": config,
		"layers": []ocispec.Descriptor{layer},
	})
	if err != nil {
		return err
	}
	described := ocispec.Descriptor{
		MediaType: ocispec.MediaTypeImageManifest, Digest: digest.FromBytes(manifest), Size: int64(len(manifest)),
	}
	return at.Manifests().PushReference(ctx, described, bytes.NewReader(manifest), tag)
}
