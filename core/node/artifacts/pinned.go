package artifacts

import (
	"context"
	"io"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/platform/driverhost"
)

// ExportPinned is Export for an artifact that a plan has pinned, and that no revision may have yet.
func (x *Exchange) ExportPinned(ctx context.Context, driver string, artifact core.Artifact, w io.Writer) error {
	x.notePinned(driver, artifact.Digest)
	if targets := x.targets(driver); len(targets) > 0 {
		client, err := x.Drivers().Compute(driver, targets[0])
		if err != nil {
			return err
		}
		if err := client.Fetch(ctx, driverhost.Artifact(artifact), nil); err != nil {
			return driverhost.Error(err)
		}
	}
	return x.Export(ctx, driver, artifact.Digest, w)
}

// ImportPinned gives the result of ExportPinned to a target of the driver.
func (x *Exchange) ImportPinned(ctx context.Context, driver string, digest core.Digest, r io.Reader) error {
	x.notePinned(driver, digest)
	keeper, err := x.keeper(driver, "")
	if err != nil {
		return err
	}
	return driverhost.Error(keeper.ImportArtifact(ctx, string(digest), r))
}
