package sdktest_test

import (
	"context"
	"slices"

	"github.com/instarhq/instar/sdk"
	"github.com/instarhq/instar/sdk/sdktest"
)

// logless is a driver without the capability "logs".
type logless struct {
	sdk.Compute
	sdk.ArtifactKeeper
	sdk.ContentReader
	sdk.EvidenceFinder
	sdk.Attacher
	sdk.VersionLister
	sdk.WorkloadChecker
	sdk.HealthCommander
	sdk.ImageDescriber
	sdk.VolumeFinder
	sdk.Executor
	sdk.ObstacleFinder
	sdk.TargetRemover
}

func withoutLogs(_ sdktest.T, d sdk.Compute) sdk.Compute {
	return &logless{
		d, d.(sdk.ArtifactKeeper), d.(sdk.ContentReader), d.(sdk.EvidenceFinder), d.(sdk.Attacher),
		d.(sdk.VersionLister), d.(sdk.WorkloadChecker), d.(sdk.HealthCommander),
		d.(sdk.ImageDescriber), d.(sdk.VolumeFinder), d.(sdk.Executor), d.(sdk.ObstacleFinder), d.(sdk.TargetRemover),
	}
}

func (d *logless) Describe(ctx context.Context) (sdk.Description, error) {
	desc, err := d.Compute.Describe(ctx)
	desc.Capabilities = slices.DeleteFunc(slices.Clone(desc.Capabilities),
		func(c sdk.Capability) bool { return c == sdk.CapLogs })
	return desc, err
}

func (d *logless) Logs(context.Context, string, sdk.LogOptions, func(sdk.LogLine) error) error {
	return sdk.Unsupported("there are no logs")
}
