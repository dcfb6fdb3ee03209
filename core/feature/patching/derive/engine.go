package derive

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"slices"
	"sync"

	"github.com/instarhq/instar/core"
)

// layersPrefix is blobs.ExportPrefix of the sdk, whose libraries the daemon does not need otherwise.
const layersPrefix = "blobs/sha256/"

// borrowsEngine reports whether the container engine of this node derives the images of another driver.
func (r *Runner) borrowsEngine(driver string) bool {
	hasLayers := func(d core.Driver) bool { return d.Name == driver && d.Can(core.CapLayers) }
	return len(r.Commands[driver].Args) == 0 && slices.ContainsFunc(r.Drivers(), hasLayers)
}

// deriveInEngine lends the parent to the engine, and takes the result back. The engine's copies are pruned later,
// because no revision names them.
func (r *Runner) deriveInEngine(ctx context.Context, request Request) (none core.Artifact, err error) {
	parent := request.Parent.Digest
	if err := r.passImage(ctx, parent, request.Driver, core.Compute{Driver: core.ImageDriver}); err != nil {
		return none, err
	}

	derived, err := r.derive(ctx, Request{
		Driver: core.ImageDriver, Parent: core.Artifact{Source: string(parent), Digest: parent}, Packages: request.Packages,
	})
	if err != nil {
		return none, err
	}

	owner := core.Compute{Driver: request.Driver, Target: request.Target}
	return derived, r.passImage(ctx, derived.Digest, core.ImageDriver, owner)
}

// passImage streams an image from one driver to a target of another one.
func (r *Runner) passImage(ctx context.Context, image core.Digest, from string, to core.Compute) error {
	target, err := r.findTarget(to.Driver, to.Target)
	if err != nil {
		return err
	}
	to.Target = target.Name

	pipe, w := io.Pipe()
	var exporting sync.WaitGroup
	defer exporting.Wait()
	defer func() { _ = pipe.Close() }() // ends the export
	exporting.Go(func() { w.CloseWithError(r.Artifacts.Export(ctx, from, image, w)) })

	export := bufio.NewReader(pipe)
	head, err := export.Peek(len(layersPrefix))
	if err != nil {
		return fmt.Errorf("export the image from %s: %w", from, err)
	}
	if string(head) != layersPrefix {
		return fmt.Errorf("its artifact is not from a Dockerfile, and %w", r.lacksCommand(from))
	}

	if err := r.Artifacts.ImportDerived(ctx, to, image, export); err != nil {
		return fmt.Errorf("give the image to %s: %w", to.Driver, err)
	}
	return nil
}
