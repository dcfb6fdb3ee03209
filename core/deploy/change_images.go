package deploy

import (
	"context"
	"sync"

	"github.com/instarhq/instar/core/deploy/admission"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/deploy/planning"
	"github.com/instarhq/instar/sdk"
)

// Images is an optional part of Drivers.
type Images interface {
	// DescribeImage returns the ports and volumes that a pinned image declares.
	DescribeImage(ctx context.Context, compute core.Compute, pinned core.Artifact) (core.Image, error)
}

// describeImages reads the images of a plan, all at once. One that cannot be read does not refuse the plan.
func describeImages(ctx context.Context, a *attempt) error {
	images, ok := a.engine.drivers.(Images)
	if !ok || !a.onlyPlan {
		return nil
	}

	var group sync.WaitGroup
	known := map[planning.ArtifactKey]*core.Image{}
	a.images = map[string]*core.Image{}
	for i := range a.Set.Services {
		name, s := a.Set.Services[i].Name, &a.Set.Services[i].Spec
		if s.Artifact.Digest == "" || !admission.DriverCan(a.r, s.Compute.Driver, sdk.CapImages) {
			continue
		}

		key := planning.ArtifactKey{Driver: s.Compute.Driver, Target: s.Compute.Target, Artifact: s.Artifact}
		if known[key] == nil {
			image := &core.Image{}
			known[key] = image
			group.Go(func() {
				var err error
				*image, err = images.DescribeImage(ctx, s.Compute, s.Artifact)
				if err != nil {
					*image = core.Image{Unknown: err.Error()}
				}
			})
		}
		a.images[name] = known[key]
	}
	group.Wait()
	return ctx.Err()
}

func checkMovedVolumes(ctx context.Context, a *attempt) error {
	for i := range a.Set.Services {
		if err := a.engine.CheckMovedVolume(ctx, &a.Set.Services[i]); err != nil {
			return err
		}
	}
	return nil
}

// CheckMovedVolume is planning.CheckMovedVolume for a pinned service. It asks drivers, so no transaction may call it.
func (e *Engine) CheckMovedVolume(ctx context.Context, d *core.Declared) error {
	view := e.state.View()
	return planning.CheckMovedVolume(view, d, func(s *core.Spec) (image core.Image) {
		images, ok := e.drivers.(Images)
		if ok && s.Artifact.Digest != "" && admission.DriverCan(view, s.Compute.Driver, sdk.CapImages) {
			image, _ = images.DescribeImage(ctx, s.Compute, s.Artifact) // the plan warns of an image that cannot be read
		}
		return image
	})
}
