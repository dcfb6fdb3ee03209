package wire

import (
	"context"
	"time"

	"google.golang.org/grpc"

	"github.com/instarhq/instar/sdk"
	"github.com/instarhq/instar/sdk/wire/driverv1"
)

type computeClient struct {
	driverClient
	compute   driverv1.ComputeServiceClient
	container driverv1.ContainerServiceClient
	obstacle  driverv1.ObstacleServiceClient
}

// NewCompute returns a client of the compute driver at the other end of conn.
func NewCompute(conn grpc.ClientConnInterface) sdk.Compute {
	return &computeClient{
		newDriverClient(conn),
		driverv1.NewComputeServiceClient(conn),
		driverv1.NewContainerServiceClient(conn),
		driverv1.NewObstacleServiceClient(conn),
	}
}

// Resolve implements sdk.Compute.
func (c *computeClient) Resolve(ctx context.Context, artifact sdk.Artifact) (sdk.Artifact, error) {
	resp, err := c.compute.Resolve(ctx, &driverv1.ResolveRequest{
		Artifact: artifactToWire(artifact), Rule: ruleToWire(ctx),
	})
	if err != nil {
		return sdk.Artifact{}, fromStatus(ctx, err)
	}
	if resp.GetRuled() {
		sdk.SourceRuleOf(ctx)
	}
	for _, warning := range resp.GetWarnings() {
		sdk.Warn(ctx, "%s", warning)
	}
	return artifactFromWire(resp.GetArtifact()), nil
}

// Fetch implements sdk.Compute.
func (c *computeClient) Fetch(ctx context.Context, artifact sdk.Artifact, progress func(sdk.FetchProgress)) error {
	if progress == nil {
		progress = func(sdk.FetchProgress) {}
	}
	return drain(ctx, func(ctx context.Context) (grpc.ServerStreamingClient[driverv1.FetchResponse], error) {
		return c.compute.Fetch(ctx, &driverv1.FetchRequest{Artifact: artifactToWire(artifact)})
	}, func(m *driverv1.FetchResponse) error {
		progress(sdk.FetchProgress{Done: m.GetDone(), Total: m.GetTotal()})
		return nil
	})
}

// Create implements sdk.Compute.
func (c *computeClient) Create(ctx context.Context, spec sdk.InstanceSpec) (sdk.Instance, error) {
	resp, err := c.compute.Create(ctx, specToWire(spec))
	if err != nil {
		return sdk.Instance{}, fromStatus(ctx, err)
	}
	return instanceFromWire(resp.GetInstance()), nil
}

// Destroy implements sdk.Compute.
func (c *computeClient) Destroy(ctx context.Context, id string, grace time.Duration) error {
	_, err := c.compute.Destroy(ctx, &driverv1.DestroyRequest{Id: id, Grace: durationToWire(grace)})
	return fromStatus(ctx, err)
}

// Inspect implements sdk.Compute.
func (c *computeClient) Inspect(ctx context.Context, id string) (sdk.Instance, error) {
	resp, err := c.compute.Inspect(ctx, &driverv1.InspectRequest{Id: id})
	if err != nil {
		return sdk.Instance{}, fromStatus(ctx, err)
	}
	return instanceFromWire(resp.GetInstance()), nil
}

// List implements sdk.Compute.
func (c *computeClient) List(ctx context.Context, cluster string) ([]sdk.Instance, error) {
	resp, err := c.compute.List(ctx, &driverv1.ListRequest{Cluster: cluster})
	if err != nil {
		return nil, fromStatus(ctx, err)
	}
	return each(resp.GetInstances(), instanceFromWire), nil
}

// Watch implements sdk.Compute.
func (c *computeClient) Watch(ctx context.Context, event func(sdk.Instance) error) error {
	return drain(ctx, func(ctx context.Context) (grpc.ServerStreamingClient[driverv1.WatchResponse], error) {
		return c.compute.Watch(ctx, &driverv1.WatchRequest{})
	}, func(m *driverv1.WatchResponse) error { return event(instanceFromWire(m.GetInstance())) })
}

// Logs implements sdk.Compute.
func (c *computeClient) Logs(ctx context.Context, id string, opts sdk.LogOptions, line func(sdk.LogLine) error) error {
	return drain(ctx, func(ctx context.Context) (grpc.ServerStreamingClient[driverv1.LogsResponse], error) {
		return c.compute.Logs(ctx, &driverv1.LogsRequest{
			Id: id, Follow: opts.Follow, Tail: int32(opts.Tail), WholeLines: opts.WholeLines,
		})
	}, func(m *driverv1.LogsResponse) error { return line(lineFromWire(m)) })
}

// Usage implements sdk.Compute.
func (c *computeClient) Usage(ctx context.Context, interval time.Duration, report func([]sdk.Usage) error) error {
	return drain(ctx, func(ctx context.Context) (grpc.ServerStreamingClient[driverv1.UsageResponse], error) {
		return c.compute.Usage(ctx, &driverv1.UsageRequest{Interval: durationToWire(interval)})
	}, func(m *driverv1.UsageResponse) error { return report(each(m.GetSamples(), usageFromWire)) })
}

// Prune implements sdk.Compute.
func (c *computeClient) Prune(ctx context.Context, keep []string) (int64, error) {
	resp, err := c.compute.Prune(ctx, &driverv1.PruneRequest{Keep: keep})
	if err != nil {
		return 0, fromStatus(ctx, err)
	}
	return resp.GetFreed(), nil
}

type computeServer struct {
	driverv1.UnimplementedComputeServiceServer
	driverv1.UnimplementedContainerServiceServer
	driverv1.UnimplementedObstacleServiceServer
	impl sdk.Compute
}

// Resolve answers driverv1.ComputeService.
func (s *computeServer) Resolve(ctx context.Context, req *driverv1.ResolveRequest) (*driverv1.ResolveResponse, error) {
	ctx, ruled := ruleFromWire(ctx, req.GetRule())
	ctx, warnings := sdk.WithWarnings(ctx)
	a, err := s.impl.Resolve(ctx, artifactFromWire(req.GetArtifact()))
	return &driverv1.ResolveResponse{Artifact: artifactToWire(a), Ruled: ruled(), Warnings: warnings()}, toStatus(ctx, err)
}

// Fetch answers driverv1.ComputeService.
func (s *computeServer) Fetch(
	req *driverv1.FetchRequest, stream grpc.ServerStreamingServer[driverv1.FetchResponse],
) error {
	err := s.impl.Fetch(stream.Context(), artifactFromWire(req.GetArtifact()), func(p sdk.FetchProgress) {
		// If the caller has disconnected, the context ends the fetch.
		_ = stream.Send(&driverv1.FetchResponse{Done: p.Done, Total: p.Total})
	})
	return toStatus(stream.Context(), err)
}

// Create answers driverv1.ComputeService.
func (s *computeServer) Create(ctx context.Context, req *driverv1.CreateRequest) (*driverv1.CreateResponse, error) {
	i, err := s.impl.Create(ctx, specFromWire(req))
	return &driverv1.CreateResponse{Instance: instanceToWire(i)}, toStatus(ctx, err)
}

// Destroy answers driverv1.ComputeService.
func (s *computeServer) Destroy(ctx context.Context, req *driverv1.DestroyRequest) (*driverv1.DestroyResponse, error) {
	err := s.impl.Destroy(ctx, req.GetId(), req.GetGrace().AsDuration())
	return &driverv1.DestroyResponse{}, toStatus(ctx, err)
}

// Inspect answers driverv1.ComputeService.
func (s *computeServer) Inspect(ctx context.Context, req *driverv1.InspectRequest) (*driverv1.InspectResponse, error) {
	i, err := s.impl.Inspect(ctx, req.GetId())
	return &driverv1.InspectResponse{Instance: instanceToWire(i)}, toStatus(ctx, err)
}

// List answers driverv1.ComputeService.
func (s *computeServer) List(ctx context.Context, req *driverv1.ListRequest) (*driverv1.ListResponse, error) {
	list, err := s.impl.List(ctx, req.GetCluster())
	return &driverv1.ListResponse{Instances: each(list, instanceToWire)}, toStatus(ctx, err)
}

// Watch answers driverv1.ComputeService.
func (s *computeServer) Watch(
	_ *driverv1.WatchRequest, stream grpc.ServerStreamingServer[driverv1.WatchResponse],
) error {
	err := s.impl.Watch(stream.Context(), func(i sdk.Instance) error {
		return stream.Send(&driverv1.WatchResponse{Instance: instanceToWire(i)})
	})
	return toStatus(stream.Context(), err)
}

// Logs answers driverv1.ComputeService.
func (s *computeServer) Logs(
	req *driverv1.LogsRequest, stream grpc.ServerStreamingServer[driverv1.LogsResponse],
) error {
	opts := sdk.LogOptions{Follow: req.GetFollow(), Tail: int(req.GetTail()), WholeLines: req.GetWholeLines()}
	err := s.impl.Logs(stream.Context(), req.GetId(), opts, func(l sdk.LogLine) error {
		return stream.Send(lineToWire(l))
	})
	return toStatus(stream.Context(), err)
}

// Usage answers driverv1.ComputeService.
func (s *computeServer) Usage(
	req *driverv1.UsageRequest, stream grpc.ServerStreamingServer[driverv1.UsageResponse],
) error {
	err := s.impl.Usage(stream.Context(), req.GetInterval().AsDuration(), func(list []sdk.Usage) error {
		return stream.Send(&driverv1.UsageResponse{Samples: each(list, usageToWire)})
	})
	return toStatus(stream.Context(), err)
}

// Prune answers driverv1.ComputeService.
func (s *computeServer) Prune(ctx context.Context, req *driverv1.PruneRequest) (*driverv1.PruneResponse, error) {
	freed, err := s.impl.Prune(ctx, req.GetKeep())
	return &driverv1.PruneResponse{Freed: freed}, toStatus(ctx, err)
}

var instanceStates = enum[sdk.InstanceState, driverv1.InstanceState]{
	sdk.StateCreating:  driverv1.InstanceState_INSTANCE_STATE_CREATING,
	sdk.StateRunning:   driverv1.InstanceState_INSTANCE_STATE_RUNNING,
	sdk.StateExited:    driverv1.InstanceState_INSTANCE_STATE_EXITED,
	sdk.StateDestroyed: driverv1.InstanceState_INSTANCE_STATE_DESTROYED,
}

func artifactToWire(a sdk.Artifact) *driverv1.Artifact {
	return &driverv1.Artifact{Source: a.Source, Checksum: a.Checksum, Digest: a.Digest}
}

func artifactFromWire(a *driverv1.Artifact) sdk.Artifact {
	return sdk.Artifact{Source: a.GetSource(), Checksum: a.GetChecksum(), Digest: a.GetDigest()}
}

func specToWire(s sdk.InstanceSpec) *driverv1.CreateRequest {
	return &driverv1.CreateRequest{
		Id: s.ID, Cluster: s.Cluster, Generation: s.Generation, Service: s.Service,
		Revision: int64(s.Revision), RevisionDigest: s.RevisionDigest,
		Artifact: artifactToWire(s.Artifact), Config: s.Config, Env: s.Env,
		Ports: each(s.Ports, func(p sdk.Port) *driverv1.Port {
			return &driverv1.Port{Name: p.Name, Number: int32(p.Number), Direct: p.Direct}
		}),
		Resources: resourcesToWire(s.Resources),
		Mounts: each(s.Mounts, func(m sdk.Mount) *driverv1.Mount {
			return &driverv1.Mount{Path: m.Path, Data: m.Data, Mode: m.Mode, Secret: m.Secret, Expand: m.Expand}
		}),
		Grace: durationToWire(s.Grace), Command: s.Command, Terminal: s.Terminal, Secrets: s.Secrets, Hosts: s.Hosts,
		Project: s.Project, Dns: s.DNS, Checks: each(s.Checks, checkToWire), Overlaps: s.Overlaps, Pipes: s.Pipes,
		Volumes: each(s.Volumes, func(v sdk.Volume) *driverv1.Volume {
			return &driverv1.Volume{Path: v.Path, Source: v.Source, ReadOnly: v.ReadOnly, Own: v.Own, Managed: v.Managed}
		}),
	}
}

func specFromWire(s *driverv1.CreateRequest) sdk.InstanceSpec {
	return sdk.InstanceSpec{
		ID: s.GetId(), Cluster: s.GetCluster(), Generation: s.GetGeneration(), Service: s.GetService(),
		Revision: int(s.GetRevision()), RevisionDigest: s.GetRevisionDigest(),
		Artifact: artifactFromWire(s.GetArtifact()), Config: jsonFromWire(s.GetConfig()), Env: s.GetEnv(),
		Ports: each(s.GetPorts(), func(p *driverv1.Port) sdk.Port {
			return sdk.Port{Name: p.GetName(), Number: int(p.GetNumber()), Direct: p.GetDirect()}
		}),
		Resources: resourcesFromWire(s.GetResources()),
		Mounts: each(s.GetMounts(), func(m *driverv1.Mount) sdk.Mount {
			return sdk.Mount{
				Path: m.GetPath(), Data: m.GetData(), Mode: m.GetMode(), Secret: m.GetSecret(), Expand: m.GetExpand(),
			}
		}),
		Grace: s.GetGrace().AsDuration(), Command: s.GetCommand(), Terminal: s.GetTerminal(), Secrets: s.GetSecrets(),
		Hosts: s.GetHosts(), Project: s.GetProject(), DNS: s.GetDns(),
		Checks: each(s.GetChecks(), checkFromWire), Overlaps: s.GetOverlaps(), Pipes: s.GetPipes(),
		Volumes: each(s.GetVolumes(), func(v *driverv1.Volume) sdk.Volume {
			return sdk.Volume{
				Path: v.GetPath(), Source: v.GetSource(), ReadOnly: v.GetReadOnly(), Own: v.GetOwn(), Managed: v.GetManaged(),
			}
		}),
	}
}

func instanceToWire(i sdk.Instance) *driverv1.Instance {
	w := &driverv1.Instance{
		Id: i.ID, Cluster: i.Cluster, Generation: i.Generation, Service: i.Service,
		Revision: int64(i.Revision), RevisionDigest: i.RevisionDigest, State: instanceStates.toWire(i.State),
		Addresses: i.Addresses, Fingerprint: i.Fingerprint, Created: timeToWire(i.Created), Cgroup: i.Cgroup, Ip: i.IP,
		LoopbackPorts: i.LoopbackPorts, WaitsFor: text(i.WaitsFor), Hostname: text(i.Hostname),
		Zone: text(i.Zone), Readiness: readinessToWire(i.Readiness),
	}
	if i.Exit != nil {
		w.Exit = &driverv1.Exit{
			Code: int32(i.Exit.Code), Signal: i.Exit.Signal, Oom: i.Exit.OOM, Interrupted: i.Exit.Interrupted,
			Message: text(i.Exit.Message), At: timeToWire(i.Exit.At),
		}
	}
	if i.Drift != nil {
		w.Drift = &driverv1.Drift{Since: timeToWire(i.Drift.Since), Urgent: i.Drift.Urgent}
		w.Drift.Stopping, w.Drift.Unknown = i.Drift.Stopping, text(i.Drift.Unknown)
		for _, change := range i.Drift.Changes {
			w.Drift.Changes = append(w.Drift.Changes, text(change))
		}
	}
	return w
}

func instanceFromWire(w *driverv1.Instance) sdk.Instance {
	i := sdk.Instance{
		ID: w.GetId(), Cluster: w.GetCluster(), Generation: w.GetGeneration(), Service: w.GetService(),
		Revision: int(w.GetRevision()), RevisionDigest: w.GetRevisionDigest(), State: instanceStates.fromWire(w.GetState()),
		Addresses: w.GetAddresses(), Fingerprint: w.GetFingerprint(), Created: timeFromWire(w.GetCreated()),
		Cgroup: w.GetCgroup(), IP: w.GetIp(), LoopbackPorts: w.GetLoopbackPorts(), WaitsFor: w.GetWaitsFor(),
		Hostname: w.GetHostname(),
		Zone:     w.GetZone(), Readiness: readinessFromWire(w.GetReadiness()),
	}
	if e := w.GetExit(); e != nil {
		i.Exit = &sdk.Exit{
			Code: int(e.GetCode()), Signal: e.GetSignal(), OOM: e.GetOom(), Interrupted: e.GetInterrupted(),
			Message: e.GetMessage(), At: timeFromWire(e.GetAt()),
		}
	}
	if d := w.GetDrift(); d != nil {
		i.Drift = &sdk.Drift{Changes: d.GetChanges(), Since: timeFromWire(d.GetSince()), Urgent: d.GetUrgent()}
		i.Drift.Stopping, i.Drift.Unknown = d.GetStopping(), d.GetUnknown()
	}
	return i
}

func lineToWire(l sdk.LogLine) *driverv1.LogsResponse {
	return &driverv1.LogsResponse{Time: timeToWire(l.Time), Stream: l.Stream, Text: text(l.Text)}
}

func lineFromWire(w *driverv1.LogsResponse) sdk.LogLine {
	return sdk.LogLine{Time: timeFromWire(w.GetTime()), Stream: w.GetStream(), Text: w.GetText()}
}

func usageToWire(u sdk.Usage) *driverv1.UsageSample {
	return &driverv1.UsageSample{
		Id: u.ID, At: timeToWire(u.At), CpuNanos: u.CPUNanos, Memory: u.Memory, NoMemory: text(u.NoMemory),
	}
}

func usageFromWire(w *driverv1.UsageSample) sdk.Usage {
	return sdk.Usage{
		ID: w.GetId(), At: timeFromWire(w.GetAt()), CPUNanos: w.GetCpuNanos(), Memory: w.GetMemory(),
		NoMemory: w.GetNoMemory(),
	}
}

// ruleToWire returns the source rule of a context, or nil.
func ruleToWire(ctx context.Context) *driverv1.SourceRule {
	rule, ok := sdk.PeekSourceRule(ctx)
	if !ok {
		return nil
	}
	return &driverv1.SourceRule{Private: rule.Private, Public: rule.Public, Held: rule.Held}
}

// ruleFromWire returns a context with a request's source rule, and a function that reports whether the driver has used
// it.
func ruleFromWire(ctx context.Context, rule *driverv1.SourceRule) (_ context.Context, asked func() bool) {
	if rule == nil {
		return ctx, func() bool { return false }
	}
	return sdk.WithSourceRule(ctx, sdk.SourceRule{
		Private: rule.GetPrivate(), Public: rule.GetPublic(), Held: rule.GetHeld(),
	})
}
