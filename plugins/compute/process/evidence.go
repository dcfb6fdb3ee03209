package process

import (
	"context"
	"slices"

	"github.com/instarhq/instar/plugins/compute/process/artifact"
	"github.com/instarhq/instar/sdk"
)

// FindEvidence implements sdk.EvidenceFinder.
func (t *target) FindEvidence(
	ctx context.Context, a sdk.Artifact, kinds []sdk.EvidenceKind, found func(sdk.Evidence) error,
) error {
	if a.Source == "" || !slices.Contains(kinds, sdk.EvidenceSignature) {
		return nil
	}
	return t.store.Signatures(ctx, artifact.Ref(a), found)
}
