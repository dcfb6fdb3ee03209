package wire

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"

	"github.com/zclconf/go-cty/cty"
	ctyjson "github.com/zclconf/go-cty/cty/json"
	"google.golang.org/grpc"

	"github.com/instarhq/instar/sdk"
	"github.com/instarhq/instar/sdk/wire/driverv1"
)

// driverClient implements sdk.Driver. The clients of all kinds embed it.
type driverClient struct {
	driver driverv1.DriverServiceClient
	target driverv1.TargetServiceClient
}

func newDriverClient(conn grpc.ClientConnInterface) driverClient {
	return driverClient{driverv1.NewDriverServiceClient(conn), driverv1.NewTargetServiceClient(conn)}
}

var _ sdk.Driver = driverClient{}

// Describe implements sdk.Driver.
func (c driverClient) Describe(ctx context.Context) (sdk.Description, error) {
	resp, err := c.driver.Describe(ctx, &driverv1.DescribeRequest{})
	if err != nil {
		return sdk.Description{}, fromStatus(ctx, err)
	}
	return descriptionFromWire(resp)
}

// Configure implements sdk.Driver.
func (c driverClient) Configure(ctx context.Context, req sdk.ConfigureRequest) error {
	_, err := c.driver.Configure(ctx, configureToWire(req))
	return fromStatus(ctx, err)
}

// Every client implements it. The error is Unsupported if the driver does not.
var _ sdk.TargetRemover = driverClient{}

// RemoveTarget implements sdk.TargetRemover.
func (c driverClient) RemoveTarget(ctx context.Context) error {
	_, err := c.driver.RemoveTarget(ctx, &driverv1.RemoveTargetRequest{})
	return fromStatus(ctx, err)
}

// CheckTarget implements sdk.TargetChecker. The error is Unsupported if the driver does not.
func (c driverClient) CheckTarget(ctx context.Context, config json.RawMessage) error {
	_, err := c.target.CheckTarget(ctx, &driverv1.CheckTargetRequest{Config: config})
	return fromStatus(ctx, err)
}

// Probe implements sdk.Driver.
func (c driverClient) Probe(ctx context.Context, report func(sdk.Health) error) error {
	return drain(ctx, func(ctx context.Context) (grpc.ServerStreamingClient[driverv1.ProbeResponse], error) {
		return c.driver.Probe(ctx, &driverv1.ProbeRequest{})
	}, func(m *driverv1.ProbeResponse) error { return report(healthFromWire(m)) })
}

// drain calls each for every message of a server stream, until the driver ends the stream. An error of each ends the
// call and is returned unchanged.
func drain[M any](
	ctx context.Context, open func(context.Context) (grpc.ServerStreamingClient[M], error), each func(*M) error,
) error {
	call, cancel := context.WithCancel(ctx)
	defer cancel()
	stream, err := open(call)
	if err != nil {
		return fromStatus(ctx, err)
	}
	for {
		message, err := stream.Recv()
		if errors.Is(err, io.EOF) {
			// A driver may return nil when the context ends.
			return ctx.Err()
		}
		if err != nil {
			return fromStatus(ctx, err)
		}
		if err := each(message); err != nil {
			return err
		}
	}
}

// driverServer serves the methods of sdk.Driver for all kinds.
type driverServer struct {
	driverv1.UnimplementedDriverServiceServer
	driverv1.UnimplementedTargetServiceServer
	impl sdk.Driver
}

// Describe answers driverv1.DriverService.
func (s *driverServer) Describe(ctx context.Context, _ *driverv1.DescribeRequest) (*driverv1.DescribeResponse, error) {
	d, err := s.impl.Describe(ctx)
	if err != nil {
		return nil, toStatus(ctx, err)
	}
	resp, err := descriptionToWire(d)
	return resp, toStatus(ctx, err)
}

// Configure answers driverv1.DriverService.
func (s *driverServer) Configure(
	ctx context.Context, req *driverv1.ConfigureRequest,
) (*driverv1.ConfigureResponse, error) {
	err := s.impl.Configure(ctx, configureFromWire(req))
	return &driverv1.ConfigureResponse{}, toStatus(ctx, err)
}

// RemoveTarget answers driverv1.DriverService.
func (s *driverServer) RemoveTarget(
	ctx context.Context, _ *driverv1.RemoveTargetRequest,
) (*driverv1.RemoveTargetResponse, error) {
	remover, ok := s.impl.(sdk.TargetRemover)
	if !ok {
		return nil, toStatus(ctx, sdk.Unsupported("this driver does not support RemoveTarget"))
	}
	return &driverv1.RemoveTargetResponse{}, toStatus(ctx, remover.RemoveTarget(ctx))
}

// CheckTarget answers driverv1.TargetService.
func (s *driverServer) CheckTarget(
	ctx context.Context, req *driverv1.CheckTargetRequest,
) (*driverv1.CheckTargetResponse, error) {
	checker, ok := s.impl.(sdk.TargetChecker)
	if !ok {
		return nil, toStatus(ctx, sdk.Unsupported("this driver does not support CheckTarget"))
	}
	return &driverv1.CheckTargetResponse{}, toStatus(ctx, checker.CheckTarget(ctx, req.GetConfig()))
}

// Probe answers driverv1.DriverService.
func (s *driverServer) Probe(
	_ *driverv1.ProbeRequest, stream grpc.ServerStreamingServer[driverv1.ProbeResponse],
) error {
	err := s.impl.Probe(stream.Context(), func(h sdk.Health) error { return stream.Send(healthToWire(h)) })
	return toStatus(stream.Context(), err)
}

var kinds = enum[sdk.Kind, driverv1.Kind]{
	sdk.KindCompute: driverv1.Kind_KIND_COMPUTE,
	sdk.KindTraffic: driverv1.Kind_KIND_TRAFFIC,
	sdk.KindMetrics: driverv1.Kind_KIND_METRICS,
}

var scopes = enum[sdk.Scope, driverv1.Scope]{
	sdk.ScopeNode:    driverv1.Scope_SCOPE_NODE,
	sdk.ScopeCluster: driverv1.Scope_SCOPE_CLUSTER,
}

func descriptionToWire(d sdk.Description) (*driverv1.DescribeResponse, error) {
	target, err := schemaToWire(d.Target)
	if err != nil {
		return nil, fmt.Errorf("target schema: %w", err)
	}
	workload, err := schemaToWire(d.Workload)
	if err != nil {
		return nil, fmt.Errorf("workload schema: %w", err)
	}
	return &driverv1.DescribeResponse{
		Name: d.Name, Version: d.Version, Kind: kinds.toWire(d.Kind), Scope: scopes.toWire(d.Scope),
		Doc:          text(d.Doc),
		Capabilities: each(d.Capabilities, func(c sdk.Capability) string { return string(c) }),
		Target:       target, Workload: workload, Guide: text(d.Guide),
	}, nil
}

func descriptionFromWire(d *driverv1.DescribeResponse) (sdk.Description, error) {
	target, err := schemaFromWire(d.GetTarget())
	if err != nil {
		return sdk.Description{}, fmt.Errorf("target schema: %w", err)
	}
	workload, err := schemaFromWire(d.GetWorkload())
	if err != nil {
		return sdk.Description{}, fmt.Errorf("workload schema: %w", err)
	}
	return sdk.Description{
		Name: d.GetName(), Version: d.GetVersion(), Kind: kinds.fromWire(d.GetKind()), Scope: scopes.fromWire(d.GetScope()),
		Doc:          d.GetDoc(),
		Capabilities: each(d.GetCapabilities(), func(c string) sdk.Capability { return sdk.Capability(c) }),
		Target:       target, Workload: workload, Guide: d.GetGuide(),
	}, nil
}

func schemaToWire(schema sdk.Schema) ([]*driverv1.Attribute, error) {
	out := make([]*driverv1.Attribute, 0, len(schema))
	for _, a := range schema {
		// Validate the schema first: cty panics if a type is missing or a capsule.
		if err := (sdk.Schema{a}).Validate(); err != nil {
			return nil, err
		}
		typ, err := ctyjson.MarshalType(a.Type)
		if err != nil {
			return nil, fmt.Errorf("attribute %q: type: %w", a.Name, err)
		}
		w := &driverv1.Attribute{Name: a.Name, Type: typ, Required: a.Required, Sensitive: a.Sensitive, Doc: text(a.Doc)}
		w.InSandbox, w.AllowedBy = string(a.InSandbox), a.AllowedBy
		if a.Default != cty.NilVal {
			w.Default, err = ctyjson.Marshal(a.Default, a.Type)
			if err != nil {
				return nil, fmt.Errorf("attribute %q: default: %w", a.Name, err)
			}
		}
		out = append(out, w)
	}
	return out, nil
}

func schemaFromWire(in []*driverv1.Attribute) (sdk.Schema, error) {
	var out sdk.Schema
	for _, w := range in {
		a := sdk.Attribute{Name: w.GetName(), Required: w.GetRequired(), Sensitive: w.GetSensitive(), Doc: w.GetDoc()}
		a.InSandbox, a.AllowedBy = sdk.SandboxUse(w.GetInSandbox()), w.GetAllowedBy()
		var err error
		a.Type, err = ctyjson.UnmarshalType(w.GetType())
		if err != nil {
			return nil, fmt.Errorf("attribute %q: type: %w", a.Name, err)
		}
		if len(w.GetDefault()) > 0 {
			a.Default, err = ctyjson.Unmarshal(w.GetDefault(), a.Type)
			if err != nil {
				return nil, fmt.Errorf("attribute %q: default: %w", a.Name, err)
			}
		}
		out = append(out, a)
	}
	return out, nil
}

func configureToWire(r sdk.ConfigureRequest) *driverv1.ConfigureRequest {
	return &driverv1.ConfigureRequest{
		Target: r.Target, Node: r.Node, Cluster: r.Cluster, Generation: r.Generation,
		StateDir: r.StateDir, Config: r.Config,
	}
}

func configureFromWire(r *driverv1.ConfigureRequest) sdk.ConfigureRequest {
	return sdk.ConfigureRequest{
		Target: r.GetTarget(), Node: r.GetNode(), Cluster: r.GetCluster(), Generation: r.GetGeneration(),
		StateDir: r.GetStateDir(), Config: jsonFromWire(r.GetConfig()),
	}
}

func healthToWire(h sdk.Health) *driverv1.ProbeResponse {
	return &driverv1.ProbeResponse{
		Healthy: h.Healthy, Reason: text(h.Reason), Attributes: labels(h.Attributes), Capacity: resourcesToWire(h.Capacity),
	}
}

func healthFromWire(h *driverv1.ProbeResponse) sdk.Health {
	return sdk.Health{
		Healthy: h.GetHealthy(), Reason: h.GetReason(), Attributes: h.GetAttributes(),
		Capacity: resourcesFromWire(h.GetCapacity()),
	}
}
