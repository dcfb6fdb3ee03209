package deploy

import (
	"context"

	"github.com/instarhq/instar/core"
)

// DescribeImages returns what the images of a set declare, by service. Unlike a plan, it does not admit the set, which
// may still lack their volumes and ports.
func (e *Engine) DescribeImages(ctx context.Context, meta core.Meta, set core.Set) (map[string]*core.Image, error) {
	a := &attempt{Change: Change{Meta: meta, Set: set}, engine: e, r: e.state.View(), onlyPlan: true}
	err := a.run(ctx, stage{authorize, normalise, pinArtifacts, pinUploads, describeImages})
	return a.images, err
}
