package signature

import (
	"bytes"
	"cmp"
	"crypto"
	"crypto/ecdsa"
	"crypto/ed25519"
	"crypto/rsa"
	"encoding/hex"
	"encoding/pem"
	"errors"
	"fmt"
	"strings"

	"github.com/sigstore/sigstore/pkg/cryptoutils"
	sigstore "github.com/sigstore/sigstore/pkg/signature"
	"github.com/sigstore/sigstore/pkg/signature/options"

	"github.com/instarhq/instar/core"
)

// Key is a public key that signs artifacts.
type Key struct {
	public interface{ Equal(crypto.PublicKey) bool }
	// verifiers has one verifier for each hash that signers use with such a key, the usual one first.
	verifiers []sigstore.Verifier
}

// Keys parses a text with one or more public keys in PEM.
func Keys(text string) ([]Key, error) {
	var keys []Key
	for rest := bytes.TrimSpace([]byte(text)); len(rest) > 0; {
		block, after := pem.Decode(rest)
		switch {
		case block == nil:
			return nil, fmt.Errorf(`%q is not a public key in PEM, as in file("cosign.pub")`, shorten(string(rest)))
		case strings.Contains(block.Type, "PRIVATE KEY"):
			return nil, errors.New("it is a private key, which must stay secret: give the public key, as in cosign.pub")
		case block.Type == "CERTIFICATE":
			return nil, errors.New("it is a certificate: give its public key, which `openssl x509 -pubkey -noout` prints")
		}
		key, err := newKey(pem.EncodeToMemory(block))
		if err != nil {
			return nil, err
		}
		keys, rest = append(keys, key), bytes.TrimSpace(after)
	}
	if len(keys) == 0 {
		return nil, errors.New(`it is empty: give a public key in PEM, as in file("cosign.pub")`)
	}
	return keys, nil
}

func shorten(text string) string {
	const most = 40
	if line, _, _ := strings.Cut(text, "\n"); len(line) <= most {
		return line
	}
	return text[:most] + "…"
}

func newKey(text []byte) (Key, error) {
	public, err := cryptoutils.UnmarshalPEMToPublicKey(text)
	if err != nil {
		return Key{}, fmt.Errorf("the public key cannot be read: %w", err)
	}
	hashes := []crypto.Hash{crypto.SHA256, crypto.SHA384, crypto.SHA512}
	var k Key
	switch key := public.(type) {
	case *ecdsa.PublicKey:
		k.public = key
	case *rsa.PublicKey:
		k.public = key
	case ed25519.PublicKey:
		k.public, hashes = key, hashes[:1] // Ed25519 defines its own hash
		// Since version 3, cosign signs the hash of the message.
		v, err := sigstore.LoadED25519phVerifier(key)
		if err != nil {
			return Key{}, fmt.Errorf("the public key cannot be used: %w", err)
		}
		k.verifiers = append(k.verifiers, v)
	default:
		return Key{}, fmt.Errorf("a key of type %T is not supported: use ECDSA, RSA or Ed25519", public)
	}
	for _, hash := range hashes {
		v, err := sigstore.LoadVerifier(public, hash)
		if err != nil {
			return Key{}, fmt.Errorf("the public key cannot be used: %w", err)
		}
		k.verifiers = append(k.verifiers, v)
	}
	return k, nil
}

// Equal reports whether two keys are the same.
func (k Key) Equal(other Key) bool { return k.public.Equal(other.public) }

// HasMade reports whether a signature was made by this key and is for this artifact, or for its origin.
func (k Key) HasMade(s *core.Signature, artifact core.Digest) bool {
	artifact = cmp.Or(s.Origin, artifact)
	if len(s.Payload) == 0 {
		return k.hasSignedSum(s, artifact)
	}
	if !isFor(s, artifact) {
		return false
	}
	message := s.Payload
	if s.Type != "" {
		message = fmt.Appendf(nil, "DSSEv1 %d %s %d %s", len(s.Type), s.Type, len(s.Payload), s.Payload)
	}
	for _, v := range k.verifiers {
		if v.VerifySignature(bytes.NewReader(s.Value), bytes.NewReader(message)) == nil {
			return true
		}
	}
	return false
}

// hasSignedSum reports whether the key has signed the file itself, of which only the SHA-256 sum is known here. Ed25519
// needs the whole file, so its signatures of files do not count.
func (k Key) hasSignedSum(s *core.Signature, artifact core.Digest) bool {
	sum, err := hex.DecodeString(strings.TrimPrefix(string(artifact), "sha256:"))
	if _, needsAll := k.public.(ed25519.PublicKey); err != nil || needsAll || len(sum) != crypto.SHA256.Size() {
		return false
	}
	return k.verifiers[0].VerifySignature(bytes.NewReader(s.Value), nil, options.WithDigest(sum)) == nil
}
