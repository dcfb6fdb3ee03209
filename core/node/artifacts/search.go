package artifacts

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/state"
	"github.com/instarhq/instar/sdk"
)

// searchLimit is how long the other nodes may take to look for an image.
const searchLimit = 15 * time.Second

// searchImage pins an image that only the engines of other nodes have. It returns notFound if none has it.
func (x *Exchange) searchImage(
	ctx context.Context, compute core.Compute, artifact core.Artifact, asker asker, notFound error,
) (core.Artifact, error) {
	ctx, cancel := context.WithTimeout(ctx, searchLimit)
	defer cancel()
	nodes := state.NodesWithDriver(x.State.View(), compute.Driver, core.NodeUnreachable)
	found := make([]core.Artifact, len(nodes))
	var group sync.WaitGroup
	for i, node := range nodes {
		group.Go(func() { found[i], _ = x.resolveAt(ctx, node, compute, artifact, asker) }) // an error leaves it empty
	}
	group.Wait()
	first := slices.IndexFunc(found, func(a core.Artifact) bool { return a.Digest != "" })
	if first < 0 {
		return core.Artifact{}, notFound
	}
	for i, other := range found {
		if other.Digest != "" && other.Digest != found[first].Digest {
			return core.Artifact{}, core.Errorf(core.CodeInvalid,
				"nodes have different images with this name: %s has %s, and %s has %s",
				nodes[first], found[first].Digest, nodes[i], other.Digest).
				WithHint("write the id as the source, or send the image of this machine with -upload")
		}
	}
	sdk.Warn(ctx, "%s is the image %.19s of node %s", artifact.Source, found[first].Digest, nodes[first])
	return found[first], nil
}
