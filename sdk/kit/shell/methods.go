package shell

import (
	"context"
	"io"
	"reflect"
	"time"

	"github.com/instarhq/instar/sdk"
)

// call runs f as a call of the session. I is the interface of the target that f needs.
func call[I any, T Target](ctx context.Context, c *Compute[T], f func(context.Context, I) error) error {
	s, err := c.Session()
	if err != nil {
		return err
	}
	target, ok := Target(s.Current()).(I)
	if !ok {
		return sdk.Unsupported("this driver does not implement %v", reflect.TypeFor[I]())
	}
	ctx, done, err := s.Calls.Begin(ctx)
	if err != nil {
		return err
	}
	defer done()
	return f(ctx, target)
}

// get is call for a method with a result.
func get[I, R any, T Target](ctx context.Context, c *Compute[T], f func(context.Context, I) (R, error)) (R, error) {
	var result R
	err := call(ctx, c, func(ctx context.Context, target I) (err error) {
		result, err = f(ctx, target)
		return err
	})
	return result, err
}

// Probe implements sdk.Compute.
func (c *Compute[T]) Probe(ctx context.Context, report func(sdk.Health) error) error {
	return call(ctx, c, func(ctx context.Context, t Target) error { return t.Probe(ctx, report) })
}

// Resolve implements sdk.Compute.
func (c *Compute[T]) Resolve(ctx context.Context, artifact sdk.Artifact) (sdk.Artifact, error) {
	return get(ctx, c, func(ctx context.Context, t Target) (sdk.Artifact, error) { return t.Resolve(ctx, artifact) })
}

// Fetch implements sdk.Compute.
func (c *Compute[T]) Fetch(ctx context.Context, artifact sdk.Artifact, progress func(sdk.FetchProgress)) error {
	return call(ctx, c, func(ctx context.Context, t Target) error { return t.Fetch(ctx, artifact, progress) })
}

// Create implements sdk.Compute.
func (c *Compute[T]) Create(ctx context.Context, spec sdk.InstanceSpec) (sdk.Instance, error) {
	return get(ctx, c, func(ctx context.Context, t Target) (sdk.Instance, error) { return t.Create(ctx, spec) })
}

// Destroy implements sdk.Compute.
func (c *Compute[T]) Destroy(ctx context.Context, id string, grace time.Duration) error {
	return call(ctx, c, func(ctx context.Context, t Target) error { return t.Destroy(ctx, id, grace) })
}

// Inspect implements sdk.Compute.
func (c *Compute[T]) Inspect(ctx context.Context, id string) (sdk.Instance, error) {
	return get(ctx, c, func(ctx context.Context, t Target) (sdk.Instance, error) { return t.Inspect(ctx, id) })
}

// List implements sdk.Compute.
func (c *Compute[T]) List(ctx context.Context, cluster string) ([]sdk.Instance, error) {
	return get(ctx, c, func(ctx context.Context, t Target) ([]sdk.Instance, error) { return t.List(ctx, cluster) })
}

// Watch implements sdk.Compute.
func (c *Compute[T]) Watch(ctx context.Context, event func(sdk.Instance) error) error {
	return call(ctx, c, func(ctx context.Context, t Target) error { return t.Watch(ctx, event) })
}

// Logs implements sdk.Compute.
func (c *Compute[T]) Logs(ctx context.Context, id string, opts sdk.LogOptions, line func(sdk.LogLine) error) error {
	return call(ctx, c, func(ctx context.Context, t Target) error { return t.Logs(ctx, id, opts, line) })
}

// Usage implements sdk.Compute.
func (c *Compute[T]) Usage(ctx context.Context, interval time.Duration, report func([]sdk.Usage) error) error {
	return call(ctx, c, func(ctx context.Context, t Target) error { return t.Usage(ctx, interval, report) })
}

// Prune implements sdk.Compute.
func (c *Compute[T]) Prune(ctx context.Context, keep []string) (int64, error) {
	return get(ctx, c, func(ctx context.Context, t Target) (int64, error) { return t.Prune(ctx, keep) })
}

// CheckWorkload implements sdk.WorkloadChecker.
func (c *Compute[T]) CheckWorkload(ctx context.Context, spec sdk.InstanceSpec) error {
	return call(ctx, c, func(ctx context.Context, t sdk.WorkloadChecker) error { return t.CheckWorkload(ctx, spec) })
}

// FindObstacle implements sdk.ObstacleFinder.
func (c *Compute[T]) FindObstacle(ctx context.Context, spec sdk.InstanceSpec) (obstacle string, err error) {
	err = call(ctx, c, func(ctx context.Context, t sdk.ObstacleFinder) (err error) {
		obstacle, err = t.FindObstacle(ctx, spec)
		return err
	})
	return obstacle, err
}

// ExportArtifact implements sdk.ArtifactKeeper.
func (c *Compute[T]) ExportArtifact(ctx context.Context, digest string, w io.Writer) error {
	return call(ctx, c, func(ctx context.Context, t sdk.ArtifactKeeper) error {
		return t.ExportArtifact(ctx, digest, w)
	})
}

// ImportArtifact implements sdk.ArtifactKeeper.
func (c *Compute[T]) ImportArtifact(ctx context.Context, digest string, r io.Reader) error {
	return call(ctx, c, func(ctx context.Context, t sdk.ArtifactKeeper) error {
		return t.ImportArtifact(ctx, digest, r)
	})
}

// ReadContent implements sdk.ContentReader. As in the protocol, a target that is not one answers with its export.
func (c *Compute[T]) ReadContent(ctx context.Context, digest string, w io.Writer) error {
	if !reflect.TypeFor[T]().Implements(reflect.TypeFor[sdk.ContentReader]()) {
		return c.ExportArtifact(ctx, digest, w)
	}
	return call(ctx, c, func(ctx context.Context, t sdk.ContentReader) error { return t.ReadContent(ctx, digest, w) })
}

// FindEvidence implements sdk.EvidenceFinder.
func (c *Compute[T]) FindEvidence(
	ctx context.Context, artifact sdk.Artifact, kinds []sdk.EvidenceKind, found func(sdk.Evidence) error,
) error {
	return call(ctx, c, func(ctx context.Context, t sdk.EvidenceFinder) error {
		return t.FindEvidence(ctx, artifact, kinds, found)
	})
}

// ListVersions implements sdk.VersionLister.
func (c *Compute[T]) ListVersions(ctx context.Context, source string) ([]string, error) {
	return get(ctx, c, func(ctx context.Context, t sdk.VersionLister) ([]string, error) {
		return t.ListVersions(ctx, source)
	})
}

// RunHealthCommand implements sdk.HealthCommander.
func (c *Compute[T]) RunHealthCommand(
	ctx context.Context, spec sdk.InstanceSpec, timeout time.Duration,
) (sdk.HealthResult, error) {
	return get(ctx, c, func(ctx context.Context, t sdk.HealthCommander) (sdk.HealthResult, error) {
		return t.RunHealthCommand(ctx, spec, timeout)
	})
}

// Attach implements sdk.Attacher.
func (c *Compute[T]) Attach(ctx context.Context, id string, in <-chan sdk.TerminalInput, out func([]byte) error) error {
	return call(ctx, c, func(ctx context.Context, t sdk.Attacher) error { return t.Attach(ctx, id, in, out) })
}

// DescribeImage implements sdk.ImageDescriber.
func (c *Compute[T]) DescribeImage(ctx context.Context, artifact sdk.Artifact) (sdk.Image, error) {
	return get(ctx, c, func(ctx context.Context, d sdk.ImageDescriber) (sdk.Image, error) {
		return d.DescribeImage(ctx, artifact)
	})
}

// FindVolume implements sdk.VolumeFinder.
func (c *Compute[T]) FindVolume(ctx context.Context, query sdk.VolumeQuery) (sdk.FoundVolume, error) {
	return get(ctx, c, func(ctx context.Context, d sdk.VolumeFinder) (sdk.FoundVolume, error) {
		return d.FindVolume(ctx, query)
	})
}

// Exec implements sdk.Executor.
func (c *Compute[T]) Exec(
	ctx context.Context, req sdk.ExecRequest, in <-chan sdk.TerminalInput, stdout, stderr io.Writer,
) (code int, err error) {
	err = call(ctx, c, func(ctx context.Context, d sdk.Executor) (err error) {
		code, err = d.Exec(ctx, req, in, stdout, stderr)
		return err
	})
	return code, err
}
