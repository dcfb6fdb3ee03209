package artifacts

import (
	"context"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/platform/driverhost"
	"github.com/instarhq/instar/core/platform/identity"
	"github.com/instarhq/instar/sdk"
)

const (
	imagePath  = "/rpc/v1/describe-image"
	imageLimit = 45 * time.Second // timeout for all nodes together
)

// DescribeImage implements deploy.Images. Like Resolve, it asks other nodes for an image that this one cannot read.
func (x *Exchange) DescribeImage(ctx context.Context, compute core.Compute, pinned core.Artifact) (core.Image, error) {
	ctx, cancel := context.WithTimeout(ctx, imageLimit)
	defer cancel()
	asked := resolveRequest{Compute: compute, Artifact: pinned}

	var image core.Image
	driver, err := x.Host.Compute(compute.Driver, compute.Target)
	if err == nil {
		image, err = describeImage(ctx, driver, asked)
	}
	for _, node := range x.nodesWith(compute, identity.CallerOf(ctx).Via) {
		if err == nil || ctx.Err() != nil {
			break
		}
		err = x.ask(ctx, node, imagePath, asked, &image)
	}
	return image, err
}

func describeImage(ctx context.Context, driver sdk.Compute, asked resolveRequest) (core.Image, error) {
	describer, ok := driver.(sdk.ImageDescriber)
	if !ok {
		return core.Image{}, core.Errorf(core.CodeUnsupported, "the driver %s describes no images", asked.Compute.Driver)
	}

	artifact := driverhost.Artifact(asked.Artifact)
	if asked.Artifact.IsUploaded() {
		artifact.Source = artifact.Digest // no registry has it
	}
	image, err := describer.DescribeImage(ctx, artifact)
	described := core.Image{
		TCPPorts: image.TCPPorts, UDPPorts: image.UDPPorts, Volumes: image.Volumes,
		Entrypoint: image.Entrypoint, Command: image.Command,
	}
	if h := image.Health; h != nil {
		described.Health = &core.ImageHealth{
			Interval: core.Duration(h.Interval), Timeout: core.Duration(h.Timeout),
			StartPeriod: core.Duration(h.StartPeriod), Retries: h.Retries,
		}
	}
	return described, driverhost.Error(err)
}
