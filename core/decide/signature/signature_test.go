package signature_test

import (
	"bytes"
	"encoding/json"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/decide/signature"
	"github.com/instarhq/instar/sdk"
)

// made is a signature that cosign 3.0.4 has made, with the public key of each kind of key: of an image in a tag (as
// version 2 does) and in a bundle, and of a file. The attestation is one of an SBOM.
type made struct {
	Name, Key, Type, Data string
	Signature             []byte
	Digest                core.Digest
}

func (m *made) read(t *testing.T) []core.Signature {
	t.Helper()
	found := signature.Read(&sdk.Evidence{
		Kind: sdk.EvidenceSignature, Type: m.Type, Data: []byte(m.Data), Signature: m.Signature,
	})
	if len(found) != 1 {
		t.Fatalf("%s has %d signatures, want 1", m.Name, len(found))
	}
	return found
}

func keyOf(t *testing.T, text string) signature.Key {
	t.Helper()
	keys, err := signature.Keys(text)
	if err != nil || len(keys) != 1 {
		t.Fatalf("%d keys, %v; want 1", len(keys), err)
	}
	return keys[0]
}

// notChecked are what a sum of SHA-256 is not enough for, and what vouches for nothing.
var notChecked = []string{"p384 blob", "p384 blob bundle", "ec attestation"}

func TestCosign(t *testing.T) {
	data, err := os.ReadFile("testdata/cosign.json")
	if err != nil {
		t.Fatal(err)
	}
	var all []made
	if err := json.Unmarshal(data, &all); err != nil {
		t.Fatal(err)
	}
	other := core.DigestBytes([]byte("another artifact"))
	for i := range all {
		m := &all[i]
		t.Run(m.Name, func(t *testing.T) {
			s, key := m.read(t)[0], keyOf(t, m.Key)
			if made := key.HasMade(&s, m.Digest); made == slices.Contains(notChecked, m.Name) {
				t.Errorf("HasMade is %v", made)
			}
			if key.HasMade(&s, other) {
				t.Error("it counts for another artifact")
			}
			for j := range all {
				if foreign := keyOf(t, all[j].Key); !foreign.Equal(key) && foreign.HasMade(&s, m.Digest) {
					t.Errorf("the key of %q counts as its maker", all[j].Name)
				}
			}
			if len(s.Payload) > 0 {
				changed := s
				changed.Payload = append(bytes.Clone(s.Payload), ' ')
				if key.HasMade(&changed, m.Digest) {
					t.Error("it counts with another statement")
				}
			}
			changed := s
			changed.Value = bytes.Clone(s.Value)
			changed.Value[len(changed.Value)-1] ^= 1
			if key.HasMade(&changed, m.Digest) {
				t.Error("it counts when it is damaged")
			}
		})
	}
}

func TestKeys(t *testing.T) {
	const public = "-----BEGIN PUBLIC KEY-----\nMCowBQYDK2VwAyEAGb9ECWmEzf6FQbrBZ9w7lshQhqowtrbLDFw4rXAxZuE=\n" +
		"-----END PUBLIC KEY-----\n"
	if keys, err := signature.Keys("# release\n" + public + "\n" + public); err != nil || len(keys) != 2 ||
		!keys[0].Equal(keys[1]) {
		t.Errorf("a text with a key twice: %d keys, %v", len(keys), err)
	}
	//nolint:lll // the lines are data
	for text, want := range map[string]string{
		"":                    "it is empty",
		"cosign.pub":          `file("cosign.pub")`,
		public + "cosign.pub": `"cosign.pub" is not a public key`,
		"-----BEGIN ENCRYPTED SIGSTORE PRIVATE KEY-----\nAAAA\n-----END ENCRYPTED SIGSTORE PRIVATE KEY-----": "it is a private key",
		"-----BEGIN CERTIFICATE-----\nAAAA\n-----END CERTIFICATE-----":                                       "it is a certificate",
		"-----BEGIN PUBLIC KEY-----\nAAAA\n-----END PUBLIC KEY-----":                                         "cannot be read",
	} {
		if _, err := signature.Keys(text); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("Keys(%q): %v, want %q", text, err, want)
		}
	}
}

// TestReadAnything reads data that is not a signature.
func TestReadAnything(t *testing.T) {
	for _, data := range []string{
		"", "null", "[]", "{}", `{"dsseEnvelope": null}`, `{"dsseEnvelope": {"payload": "AA==", "signatures": [{}]}}`,
		`{"messageSignature": 1}`,
	} {
		if found := signature.Read(&sdk.Evidence{Type: sdk.TypeBundle, Data: []byte(data)}); len(found) > 0 {
			t.Errorf("%s has the signatures %+v", data, found)
		}
	}
}
