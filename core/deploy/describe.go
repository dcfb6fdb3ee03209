package deploy

import (
	"context"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/deploy/outside"
)

// DescribeImages returns what the images of a set declare, by service. Unlike a plan, it does not admit the set, which
// may still lack their volumes and ports.
func (e *Engine) DescribeImages(ctx context.Context, meta core.Meta, set core.Set) (map[string]*core.Image, error) {
	a := &attempt{Change: Change{Meta: meta, Set: set}, engine: e, r: e.state.View(), onlyPlan: true}
	err := a.run(ctx, stage{authorize, normalise, pinArtifacts, pinUploads, describeImages})
	return a.images, err
}

// FindHostnames returns the host names that the services of a set have, or had under Compose.
func (e *Engine) FindHostnames(ctx context.Context, meta core.Meta, set core.Set) (map[string]string, error) {
	a := &attempt{Change: Change{Meta: meta, Set: set}, engine: e, r: e.state.View(), onlyPlan: true}
	if err := a.run(ctx, stage{authorize, normalise}); err != nil || e.data == nil {
		return nil, err
	}
	return outside.Nodes{Reader: a.r, Finder: e.data}.Hostnames(ctx, a.Set.Services)
}
