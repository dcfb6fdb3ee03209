package policy

import (
	"fmt"
	"slices"
	"strings"
	"sync"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/decide/signature"
)

// prepareSignatures returns the check that keys of the policy have signed the artifact.
func prepareSignatures(r *core.PolicyRule) (check, error) {
	keys, err := parseKeys(r.Keys)
	if err != nil {
		return nil, badOption(err.Error(), "keys")
	}
	least := max(r.Least, 1)
	switch {
	case len(keys) == 0:
		return nil, badOption(`it must have the keys whose signatures count: keys = [file("cosign.pub")]`, "keys")
	case r.Least < 0 || least > len(keys):
		return nil, badOption(fmt.Sprintf("%d of %d keys cannot have signed", r.Least, len(keys)), "least")
	}
	signers := signers{keys: keys, known: map[string]uint64{}}
	return func(i *input) string {
		s := &i.service.Declared
		if s.Spec.Artifact.Source == "" {
			return "it has no artifact, so nothing says who vouches for what its instances run"
		}
		if s.Spec.Artifact.IsDerived() && !r.Derived {
			return fmt.Sprintf("the artifact that a patch has derived from %q is not signed: "+
				"with derived = true in the rule, the signatures of its parent count", s.Spec.Artifact.Source)
		}
		has := signers.countSigners(s)
		if has >= least {
			return ""
		}
		return explainUnsigned(s, has, least, len(keys))
	}, nil
}

// maxKeys is the number of bits in the values of signers.known.
const maxKeys = 64

// parseKeys parses texts with public keys, and leaves out repeated ones.
func parseKeys(texts []string) ([]signature.Key, error) {
	var keys []signature.Key
	for _, text := range texts {
		some, err := signature.Keys(text)
		if err != nil {
			return nil, err
		}
		for _, key := range some {
			if !slices.ContainsFunc(keys, key.Equal) {
				keys = append(keys, key)
			}
		}
	}
	if len(keys) > maxKeys {
		return nil, fmt.Errorf("there are %d keys, at most %d are possible", len(keys), maxKeys)
	}
	return keys, nil
}

// signers are the keys of a rule. It remembers which of them have made a signature, because that takes long to compute.
type signers struct {
	keys  []signature.Key
	mu    sync.Mutex
	known map[string]uint64 // by artifact and signature: the keys that have made it, one bit each
}

// maxKnown is the maximum size of signers.known.
const maxKnown = 20_000

// countSigners returns how many of the keys have signed the artifact of a service.
func (s *signers) countSigners(of *State) int {
	var made uint64
	if of.Signatures != nil {
		for n := range of.Signatures.Found {
			made |= s.madeBy(&of.Signatures.Found[n], of.Spec.Artifact.Origin().Digest)
		}
	}
	assumed, _ := parseKeys(of.SignedBy) // the keys of a test case were checked when it was parsed
	count := 0
	for n, key := range s.keys {
		if made&(1<<n) != 0 || slices.ContainsFunc(assumed, key.Equal) {
			count++
		}
	}
	return count
}

// madeBy returns the keys that have made a signature, one bit each.
func (s *signers) madeBy(one *core.Signature, artifact core.Digest) uint64 {
	id := string(artifact) + string(one.Value) + one.Type + string(one.Payload)
	s.mu.Lock()
	made, known := s.known[id]
	s.mu.Unlock()
	if known {
		return made
	}
	for n, key := range s.keys {
		if key.HasMade(one, artifact) {
			made |= 1 << n
		}
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if len(s.known) >= maxKnown {
		clear(s.known)
	}
	s.known[id] = made
	return made
}

// explainUnsigned explains which signatures are missing, and how to add them.
func explainUnsigned(s *State, has, least, keys int) string {
	a, at := s.Spec.Artifact.Origin(), locate(s.Spec.Artifact.Source)
	sign := fmt.Sprintf("sign it with `cosign sign --key cosign.key %s@%s`, and apply again",
		withoutTag(a.Source), a.Digest)
	if at.host == "" || strings.Contains(a.Source, "://") {
		sign = "sign it with `cosign sign-blob --key cosign.key --output-signature FILE.sig FILE`, put the signature " +
			"beside it, and apply again"
	}
	reference := strings.TrimPrefix(strings.TrimPrefix(a.Source, "oci://"), "docker://")
	inRegistry := at.host != "" && !strings.Contains(reference, "://")
	if inRegistry && s.Spec.Compute.Driver == "libvirt" {
		// The digest is that of the disk, which the registry does not know as an image.
		sign = fmt.Sprintf("sign it with `cosign sign --key cosign.key %s`, and apply again", reference)
	}
	found := s.Signatures
	switch {
	case found == nil:
		return fmt.Sprintf("the signatures of %q were not looked for yet: `instar plan` and `instar apply` do that", a.Source)
	case has > 0:
		return fmt.Sprintf("%d of the policy's %d keys have signed %q, it must be %d: %s", has, keys, a.Source, least, sign)
	case found.Failure != "":
		return fmt.Sprintf("it is not known who has signed %q: %s", a.Source, found.Failure)
	case len(found.Found) == 0:
		return fmt.Sprintf("%q is not signed: %s", a.Source, sign)
	case len(found.Found) == 1:
		return fmt.Sprintf("the signature of %q is by no key of the policy: %s", a.Source, sign)
	}
	return fmt.Sprintf("none of the %d signatures of %q is by a key of the policy: %s", len(found.Found), a.Source, sign)
}

// withoutTag returns the name of an image without tag and digest.
func withoutTag(source string) string {
	source, _, _ = strings.Cut(source, "@")
	if colon := strings.LastIndexByte(source, ':'); colon > strings.LastIndexByte(source, '/') {
		source = source[:colon]
	}
	return source
}
