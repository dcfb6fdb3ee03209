package artifacts

import (
	"context"
	"io"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/platform/driverhost"
	"github.com/instarhq/instar/sdk"
)

// Fetch implements derive.Artifacts.
func (x *Exchange) Fetch(ctx context.Context, compute core.Compute, artifact core.Artifact) error {
	driver, err := x.Drivers().Compute(compute.Driver, compute.Target)
	if err != nil {
		return err
	}
	return driverhost.Error(driver.Fetch(ctx, driverhost.Artifact(artifact), nil))
}

// ImportDerived implements derive.Artifacts.
func (x *Exchange) ImportDerived(ctx context.Context, compute core.Compute, digest core.Digest, r io.Reader) error {
	keeper, err := x.keeper(compute.Driver, compute.Target)
	if err != nil {
		return driverhost.Error(err)
	}

	x.notePinned(compute.Driver, digest)
	return driverhost.Error(keeper.ImportArtifact(ctx, string(digest), r))
}

// PinDerived implements derive.Artifacts. The driver gets no source rule, because a command of the node's configuration
// has named the source.
func (x *Exchange) PinDerived(ctx context.Context, compute core.Compute, source string) (core.Digest, error) {
	driver, err := x.Host.Compute(compute.Driver, compute.Target)
	if err != nil {
		return "", err
	}
	pinned, err := driver.Resolve(ctx, sdk.Artifact{Source: source})
	if err != nil {
		return "", driverhost.Error(err)
	}
	if pinned.Digest == "" {
		return "", core.Errorf(core.CodeInternal, "driver %s has pinned it without a digest", compute.Driver)
	}

	x.notePinned(compute.Driver, core.Digest(pinned.Digest))
	return core.Digest(pinned.Digest), nil
}
