// Package compute is the compute driver libvirt. An instance is a domain of QEMU, and everything that the driver knows
// about it is in the domain's metadata. docs/drivers/libvirt.md is the manual.
package compute

import (
	"context"
	"encoding/json"
	"io"
	"slices"

	"github.com/instarhq/instar/sdk"
	"github.com/instarhq/instar/sdk/kit/shell"
)

// version is the driver's semantic version.
const version = "0.1.0"

// Driver is the compute driver. Configure binds it to a target.
type Driver struct{ shell.Compute[*target] }

var (
	_ sdk.Compute         = (*Driver)(nil)
	_ sdk.ArtifactKeeper  = (*target)(nil)
	_ sdk.ContentReader   = (*target)(nil)
	_ sdk.EvidenceFinder  = (*target)(nil)
	_ sdk.HealthCommander = (*target)(nil)
	_ sdk.ImageDescriber  = (*target)(nil)
	_ sdk.VersionLister   = (*target)(nil)
	_ sdk.WorkloadChecker = (*target)(nil)
)

// New returns a driver without a target.
func New() *Driver { return &Driver{} }

// Describe implements sdk.Driver.
func (d *Driver) Describe(context.Context) (sdk.Description, error) {
	return sdk.Description{
		Name: "libvirt", Version: version, Kind: sdk.KindCompute, Scope: sdk.ScopeNode, Doc: doc,
		Capabilities: []sdk.Capability{
			sdk.CapLogs, sdk.CapUsage, sdk.CapArtifacts, sdk.CapCommand, sdk.CapSecrets, sdk.CapVolumes, sdk.CapCheck,
			sdk.CapFreeze, sdk.CapContents, sdk.CapEvidence, sdk.CapOrigins, sdk.CapVersions, sdk.CapHealthCommand,
			sdk.CapUploads, sdk.CapGuests, sdk.CapLayers, sdk.CapSandbox, sdk.CapImages,
		},
		Target: targetSchema, Workload: workloadSchema,
	}, nil
}

// CheckTarget implements sdk.TargetChecker.
func (*Driver) CheckTarget(_ context.Context, config json.RawMessage) error {
	var c targetConfig
	if err := sdk.Decode(targetSchema, config, &c); err != nil {
		return err
	}
	return c.check()
}

// Configure implements sdk.Driver. It succeeds while libvirt is down.
func (d *Driver) Configure(ctx context.Context, req sdk.ConfigureRequest) error {
	var config targetConfig
	if err := sdk.Decode(targetSchema, req.Config, &config); err != nil {
		return err
	}
	if err := config.check(); err != nil {
		return err
	}
	return d.Bind(ctx, req, stateFormat, func(s *shell.Session[*target]) (*target, error) {
		if old := s.Current(); old != nil {
			return newTarget(old.session, req, config)
		}
		return openTarget(s, req, config)
	})
}

// Probe implements shell.Target.
func (t *target) Probe(ctx context.Context, report func(sdk.Health) error) error {
	return t.Probes.Probe(ctx, healthEvery, func(ctx context.Context) sdk.Health { return t.Current().health(ctx) },
		report)
}

// Resolve implements shell.Target.
func (t *target) Resolve(ctx context.Context, a sdk.Artifact) (sdk.Artifact, error) {
	return t.images.Resolve(ctx, a)
}

// Fetch implements shell.Target.
func (t *target) Fetch(ctx context.Context, a sdk.Artifact, progress func(sdk.FetchProgress)) error {
	return t.images.Fetch(ctx, a, progress)
}

// ExportArtifact implements sdk.ArtifactKeeper.
func (t *target) ExportArtifact(_ context.Context, digest string, w io.Writer) error {
	return t.images.Export(digest, w)
}

// ImportArtifact implements sdk.ArtifactKeeper.
func (t *target) ImportArtifact(ctx context.Context, digest string, r io.Reader) error {
	return t.images.Import(ctx, digest, r)
}

// DescribeImage implements sdk.ImageDescriber. A disk declares nothing, and a container image at least a command.
func (t *target) DescribeImage(_ context.Context, a sdk.Artifact) (sdk.Image, error) {
	i, err := t.images.Open(a.Digest)
	if err != nil || i.Process == nil {
		return sdk.Image{}, err
	}

	p := i.Process
	if len(p.Entrypoint)+len(p.Command) == 0 {
		p.Command = []string{"/sbin/init"}
	}
	return sdk.Image{TCPPorts: p.Ports, Volumes: p.Volumes, Entrypoint: p.Entrypoint, Command: p.Command}, nil
}

// ListVersions implements sdk.VersionLister.
func (t *target) ListVersions(ctx context.Context, source string) ([]string, error) {
	return t.images.Versions(ctx, source)
}

// FindEvidence implements sdk.EvidenceFinder. It finds no bills of materials: one that is attached to a container image
// with a disk describes that image, and not the disk.
func (t *target) FindEvidence(
	ctx context.Context, a sdk.Artifact, kinds []sdk.EvidenceKind, found func(sdk.Evidence) error,
) error {
	if !slices.Contains(kinds, sdk.EvidenceSignature) {
		return nil
	}

	signatures, err := t.images.Signatures(ctx, a)
	for _, e := range signatures {
		if err := found(e); err != nil {
			return err
		}
	}
	return err
}

// CheckWorkload implements sdk.WorkloadChecker.
func (t *target) CheckWorkload(_ context.Context, spec sdk.InstanceSpec) error {
	spec.ID = spec.Service // for placeholders
	_, err := t.newPlan(spec)
	return err
}

// List implements shell.Target.
func (t *target) List(ctx context.Context, cluster string) ([]sdk.Instance, error) {
	return t.list(ctx, cluster)
}

// Watch implements shell.Target.
func (t *target) Watch(ctx context.Context, event func(sdk.Instance) error) error {
	var p poller
	return t.Watchers.Watch(ctx, pollEvery,
		func(ctx context.Context) ([]sdk.Instance, error) { return p.list(ctx, t.Current()) }, event)
}
