package admission

import (
	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/deploy/compliance"
	"github.com/instarhq/instar/core/state"
)

// Signatures has the signatures that were found for the artifacts of a set, by core.BillID. For a derived artifact
// they are those of its parent.
type Signatures map[string]*core.Signatures

// of returns the signatures of a service's artifact, from the search or from the store.
func (s Signatures) of(r state.Reader, spec *core.Spec) *core.Signatures {
	if found := s[core.BillID(spec.Compute.Driver, spec.Artifact.Origin().Digest)]; found != nil {
		return found
	}
	return compliance.SignaturesOf(r, spec)
}
