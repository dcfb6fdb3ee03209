package ui

import (
	"encoding/json"
	"testing"
)

func TestListsInsideDocumentsAreNotNull(t *testing.T) {
	type item struct {
		Names   []string        `json:"names"`
		Omitted []string        `json:"omitted,omitzero"`
		Raw     json.RawMessage `json:"raw,omitempty"`
	}
	original := &item{}
	r := result{isStream: true}
	got, err := r.encode(map[string]any{"items": []*item{original, {Raw: json.RawMessage("1")}}})
	if want := `{"items":[{"names":[]},{"names":[],"raw":1}]}`; err != nil || string(got) != want ||
		original.Names != nil {
		t.Errorf("got %s, %v; want %s, and the original unchanged", got, err, want)
	}
}
