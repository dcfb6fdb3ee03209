package sbom

import (
	"context"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/platform/scanner"
	"github.com/instarhq/instar/core/state"
	"github.com/instarhq/instar/sdk/scan"
)

// Importer stores SBOMs that clients send. It runs on the leader.
type Importer struct {
	State     *state.State
	Documents Documents
	Scanner   *scanner.Scanner
	Now       func() time.Time
}

// Import stores the SBOM of an artifact from a document in CycloneDX, SPDX or syft's JSON. It replaces the previous
// SBOM.
func (i *Importer) Import(
	ctx context.Context, meta core.Meta, driver string, artifact core.Artifact, document core.Digest,
) (core.Bill, error) {
	if err := state.CheckLevel(i.State.View(), "a bill of materials", core.LevelApplications); err != nil {
		return core.Bill{}, err
	}
	file, err := i.Documents.OpenDocument(ctx, document)
	if err != nil {
		return core.Bill{}, err
	}
	defer func() { _ = file.Close() }() // only read
	sbom, err := Convert(ctx, i.Scanner, i.Documents, scan.KindBill, file.Name())
	if err != nil {
		return core.Bill{}, err
	}
	sbom.Format, sbom.Driver, sbom.Digest, sbom.Source = core.Format, driver, artifact.Digest, artifact.Source
	sbom.Origin, sbom.By, sbom.Made = core.BillImported, meta.Principal, i.Now().UTC().Round(0)
	_, err = i.State.Update(ctx, meta, func(tx *state.Tx) error {
		state.SBOMs.Put(tx, core.BillID(driver, artifact.Digest), sbom)
		return nil
	})
	return sbom, err
}
