package driverhost

import (
	"context"
	"io"
	"slices"
	"time"

	"github.com/instarhq/instar/plugins/traffic/proxy/handover"
	"github.com/instarhq/instar/sdk"
)

// The clients below forward each call to the current process of the target. They wrap calls instead of the gRPC
// connection, because timeouts depend on arguments, and an upgrade waits for some gRPC streams (Fetch) but not for
// others (Watch). Like the clients of sdk/wire, they have all optional methods. A driver without one answers
// Unsupported.
var (
	_ sdk.Compute         = (*computeClient)(nil)
	_ sdk.WorkloadChecker = (*computeClient)(nil)
	_ sdk.ArtifactKeeper  = (*computeClient)(nil)
	_ sdk.ContentReader   = (*computeClient)(nil)
	_ sdk.EvidenceFinder  = (*computeClient)(nil)
	_ sdk.HealthCommander = (*computeClient)(nil)
	_ sdk.Attacher        = (*computeClient)(nil)
	_ sdk.VersionLister   = (*computeClient)(nil)
	_ sdk.ImageDescriber  = (*computeClient)(nil)
	_ sdk.VolumeFinder    = (*computeClient)(nil)
	_ sdk.Executor        = (*computeClient)(nil)
	_ sdk.ObstacleFinder  = (*computeClient)(nil)
	_ sdk.RouteChecker    = (*trafficClient)(nil)
	_ sdk.Traffic         = (*trafficClient)(nil)
	_ sdk.LatencyCounter  = (*trafficClient)(nil)
	_ sdk.Metrics         = (*metricsClient)(nil)
	_ sdk.MetricsWriter   = (*metricsClient)(nil)
)

type driverClient struct{ t *target }

func (c driverClient) Describe(ctx context.Context) (sdk.Description, error) {
	return call(ctx, c.t, "Describe", quickCall,
		func(ctx context.Context, d sdk.Driver) (sdk.Description, error) { return d.Describe(ctx) })
}

// Configure is not available to users of a target, because Host.Open configures it.
func (c driverClient) Configure(context.Context, sdk.ConfigureRequest) error {
	return sdk.Unsupported("%s is configured by its host", c.t.key)
}

func (c driverClient) Probe(ctx context.Context, report func(sdk.Health) error) error {
	return stream(ctx, c.t, "Probe", func(ctx context.Context, d sdk.Driver) error { return d.Probe(ctx, report) })
}

type computeClient struct{ driverClient }

func (c *computeClient) Resolve(ctx context.Context, artifact sdk.Artifact) (sdk.Artifact, error) {
	ctx = withRequest(ctx, artifact)
	return call(ctx, c.t, "Resolve", bulkCall,
		func(ctx context.Context, d sdk.Compute) (sdk.Artifact, error) { return d.Resolve(ctx, artifact) })
}

func (c *computeClient) Fetch(ctx context.Context, artifact sdk.Artifact, progress func(sdk.FetchProgress)) error {
	ctx = withRequest(ctx, artifact)
	return run(ctx, c.t, "Fetch", bulkCall, func(ctx context.Context, d sdk.Compute) error {
		return d.Fetch(ctx, artifact, progress)
	})
}

func (c *computeClient) Create(ctx context.Context, spec sdk.InstanceSpec) (sdk.Instance, error) {
	ctx = withRequest(ctx, spec)
	instance, err := call(ctx, c.t, "Create", workCall,
		func(ctx context.Context, d sdk.Compute) (sdk.Instance, error) { return d.Create(ctx, c.fit(spec)) })
	return c.t.scrubInstance(instance), err
}

func (c *computeClient) fit(spec sdk.InstanceSpec) sdk.InstanceSpec {
	spec.Config = c.t.fitWorkload(spec.Config)
	return spec
}

func (c *computeClient) Destroy(ctx context.Context, id string, grace time.Duration) error {
	return run(ctx, c.t, "Destroy", grace+workCall,
		func(ctx context.Context, d sdk.Compute) error { return d.Destroy(ctx, id, grace) })
}

func (c *computeClient) Inspect(ctx context.Context, id string) (sdk.Instance, error) {
	instance, err := call(ctx, c.t, "Inspect", quickCall,
		func(ctx context.Context, d sdk.Compute) (sdk.Instance, error) { return d.Inspect(ctx, id) })
	return c.t.scrubInstance(instance), err
}

func (c *computeClient) List(ctx context.Context, cluster string) ([]sdk.Instance, error) {
	instances, err := call(ctx, c.t, "List", quickCall,
		func(ctx context.Context, d sdk.Compute) ([]sdk.Instance, error) { return d.List(ctx, cluster) })
	for i := range instances {
		instances[i] = c.t.scrubInstance(instances[i])
	}
	return instances, err
}

func (c *computeClient) Watch(ctx context.Context, event func(sdk.Instance) error) error {
	return stream(ctx, c.t, "Watch", func(ctx context.Context, d sdk.Compute) error {
		return d.Watch(ctx, func(instance sdk.Instance) error { return event(c.t.scrubInstance(instance)) })
	})
}

func (c *computeClient) Logs(ctx context.Context, id string, opts sdk.LogOptions, line func(sdk.LogLine) error) error {
	return stream(ctx, c.t, "Logs", func(ctx context.Context, d sdk.Compute) error {
		return d.Logs(ctx, id, opts, c.t.scrubLines(line))
	})
}

func (c *computeClient) Usage(ctx context.Context, interval time.Duration, report func([]sdk.Usage) error) error {
	return stream(ctx, c.t, "Usage", func(ctx context.Context, d sdk.Compute) error {
		return d.Usage(ctx, interval, report)
	})
}

func (c *computeClient) Prune(ctx context.Context, keep []string) (int64, error) {
	return call(ctx, c.t, "Prune", workCall,
		func(ctx context.Context, d sdk.Compute) (int64, error) { return d.Prune(ctx, keep) })
}

func (c *computeClient) ExportArtifact(ctx context.Context, digest string, w io.Writer) error {
	return run(ctx, c.t, "ExportArtifact", bulkCall, func(ctx context.Context, d sdk.ArtifactKeeper) error {
		return d.ExportArtifact(ctx, digest, w)
	})
}

func (c *computeClient) ImportArtifact(ctx context.Context, digest string, r io.Reader) error {
	return run(ctx, c.t, "ImportArtifact", bulkCall, func(ctx context.Context, d sdk.ArtifactKeeper) error {
		return d.ImportArtifact(ctx, digest, r)
	})
}

func (c *computeClient) ReadContent(ctx context.Context, digest string, w io.Writer) error {
	return run(ctx, c.t, "ReadContent", bulkCall, func(ctx context.Context, d sdk.ContentReader) error {
		return d.ReadContent(ctx, digest, w)
	})
}

func (c *computeClient) FindEvidence(
	ctx context.Context, artifact sdk.Artifact, kinds []sdk.EvidenceKind, found func(sdk.Evidence) error,
) error {
	ctx = withRequest(ctx, artifact)
	return run(ctx, c.t, "FindEvidence", workCall, func(ctx context.Context, d sdk.EvidenceFinder) error {
		return d.FindEvidence(ctx, artifact, kinds, found)
	})
}

func (c *computeClient) Attach(
	ctx context.Context, id string, in <-chan sdk.TerminalInput, out func([]byte) error,
) error {
	return stream(ctx, c.t, "Attach", func(ctx context.Context, d sdk.Attacher) error {
		return d.Attach(ctx, id, in, out)
	})
}

func (c *computeClient) ListVersions(ctx context.Context, source string) ([]string, error) {
	ctx = withRequest(ctx, source)
	return call(ctx, c.t, "ListVersions", workCall, func(ctx context.Context, d sdk.VersionLister) ([]string, error) {
		return d.ListVersions(ctx, source)
	})
}

func (c *computeClient) CheckWorkload(ctx context.Context, spec sdk.InstanceSpec) error {
	ctx = withRequest(ctx, spec)
	return run(ctx, c.t, "CheckWorkload", quickCall, func(ctx context.Context, d sdk.WorkloadChecker) error {
		return d.CheckWorkload(ctx, c.fit(spec))
	})
}

func (c *computeClient) RunHealthCommand(
	ctx context.Context, spec sdk.InstanceSpec, timeout time.Duration,
) (sdk.HealthResult, error) {
	ctx = withRequest(ctx, spec)
	return call(ctx, c.t, "RunHealthCommand", timeout+quickCall,
		func(ctx context.Context, d sdk.HealthCommander) (sdk.HealthResult, error) {
			result, err := d.RunHealthCommand(ctx, c.fit(spec), timeout)
			result.Failure = c.t.scrubAnswer(ctx, result.Failure)
			return result, err
		})
}

func (c *computeClient) DescribeImage(ctx context.Context, artifact sdk.Artifact) (sdk.Image, error) {
	ctx = withRequest(ctx, artifact)
	return call(ctx, c.t, "DescribeImage", workCall, func(ctx context.Context, d sdk.ImageDescriber) (sdk.Image, error) {
		return d.DescribeImage(ctx, artifact)
	})
}

func (c *computeClient) FindVolume(ctx context.Context, query sdk.VolumeQuery) (sdk.FoundVolume, error) {
	ctx = withRequest(ctx, query)
	return call(ctx, c.t, "FindVolume", quickCall,
		func(ctx context.Context, d sdk.VolumeFinder) (sdk.FoundVolume, error) {
			return d.FindVolume(ctx, query)
		})
}

func (c *computeClient) Exec(
	ctx context.Context, req sdk.ExecRequest, in <-chan sdk.TerminalInput, stdout, stderr io.Writer,
) (code int, err error) {
	ctx = withRequest(ctx, req)
	err = stream(ctx, c.t, "Exec", func(ctx context.Context, d sdk.Executor) (err error) {
		code, err = d.Exec(ctx, req, in, stdout, stderr)
		return err
	})
	return code, err
}

func (c *computeClient) FindObstacle(ctx context.Context, spec sdk.InstanceSpec) (string, error) {
	ctx = withRequest(ctx, spec)
	return call(ctx, c.t, "FindObstacle", quickCall,
		func(ctx context.Context, d sdk.ObstacleFinder) (string, error) {
			obstacle, err := d.FindObstacle(ctx, c.fit(spec))
			return c.t.scrubAnswer(ctx, obstacle), err
		})
}

type trafficClient struct{ driverClient }

func (c *trafficClient) CheckRoute(ctx context.Context, route sdk.Route) error {
	ctx = withRequest(ctx, route)
	return run(ctx, c.t, "CheckRoute", quickCall,
		func(ctx context.Context, d sdk.RouteChecker) error { return d.CheckRoute(ctx, route) })
}

func (c *trafficClient) Apply(ctx context.Context, route sdk.Route) error {
	ctx = withRequest(ctx, route)
	return run(ctx, c.t, "Apply", quickCall, func(ctx context.Context, d sdk.Traffic) error {
		route.Config = c.t.fitWorkload(route.Config)
		return d.Apply(ctx, route)
	})
}

func (c *trafficClient) Observe(ctx context.Context, route string) (sdk.Observation, error) {
	observed, err := call(ctx, c.t, "Observe", quickCall,
		func(ctx context.Context, d sdk.Traffic) (sdk.Observation, error) { return d.Observe(ctx, route) })
	c.t.scrubDrift(observed.Drift)
	return observed, err
}

func (c *trafficClient) List(ctx context.Context) ([]string, error) {
	routes, err := call(ctx, c.t, "List", quickCall,
		func(ctx context.Context, d sdk.Traffic) ([]string, error) { return d.List(ctx) })
	// callers remove unknown routes
	return slices.DeleteFunc(routes, func(id string) bool { return id == handover.KeepRoute }), err
}

func (c *trafficClient) Remove(ctx context.Context, route string, generation uint64, drain time.Duration) error {
	return run(ctx, c.t, "Remove", drain+quickCall, func(ctx context.Context, d sdk.Traffic) error {
		return d.Remove(ctx, route, generation, drain)
	})
}

func (c *trafficClient) Hold(ctx context.Context, route string, limits sdk.HoldLimits) error {
	return run(ctx, c.t, "Hold", quickCall, func(ctx context.Context, d sdk.Traffic) error {
		return d.Hold(ctx, route, limits)
	})
}

func (c *trafficClient) Release(ctx context.Context, route string) error {
	return run(ctx, c.t, "Release", quickCall,
		func(ctx context.Context, d sdk.Traffic) error { return d.Release(ctx, route) })
}

func (c *trafficClient) CountLatencies(ctx context.Context, route string) ([]sdk.EndpointLatencies, error) {
	return call(ctx, c.t, "CountLatencies", quickCall,
		func(ctx context.Context, d sdk.LatencyCounter) ([]sdk.EndpointLatencies, error) {
			return d.CountLatencies(ctx, route)
		})
}

type metricsClient struct{ driverClient }

func (c *metricsClient) Query(ctx context.Context, q sdk.Query) (sdk.Result, error) {
	ctx = withRequest(ctx, q)
	return call(ctx, c.t, "Query", quickCall,
		func(ctx context.Context, d sdk.Metrics) (sdk.Result, error) { return d.Query(ctx, q) })
}

func (c *metricsClient) Write(ctx context.Context, series []sdk.Series) error {
	return run(ctx, c.t, "Write", quickCall, func(ctx context.Context, d sdk.MetricsWriter) error {
		return d.Write(ctx, series)
	})
}
