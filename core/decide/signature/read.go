package signature

import (
	"encoding/json"
	"slices"
	"strings"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/sdk"
)

// The types of the statements that `cosign sign` makes. Signed statements of other types, such as the findings of a
// scanner, do not mean that the signer trusts the artifact.
const (
	simpleType    = "cosign container image signature"
	signPredicate = "https://sigstore.dev/cosign/sign/v1"
)

// Read returns the signatures in a piece of evidence. It returns none for formats that it does not know.
func Read(e *sdk.Evidence) []core.Signature {
	switch e.Type {
	case sdk.TypeDetached:
		return []core.Signature{{Value: e.Signature}}
	case sdk.TypeSimpleSigning:
		return []core.Signature{{Payload: e.Data, Value: e.Signature}}
	case sdk.TypeBundle:
		return readBundle(e.Data)
	}
	return nil
}

func readBundle(data []byte) []core.Signature {
	var bundle struct {
		Message *struct {
			Signature []byte `json:"signature"`
		} `json:"messageSignature"`
		Envelope *struct {
			Payload    []byte `json:"payload"`
			Type       string `json:"payloadType"`
			Signatures []struct {
				Value []byte `json:"sig"`
			} `json:"signatures"`
		} `json:"dsseEnvelope"`
	}
	if json.Unmarshal(data, &bundle) != nil {
		return nil
	}
	if bundle.Message != nil {
		return []core.Signature{{Value: bundle.Message.Signature}}
	}
	if bundle.Envelope == nil || len(bundle.Envelope.Payload) == 0 || bundle.Envelope.Type == "" {
		return nil
	}
	var found []core.Signature
	for _, s := range bundle.Envelope.Signatures {
		found = append(found, core.Signature{Payload: bundle.Envelope.Payload, Type: bundle.Envelope.Type, Value: s.Value})
	}
	return found
}

// isFor reports whether the signed statement is about the artifact.
func isFor(s *core.Signature, artifact core.Digest) bool {
	if s.Type == "" {
		var simple struct {
			Critical struct {
				Type  string `json:"type"`
				Image struct {
					Digest core.Digest `json:"docker-manifest-digest"`
				} `json:"image"`
			} `json:"critical"`
		}
		return json.Unmarshal(s.Payload, &simple) == nil && simple.Critical.Type == simpleType &&
			simple.Critical.Image.Digest == artifact
	}
	type subject struct {
		Digest map[string]string `json:"digest"`
	}
	var statement struct {
		Subject   []subject `json:"subject"`
		Predicate string    `json:"predicateType"`
	}
	if s.Type != sdk.TypeStatement || json.Unmarshal(s.Payload, &statement) != nil ||
		statement.Predicate != signPredicate {
		return false
	}
	sum, is := strings.CutPrefix(string(artifact), "sha256:")
	return is && slices.ContainsFunc(statement.Subject, func(of subject) bool { return of.Digest["sha256"] == sum })
}
