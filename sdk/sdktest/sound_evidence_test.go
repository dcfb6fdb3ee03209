package sdktest_test

import (
	"context"
	"slices"

	"github.com/instarhq/instar/sdk"
)

var _ sdk.EvidenceFinder = (*soundCompute)(nil)

// FindEvidence implements sdk.EvidenceFinder. The artifact "attested" has a signature and a bill of materials.
func (d *soundCompute) FindEvidence(
	_ context.Context, a sdk.Artifact, kinds []sdk.EvidenceKind, found func(sdk.Evidence) error,
) error {
	if a.Digest != sum("attested") {
		if d.is("takes nothing attached for an error") {
			return sdk.NotFound("nothing is attached to %s", a.Source)
		}
		return nil
	}
	for _, e := range []sdk.Evidence{
		{Kind: sdk.EvidenceSignature, Type: sdk.TypeDetached, Signature: []byte("mine"), Digest: a.Digest},
		{Kind: sdk.EvidenceBill, Type: "text/spdx+json", Data: []byte("{}"), Digest: a.Digest},
	} {
		if !slices.Contains(kinds, e.Kind) && !d.is("returns other kinds of evidence") {
			continue
		}
		if err := found(e); err != nil && !d.is("ignores callbacks' errors") {
			return err
		}
	}
	return nil
}
