// Package attestation extracts documents from in-toto attestations, as cosign and GitHub write them. It does not verify
// signatures.
package attestation

import (
	"bytes"
	"encoding/json"
)

// Predicates returns the documents of all attestations in data. `cosign download attestation` writes one attestation on
// each line. The result is empty if data is not an attestation.
func Predicates(data []byte) (documents []json.RawMessage) {
	for decoder := json.NewDecoder(bytes.NewReader(data)); ; {
		var outer struct {
			Envelope  json.RawMessage `json:"dsseEnvelope"` // of a Sigstore bundle
			Payload   []byte          `json:"payload"`      // of an envelope
			Predicate json.RawMessage `json:"predicate"`    // of a statement
		}
		if decoder.Decode(&outer) != nil {
			return documents
		}
		switch {
		case len(outer.Envelope) > 0:
			documents = append(documents, Predicates(outer.Envelope)...)
		case len(outer.Payload) > 0:
			documents = append(documents, Predicates(outer.Payload)...)
		case len(outer.Predicate) > 0:
			documents = append(documents, document(outer.Predicate))
		}
	}
}

// document returns the content of a predicate. Some versions of cosign put it into the field Data, and formats other
// than JSON are strings.
func document(predicate json.RawMessage) []byte {
	var nested struct{ Data json.RawMessage }
	if json.Unmarshal(predicate, &nested) == nil && len(nested.Data) > 0 {
		predicate = nested.Data
	}
	var text string
	if json.Unmarshal(predicate, &text) == nil {
		return []byte(text)
	}
	return predicate
}
