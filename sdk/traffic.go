package sdk

import (
	"context"
	"encoding/json"
	"time"
)

// PreviewHeader selects a pool that is not active yet. Its value is the pool's revision number. The request goes to
// that pool if the pool has Preview set, and is refused with 404 otherwise. The driver removes the header before it
// forwards the request.
const PreviewHeader = "Instar-Preview"

// Traffic forwards requests to instances. The data plane must not send a POST or PATCH again if an endpoint may have
// got it, because it may be an order. An answer that an endpoint breaks off must not look complete to the client.
type Traffic interface {
	Driver
	// Apply sets the desired state of one route, and returns when new requests follow it. The state is complete and
	// replaces the previous one. An older Generation than the applied one is Conflict and changes nothing; the same
	// Generation again is a no-op. The applied state survives restarts of the driver and of the data plane. Requests in
	// flight continue on endpoints that were removed or have no weight now. TCP and upgraded connections may last for
	// ever, so they are closed after Drain.
	Apply(ctx context.Context, route Route) error
	// Observe reads the route from the data plane; NotFound if it does not exist.
	Observe(ctx context.Context, route string) (Observation, error)
	// List returns the ids of all routes of this driver in the data plane.
	List(ctx context.Context) ([]string, error)
	// Remove removes the route. New requests are refused immediately, and requests in flight may take up to drain. The
	// driver remembers the generation, so that an older Apply cannot create the route again. Remove is idempotent.
	Remove(ctx context.Context, route string, generation uint64, drain time.Duration) error
	// Hold makes the route buffer new requests, within limits, until Release or until the timeout. Only with CapHold.
	Hold(ctx context.Context, route string, limits HoldLimits) error
	// Release forwards the held requests to the current pools.
	Release(ctx context.Context, route string) error
}

// HoldLimits limits the requests that a held route buffers. A request over a limit is refused with 503.
type HoldLimits struct {
	Requests int           // the largest number of buffered requests; 0: 1000
	Timeout  time.Duration // for each request, and for the hold itself; 0: 10s
}

// Protocol is the protocol of a listener.
type Protocol string

// The protocols of a listener.
const (
	ProtocolHTTP Protocol = "http" // HTTP/1.1, HTTP/2, WebSocket
	ProtocolTCP  Protocol = "tcp"
)

// Route is the complete desired state of one route.
type Route struct {
	ID         string
	Generation uint64 // from 1
	Listen     string // host:port; several HTTP routes may share one listener
	Protocol   Protocol
	Host       string // http: host name without port, or *.NAME for one label; empty: any. The most exact match wins
	Path       string // http: path prefix at segment borders; empty: any. The longest wins
	TLS        *TLS   // nil: plain. Routes on one listener all have TLS, or none
	Drain      time.Duration
	Config     json.RawMessage // of the driver's workload schema
	Pools      []Pool
	Sticky     *Sticky // http: clients stay at a revision; nil: each request is distributed by itself. Only with CapSticky

	// Filters are what the route does besides forwarding; nil: nothing. Only with the capabilities that Needs returns.
	Filters *Filters `json:",omitempty"`
}

// The cookies of sticky routes. ClientCookie has a random number from FirstClient to LastClient, which decides on the
// pool. The pool of Sticky.Revision has the lowest numbers, as many as its weight says, and the other pools follow in
// their order. PreviewHeader as a cookie has the effect of the header, or none if the revision has no pool with
// Preview.
const (
	ClientCookie = "Instar-Client"
	FirstClient  = 10000
	LastClient   = 19999
)

// Sticky distributes clients, and not each of their requests.
type Sticky struct {
	Revision int           // a client that it has served stays there while its weight grows
	MaxAge   time.Duration // how long clients keep ClientCookie
}

// TLS names the certificate of a listener.
type TLS struct {
	CertificateFile, KeyFile string // PEM
}

// Pool is one revision's share of a route.
type Pool struct {
	Revision  int
	Weight    int  // share of new requests relative to the other pools; 0: none
	Preview   bool // reachable with PreviewHeader
	Endpoints []Endpoint
	// Preferred has the ids of some Endpoints. The others get requests only while none of these accepts connections. Only
	// with CapPrefer.
	Preferred []string `json:",omitempty"`
	// Direct allows the driver to give TCP connections to a preferred endpoint as they are, with the client's address. It
	// must still count and drain them.
	Direct bool `json:",omitempty"`
}

// Endpoint is one instance of a pool.
type Endpoint struct {
	ID      string // the instance's id
	Address string // host:port
}

// EndpointState is the state of an endpoint in the data plane.
type EndpointState string

// The states of an endpoint.
const (
	EndpointUp       EndpointState = "up"       // gets requests if its pool has a weight
	EndpointDown     EndpointState = "down"     // the last attempt to connect has failed
	EndpointDraining EndpointState = "draining" // no longer part of the route; requests are still in flight
)

// Observation is the state of a route in the data plane.
type Observation struct {
	Route      string
	Generation uint64
	Listening  bool
	Held       int // requests buffered now
	// Drift has changes that others have made to the route in the data plane since this generation was applied, and that
	// the driver has reverted. It is nil if there are none. A change that is not reverted yet shows in the other fields.
	Drift *Drift
	Pools []PoolObservation
	// Draining has the endpoints that were removed from the route and still have requests in flight. An endpoint that is
	// neither here nor in Pools has none.
	Draining []EndpointObservation
	// Unserved counts the requests, or TCP connections, that the data plane has failed without counting them at an
	// endpoint, for example because the route has none. It may start again at 0.
	Unserved uint64
	// Outcomes counts the requests that no endpoint counts: those that the data plane has answered itself, and those
	// that wait for an endpoint. Its Failed equals Unserved. It may start again at 0. Only with CapOutcomes.
	Outcomes *Outcomes
}

// PoolObservation is the state of one pool in the data plane.
type PoolObservation struct {
	Revision  int
	Weight    int
	Preview   bool
	Endpoints []EndpointObservation
}

// EndpointObservation is the state of one endpoint in the data plane. Its counters start when the endpoint is added to
// the route, and never decrease.
type EndpointObservation struct {
	ID       string
	Address  string
	State    EndpointState
	InFlight int    // requests, or TCP and WebSocket connections
	Requests uint64 // answered or failed
	Errors   uint64 // 5xx answers and transport errors
	Latency  Latency
	// Reason says, for people, why requests to this endpoint fail, for example because of a malformed answer. It is
	// empty if they do not fail or the reason is unknown.
	Reason string
	// Outcomes counts all requests that the endpoint has got, also the open ones. Only with CapOutcomes; without
	// it, instar cannot tell a release that hangs from one without clients.
	Outcomes *Outcomes
}

// Latency summarises about the last minute. It is the time from a request's first byte to the first byte of its answer.
type Latency struct {
	P50, P90, P99, Max time.Duration
	Count              uint64
}

// LatencyCounter is a traffic driver with CapLatencies.
type LatencyCounter interface {
	Traffic
	// CountLatencies returns the answers of each endpoint of a route, by the time that they took; NotFound if the route
	// does not exist.
	CountLatencies(ctx context.Context, route string) ([]EndpointLatencies, error)
}

// EndpointLatencies has the answers of one endpoint.
type EndpointLatencies struct {
	ID      string
	Address string
	Counts  []LatencyCount // in ascending order of UpTo
}

// LatencyCount is a number of requests that took about the same time. It never decreases, but may start at 0 again if
// it has not changed for a minute or if the data plane was reloaded.
type LatencyCount struct {
	UpTo     time.Duration // none of them took longer
	Requests uint64
}
