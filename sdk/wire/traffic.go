package wire

import (
	"bytes"
	"context"
	"encoding/json"
	"time"

	"google.golang.org/grpc"

	"github.com/instarhq/instar/sdk"
	"github.com/instarhq/instar/sdk/wire/driverv1"
)

type trafficClient struct {
	driverClient
	traffic driverv1.TrafficServiceClient
	routes  driverv1.RouteServiceClient
}

// NewTraffic returns a client of the traffic driver at the other end of conn.
func NewTraffic(conn grpc.ClientConnInterface) sdk.Traffic {
	return &trafficClient{
		newDriverClient(conn), driverv1.NewTrafficServiceClient(conn), driverv1.NewRouteServiceClient(conn),
	}
}

// Apply implements sdk.Traffic.
func (c *trafficClient) Apply(ctx context.Context, route sdk.Route) error {
	_, err := c.traffic.Apply(ctx, &driverv1.ApplyRequest{Route: routeToWire(route)})
	return fromStatus(ctx, err)
}

// Observe implements sdk.Traffic.
func (c *trafficClient) Observe(ctx context.Context, route string) (sdk.Observation, error) {
	resp, err := c.traffic.Observe(ctx, &driverv1.ObserveRequest{Route: route})
	if err != nil {
		return sdk.Observation{}, fromStatus(ctx, err)
	}
	return observationFromWire(resp), nil
}

// List implements sdk.Traffic.
func (c *trafficClient) List(ctx context.Context) ([]string, error) {
	resp, err := c.traffic.ListRoutes(ctx, &driverv1.ListRoutesRequest{})
	if err != nil {
		return nil, fromStatus(ctx, err)
	}
	return resp.GetRoutes(), nil
}

// Remove implements sdk.Traffic.
func (c *trafficClient) Remove(ctx context.Context, route string, generation uint64, drain time.Duration) error {
	_, err := c.traffic.Remove(ctx, &driverv1.RemoveRequest{
		Route: route, Generation: generation, Drain: durationToWire(drain),
	})
	return fromStatus(ctx, err)
}

// Hold implements sdk.Traffic.
func (c *trafficClient) Hold(ctx context.Context, route string, limits sdk.HoldLimits) error {
	_, err := c.traffic.Hold(ctx, &driverv1.HoldRequest{
		Route: route, Requests: int64(limits.Requests), Timeout: durationToWire(limits.Timeout),
	})
	return fromStatus(ctx, err)
}

// Release implements sdk.Traffic.
func (c *trafficClient) Release(ctx context.Context, route string) error {
	_, err := c.traffic.Release(ctx, &driverv1.ReleaseRequest{Route: route})
	return fromStatus(ctx, err)
}

// Every client implements the optional interface. The error is Unsupported if the driver does not.
var _ sdk.LatencyCounter = (*trafficClient)(nil)

// CountLatencies implements sdk.LatencyCounter.
func (c *trafficClient) CountLatencies(ctx context.Context, route string) ([]sdk.EndpointLatencies, error) {
	resp, err := c.traffic.CountLatencies(ctx, &driverv1.CountLatenciesRequest{Route: route})
	if err != nil {
		return nil, fromStatus(ctx, err)
	}
	return each(resp.GetEndpoints(), latenciesFromWire), nil
}

type trafficServer struct {
	driverv1.UnimplementedTrafficServiceServer
	driverv1.UnimplementedRouteServiceServer
	impl sdk.Traffic
}

// Apply answers driverv1.TrafficService.
func (s *trafficServer) Apply(ctx context.Context, req *driverv1.ApplyRequest) (*driverv1.ApplyResponse, error) {
	route, err := routeFromWire(req.GetRoute())
	if err == nil {
		err = s.impl.Apply(ctx, route)
	}
	return &driverv1.ApplyResponse{}, toStatus(ctx, err)
}

// Observe answers driverv1.TrafficService.
func (s *trafficServer) Observe(ctx context.Context, req *driverv1.ObserveRequest) (*driverv1.ObserveResponse, error) {
	o, err := s.impl.Observe(ctx, req.GetRoute())
	return observationToWire(o), toStatus(ctx, err)
}

// ListRoutes answers driverv1.TrafficService.
func (s *trafficServer) ListRoutes(
	ctx context.Context, _ *driverv1.ListRoutesRequest,
) (*driverv1.ListRoutesResponse, error) {
	routes, err := s.impl.List(ctx)
	return &driverv1.ListRoutesResponse{Routes: routes}, toStatus(ctx, err)
}

// Remove answers driverv1.TrafficService.
func (s *trafficServer) Remove(ctx context.Context, req *driverv1.RemoveRequest) (*driverv1.RemoveResponse, error) {
	err := s.impl.Remove(ctx, req.GetRoute(), req.GetGeneration(), req.GetDrain().AsDuration())
	return &driverv1.RemoveResponse{}, toStatus(ctx, err)
}

// Hold answers driverv1.TrafficService.
func (s *trafficServer) Hold(ctx context.Context, req *driverv1.HoldRequest) (*driverv1.HoldResponse, error) {
	limits := sdk.HoldLimits{Requests: int(req.GetRequests()), Timeout: req.GetTimeout().AsDuration()}
	err := s.impl.Hold(ctx, req.GetRoute(), limits)
	return &driverv1.HoldResponse{}, toStatus(ctx, err)
}

// Release answers driverv1.TrafficService.
func (s *trafficServer) Release(ctx context.Context, req *driverv1.ReleaseRequest) (*driverv1.ReleaseResponse, error) {
	err := s.impl.Release(ctx, req.GetRoute())
	return &driverv1.ReleaseResponse{}, toStatus(ctx, err)
}

// CountLatencies answers driverv1.TrafficService.
func (s *trafficServer) CountLatencies(
	ctx context.Context, req *driverv1.CountLatenciesRequest,
) (*driverv1.CountLatenciesResponse, error) {
	counter, ok := s.impl.(sdk.LatencyCounter)
	if !ok {
		return nil, toStatus(ctx, sdk.Unsupported("this driver does not count latencies"))
	}
	all, err := counter.CountLatencies(ctx, req.GetRoute())
	return &driverv1.CountLatenciesResponse{Endpoints: each(all, latenciesToWire)}, toStatus(ctx, err)
}

var protocols = enum[sdk.Protocol, driverv1.Protocol]{
	sdk.ProtocolHTTP: driverv1.Protocol_PROTOCOL_HTTP,
	sdk.ProtocolTCP:  driverv1.Protocol_PROTOCOL_TCP,
}

var endpointStates = enum[sdk.EndpointState, driverv1.EndpointState]{
	sdk.EndpointUp:       driverv1.EndpointState_ENDPOINT_STATE_UP,
	sdk.EndpointDown:     driverv1.EndpointState_ENDPOINT_STATE_DOWN,
	sdk.EndpointDraining: driverv1.EndpointState_ENDPOINT_STATE_DRAINING,
}

func routeToWire(r sdk.Route) *driverv1.Route {
	w := &driverv1.Route{
		Id: r.ID, Generation: r.Generation, Listen: r.Listen, Protocol: protocols.toWire(r.Protocol),
		Host: r.Host, Path: r.Path, Drain: durationToWire(r.Drain), Config: r.Config, Pools: each(r.Pools, poolToWire),
	}
	if r.TLS != nil {
		w.Tls = &driverv1.TLS{CertificateFile: r.TLS.CertificateFile, KeyFile: r.TLS.KeyFile}
	}
	if r.Sticky != nil {
		w.Sticky = &driverv1.Sticky{Revision: int64(r.Sticky.Revision), MaxAge: durationToWire(r.Sticky.MaxAge)}
	}
	if r.Filters != nil {
		w.Filters, _ = json.Marshal(r.Filters) // cannot fail for these types
	}
	return w
}

func routeFromWire(w *driverv1.Route) (sdk.Route, error) {
	r := sdk.Route{
		ID: w.GetId(), Generation: w.GetGeneration(), Listen: w.GetListen(), Protocol: protocols.fromWire(w.GetProtocol()),
		Host: w.GetHost(), Path: w.GetPath(), Drain: w.GetDrain().AsDuration(), Config: jsonFromWire(w.GetConfig()),
		Pools: each(w.GetPools(), poolFromWire),
	}
	if t := w.GetTls(); t != nil {
		r.TLS = &sdk.TLS{CertificateFile: t.GetCertificateFile(), KeyFile: t.GetKeyFile()}
	}
	if s := w.GetSticky(); s != nil {
		r.Sticky = &sdk.Sticky{Revision: int(s.GetRevision()), MaxAge: s.GetMaxAge().AsDuration()}
	}
	if len(w.GetFilters()) == 0 {
		return r, nil
	}
	decoder := json.NewDecoder(bytes.NewReader(w.GetFilters()))
	decoder.DisallowUnknownFields() // an unknown one may be a guard
	err := decoder.Decode(&r.Filters)
	if err != nil {
		return r, sdk.Unsupported("this driver cannot read the filters of route %s: %w", r.ID, err)
	}
	return r, nil
}

func poolToWire(p sdk.Pool) *driverv1.Pool {
	return &driverv1.Pool{
		Revision: int64(p.Revision), Weight: int64(p.Weight), Preview: p.Preview, Preferred: p.Preferred,
		Direct: p.Direct,
		Endpoints: each(p.Endpoints, func(e sdk.Endpoint) *driverv1.Endpoint {
			return &driverv1.Endpoint{Id: e.ID, Address: e.Address}
		}),
	}
}

func poolFromWire(w *driverv1.Pool) sdk.Pool {
	return sdk.Pool{
		Revision: int(w.GetRevision()), Weight: int(w.GetWeight()), Preview: w.GetPreview(), Preferred: w.GetPreferred(),
		Direct: w.GetDirect(),
		Endpoints: each(w.GetEndpoints(), func(e *driverv1.Endpoint) sdk.Endpoint {
			return sdk.Endpoint{ID: e.GetId(), Address: e.GetAddress()}
		}),
	}
}

func observationToWire(o sdk.Observation) *driverv1.ObserveResponse {
	w := &driverv1.ObserveResponse{
		Route: o.Route, Generation: o.Generation, Listening: o.Listening, Held: int64(o.Held),
		Pools: each(o.Pools, func(p sdk.PoolObservation) *driverv1.PoolObservation {
			return &driverv1.PoolObservation{
				Revision: int64(p.Revision), Weight: int64(p.Weight), Preview: p.Preview,
				Endpoints: each(p.Endpoints, endpointToWire),
			}
		}),
		Draining: each(o.Draining, endpointToWire), Unserved: o.Unserved, Outcomes: outcomesToWire(o.Outcomes),
	}
	if o.Drift != nil {
		w.Drift = &driverv1.RouteDrift{Changes: o.Drift.Changes, Since: timeToWire(o.Drift.Since)}
	}
	return w
}

func observationFromWire(w *driverv1.ObserveResponse) sdk.Observation {
	o := sdk.Observation{
		Route: w.GetRoute(), Generation: w.GetGeneration(), Listening: w.GetListening(), Held: int(w.GetHeld()),
		Pools: each(w.GetPools(), func(p *driverv1.PoolObservation) sdk.PoolObservation {
			return sdk.PoolObservation{
				Revision: int(p.GetRevision()), Weight: int(p.GetWeight()), Preview: p.GetPreview(),
				Endpoints: each(p.GetEndpoints(), endpointFromWire),
			}
		}),
		Draining: each(w.GetDraining(), endpointFromWire), Unserved: w.GetUnserved(),
		Outcomes: outcomesFromWire(w.GetOutcomes()),
	}
	if d := w.GetDrift(); d != nil {
		o.Drift = &sdk.Drift{Changes: d.GetChanges(), Since: timeFromWire(d.GetSince())}
	}
	return o
}

func endpointToWire(e sdk.EndpointObservation) *driverv1.EndpointObservation {
	return &driverv1.EndpointObservation{
		Id: e.ID, Address: e.Address, State: endpointStates.toWire(e.State), InFlight: int64(e.InFlight),
		Requests: e.Requests, Errors: e.Errors, Reason: e.Reason, Outcomes: outcomesToWire(e.Outcomes),
		Latency: &driverv1.Latency{
			P50: durationToWire(e.Latency.P50), P90: durationToWire(e.Latency.P90), P99: durationToWire(e.Latency.P99),
			Max: durationToWire(e.Latency.Max), Count: e.Latency.Count,
		},
	}
}

func endpointFromWire(w *driverv1.EndpointObservation) sdk.EndpointObservation {
	l := w.GetLatency()
	return sdk.EndpointObservation{
		ID: w.GetId(), Address: w.GetAddress(), State: endpointStates.fromWire(w.GetState()), InFlight: int(w.GetInFlight()),
		Requests: w.GetRequests(), Errors: w.GetErrors(), Reason: w.GetReason(),
		Outcomes: outcomesFromWire(w.GetOutcomes()),
		Latency: sdk.Latency{
			P50: l.GetP50().AsDuration(), P90: l.GetP90().AsDuration(), P99: l.GetP99().AsDuration(),
			Max: l.GetMax().AsDuration(), Count: l.GetCount(),
		},
	}
}

func outcomesToWire(o *sdk.Outcomes) *driverv1.Outcomes {
	if o == nil {
		return nil
	}
	return &driverv1.Outcomes{
		Served: o.Served, Declined: o.Declined, Failed: o.Failed, Waiting: o.Waiting, Abandoned: o.Abandoned,
		Cancelled: o.Cancelled, Recent: o.Recent,
	}
}

func outcomesFromWire(w *driverv1.Outcomes) *sdk.Outcomes {
	if w == nil {
		return nil
	}
	return &sdk.Outcomes{
		Served: w.GetServed(), Declined: w.GetDeclined(), Failed: w.GetFailed(), Waiting: w.GetWaiting(),
		Abandoned: w.GetAbandoned(), Cancelled: w.GetCancelled(), Recent: w.GetRecent(),
	}
}

func latenciesToWire(e sdk.EndpointLatencies) *driverv1.EndpointLatencies {
	return &driverv1.EndpointLatencies{
		Id: e.ID, Address: e.Address,
		Counts: each(e.Counts, func(c sdk.LatencyCount) *driverv1.LatencyCount {
			return &driverv1.LatencyCount{UpTo: durationToWire(c.UpTo), Requests: c.Requests}
		}),
	}
}

func latenciesFromWire(w *driverv1.EndpointLatencies) sdk.EndpointLatencies {
	return sdk.EndpointLatencies{
		ID: w.GetId(), Address: w.GetAddress(),
		Counts: each(w.GetCounts(), func(c *driverv1.LatencyCount) sdk.LatencyCount {
			return sdk.LatencyCount{UpTo: c.GetUpTo().AsDuration(), Requests: c.GetRequests()}
		}),
	}
}
