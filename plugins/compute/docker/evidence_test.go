package docker_test

import (
	"encoding/base64"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	ocispec "github.com/opencontainers/image-spec/specs-go/v1"

	"github.com/instarhq/instar/e2e/soak"
	"github.com/instarhq/instar/plugins/compute/docker"
	"github.com/instarhq/instar/plugins/compute/docker/dockertest"
	"github.com/instarhq/instar/sdk"
	"github.com/instarhq/instar/sdk/sdktest"
)

var allEvidence = []sdk.EvidenceKind{sdk.EvidenceSignature, sdk.EvidenceBill}

// evidence returns the evidence that a driver finds, as sorted texts such as "signature of TYPE".
func (r *rig) evidence(t *testing.T, a sdk.Artifact, kinds ...sdk.EvidenceKind) []string {
	t.Helper()
	var found []string
	err := r.driver.FindEvidence(t.Context(), a, kinds, func(e sdk.Evidence) error {
		if e.Digest != a.Digest {
			t.Errorf("evidence of type %s is about %s, want %s", e.Type, e.Digest, a.Digest)
		}
		found = append(found, string(e.Kind)+" "+e.Type)
		return nil
	})
	if err != nil {
		t.Fatalf("FindEvidence: %v", err)
	}
	slices.Sort(found)
	return found
}

// login returns the part of a target's configuration that names a file with credentials for a registry.
func login(t *testing.T, registry *dockertest.Registry) string {
	t.Helper()
	file := filepath.Join(t.TempDir(), "config.json")
	auth := base64.StdEncoding.EncodeToString([]byte(dockertest.User + ":" + dockertest.Password))
	if err := os.WriteFile(file, fmt.Appendf(nil, `{"auths": {%q: {"auth": %q}}}`, registry.Host, auth),
		0o600); err != nil {
		t.Fatal(err)
	}
	return fmt.Sprintf(`, "registry_config": %q`, file)
}

func TestEvidence(t *testing.T) {
	soak.Slow(t)
	t.Parallel()
	needEngine(t)
	key, err := dockertest.NewKey()
	if err != nil {
		t.Fatal(err)
	}
	for name, credentials := range map[string]bool{"open": false, "with credentials": true} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			registry := startRegistry(t, engine, credentials)
			r := newRig(t, engine, login(t, registry))
			variant(t, engine, "instar/signed:"+name[:4], name)
			full, err := registry.Push(t.Context(), engine, "instar/signed:"+name[:4], "team/signed:1")
			if err != nil {
				t.Fatal(err)
			}
			pinned, err := r.driver.Resolve(t.Context(), sdk.Artifact{Source: full})
			if err != nil {
				t.Fatal(err)
			}
			if found := r.evidence(t, pinned, allEvidence...); len(found) > 0 {
				t.Errorf("attached to an image that was only pushed: %v", found)
			}
			tag := strings.Replace(pinned.Digest, ":", "-", 1)
			for _, err := range []error{
				registry.SignTagged(t.Context(), key, "team/signed", pinned.Digest),
				registry.SignBundled(t.Context(), key, "team/signed", pinned.Digest),
				registry.Attach(t.Context(), "team/signed", tag+".sbom", []byte(`{"spdxVersion": "SPDX-2.3"}`),
					ocispec.Descriptor{MediaType: "text/spdx+json"}),
				registry.Attach(t.Context(), "team/signed", tag+".att",
					[]byte(`{"payloadType": "application/vnd.in-toto+json", "payload": "", "signatures": []}`), ocispec.Descriptor{
						MediaType: sdk.TypeEnvelope, Annotations: map[string]string{"predicateType": "https://cyclonedx.org/bom"},
					}),
			} {
				if err != nil {
					t.Fatal(err)
				}
			}
			signatures, bills := []string{
				"signature " + sdk.TypeSimpleSigning, "signature " + sdk.TypeBundle,
			}, []string{"bill " + sdk.TypeEnvelope, "bill text/spdx+json"}
			if found := r.evidence(t, pinned, sdk.EvidenceSignature); !slices.Equal(found, signatures) {
				t.Errorf("signatures: %v, want %v", found, signatures)
			}
			if found := r.evidence(t, pinned, sdk.EvidenceBill); !slices.Equal(found, bills) {
				t.Errorf("bills of materials: %v, want %v", found, bills)
			}
			if credentials {
				return
			}
			for _, check := range sdktest.ComputeChecks(func(t sdktest.T) sdktest.ComputeFixture {
				f := fixture(t, engine, func(_ sdktest.T, d *docker.Driver) sdk.Compute { return d })
				f.Attested = sdk.Artifact{Source: full}
				if strings.Contains(t.Name(), "versions/") {
					f.Artifact = f.Attested
				}
				return f
			}) {
				if strings.HasPrefix(check.Name, "evidence/") || check.Name == "versions/listed" {
					t.Run(check.Name, func(t *testing.T) { check.Run(t) })
				}
			}
		})
	}
}

// TestNoEvidenceAndNoAnswer checks that an image without signatures is not an error, but a registry that does not
// answer is.
func TestNoEvidenceAndNoAnswer(t *testing.T) {
	t.Parallel()
	needEngine(t)
	r := newRig(t, engine, "")
	find := func(a sdk.Artifact) error {
		return r.driver.FindEvidence(t.Context(), a, allEvidence, func(sdk.Evidence) error { return nil })
	}
	id := variant(t, engine, "instar/unsigned:1", "local")
	for _, source := range []string{"instar/unsigned:1", id} { // the engine's own image: no request is sent
		if err := find(sdk.Artifact{Source: source, Digest: id}); err != nil {
			t.Errorf("evidence of the engine's own %s: %v", source, err)
		}
	}
	digest := "sha256:" + strings.Repeat("1", 64)
	host := answering(t, engine)
	for image, want := range map[string]sdk.Code{
		"team/502:502": "", "denied:2": sdk.CodeInvalidConfig, "unauthorized:3": sdk.CodeInvalidConfig,
		"team/504:4": sdk.CodeInvalidConfig,
	} {
		if err := find(sdk.Artifact{Source: host + "/" + image, Digest: digest}); sdk.CodeOf(err) != want {
			t.Errorf("evidence of %s: %v, want code %q", image, err, want)
		}
	}
	gone := startRegistry(t, engine, false)
	if err := gone.Stop(); err != nil {
		t.Fatal(err)
	}
	if err := find(sdk.Artifact{Source: gone.Host + "/web:1", Digest: digest}); sdk.CodeOf(err) != sdk.CodeUnavailable {
		t.Errorf("evidence at a registry that is down: %v, want unavailable", err)
	}
}
