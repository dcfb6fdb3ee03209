package policy_test

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/sha256"
	"crypto/x509"
	"encoding/pem"
	"fmt"
	"strings"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/policy"
)

// signer signs artifacts as cosign does.
type signer struct {
	private *ecdsa.PrivateKey
	public  string
}

func newSigner() signer {
	private, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		panic(err)
	}
	der, err := x509.MarshalPKIXPublicKey(private.Public())
	if err != nil {
		panic(err)
	}
	return signer{private, string(pem.EncodeToMemory(&pem.Block{Type: "PUBLIC KEY", Bytes: der}))}
}

func (s signer) sign(artifact core.Digest) core.Signature {
	payload := fmt.Appendf(nil,
		`{"critical": {"image": {"docker-manifest-digest": %q}, "type": "cosign container image signature"}}`, artifact)
	sum := sha256.Sum256(payload)
	value, err := ecdsa.SignASN1(rand.Reader, s.private, sum[:])
	if err != nil {
		panic(err)
	}
	return core.Signature{Payload: payload, Value: value}
}

// signatureCases are those of the rule signatures.
func signatureCases() []ruleCase {
	ours, theirs := newSigner(), newSigner()
	image, another := core.DigestBytes([]byte("web")), core.DigestBytes([]byte("another"))
	from := func(source string, found *core.Signatures) func(*policy.Service) {
		return func(s *policy.Service) {
			s.Declared.Spec.Artifact, s.Declared.Signatures = core.Artifact{Source: source, Digest: image}, found
		}
	}
	web := func(signatures ...core.Signature) func(*policy.Service) {
		return from("registry.example:5000/web:1", &core.Signatures{Found: signatures})
	}
	rule := func(least int, keys ...string) core.PolicyRule {
		return core.PolicyRule{Name: policy.RuleSignatures, Keys: keys, Least: least}
	}
	both := ours.public + theirs.public
	return []ruleCase{
		{name: "signed", rule: rule(0, ours.public), change: web(ours.sign(image))},
		{name: "signed, and runs", rule: rule(0, ours.public), change: web(ours.sign(image)), verb: "-"},
		{
			name: "signed by others, too", rule: rule(0, ours.public),
			change: web(theirs.sign(image), core.Signature{}, ours.sign(image)),
		},
		{
			name: "not signed", rule: rule(0, ours.public), change: web(),
			refuses: `"registry.example:5000/web:1" is not signed: sign it with ` +
				"`cosign sign --key cosign.key registry.example:5000/web@sha256:",
		},
		{name: "not signed, and runs", rule: rule(0, ours.public), change: web(), verb: "-", refuses: "is not signed"},
		{
			name: "signed by others", rule: rule(0, ours.public), change: web(theirs.sign(image)),
			refuses: "by no key of the policy",
		},
		{
			name: "signed by others twice", rule: rule(0, ours.public),
			change: web(theirs.sign(image), theirs.sign(image)), refuses: "none of the 2 signatures",
		},
		{
			name: "the signature of another image", rule: rule(0, ours.public), change: web(ours.sign(another)),
			refuses: "by no key of the policy",
		},
		{name: "one of two keys", rule: rule(0, both), change: web(theirs.sign(image))},
		{name: "both keys", rule: rule(2, ours.public, theirs.public), change: web(theirs.sign(image), ours.sign(image))},
		{
			name: "one key twice", rule: rule(2, both), change: web(ours.sign(image), ours.sign(image)),
			refuses: "1 of the policy's 2 keys have signed",
		},
		{
			name: "a registry that does not answer", rule: rule(0, ours.public),
			change:  from("registry.example/web", &core.Signatures{Failure: "no route to host"}),
			refuses: `it is not known who has signed "registry.example/web": no route to host`,
		},
		{
			name: "a registry that does not answer any more", rule: rule(0, ours.public),
			change: from("registry.example/web", &core.Signatures{
				Failure: "no route to host", Found: []core.Signature{ours.sign(image)},
			}),
		},
		{
			name: "signatures were not looked for", rule: rule(0, ours.public),
			change: from("registry.example/web", nil), refuses: "were not looked for yet",
		},
		{
			name: "a file", rule: rule(0, ours.public), change: from("/srv/web.tar.gz", &core.Signatures{}),
			refuses: "cosign sign-blob",
		},
		{name: "no artifact", rule: rule(0, ours.public), change: from("", nil), refuses: "it has no artifact"},
		{name: "a test says that it is signed", rule: rule(0, ours.public), change: func(s *policy.Service) {
			web()(s)
			s.Declared.SignedBy = []string{strings.TrimSpace(ours.public)}
		}},
		{
			name: "a test says that others have signed it", rule: rule(0, ours.public), refuses: "is not signed",
			change: func(s *policy.Service) {
				web()(s)
				s.Declared.SignedBy = []string{theirs.public}
			},
		},
	}
}
