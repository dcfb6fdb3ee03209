package core

import (
	"fmt"
	"time"
)

// Route is the whole desired state of one route: a listener and its pools. Generation grows with every change that a
// data plane must apply.
type Route struct {
	Format     int       `json:"format"`
	Name       string    `json:"name"`
	Service    string    `json:"service"`
	Generation uint64    `json:"generation"` // from 1, only grows, also across delete and re-creation of the name
	Spec       RouteSpec `json:"spec"`
	Pools      []Pool    `json:"pools,omitempty"` // at most one per revision, sorted by revision
	// Hold: the data planes hold new requests until an instance serves; nil: they send them to Pools.
	Hold *Hold `json:"hold,omitempty"`
	// Challenge is the key authorization that a route for challenges of the type tls-alpn-01 answers with. Since level 6.
	Challenge string `json:"challenge,omitempty"`
	// Sticky: clients stay at a revision; nil: each request is distributed by itself. Since level 6.
	Sticky *Sticky `json:"sticky,omitempty"`
	// Removed: the traffic nodes must close the listener. The object is deleted when all have confirmed that.
	Removed bool `json:"removed,omitempty"`
	// PlaneID is the id of the route in the data planes; empty: Name. A route keeps the id of the one whose address it
	// has taken over. Since level 8.
	PlaneID string `json:"plane_id,omitempty"`
	// Maintenance: the route answers with its maintenance page. Since level 10.
	Maintenance bool `json:"maintenance,omitempty"`
	// Users is the value of the secret of basic authentication; nil: the route has none. Since level 10.
	Users *SecretPin `json:"users,omitempty"`
}

// Sticky distributes clients, and not each of their requests.
type Sticky struct {
	Revision int      `json:"revision"` // a client that it has served stays there while its weight grows
	MaxAge   Duration `json:"max_age"`  // how long a client is remembered
}

// Hold limits the requests of a held route at each data plane. Requests beyond a limit are answered with 503.
type Hold struct {
	Requests int      `json:"requests"` // at a time
	Timeout  Duration `json:"timeout"`  // of each request
}

// Pool is one revision's share of a route.
type Pool struct {
	Revision int `json:"revision"`
	// Weight is the pool's share of new requests, relative to the other pools. 0: none, but requests in flight
	// continue, and with Preview, requests with the preview header reach the pool.
	Weight    int        `json:"weight"`
	Preview   bool       `json:"preview,omitempty"`
	Endpoints []Endpoint `json:"endpoints,omitempty"` // sorted by instance
}

// Endpoint is one instance of a pool. Only instances that were healthy are listed, except with Early.
type Endpoint struct {
	Instance string `json:"instance"`
	Address  string `json:"address"` // host:port
	// Early: a link lists it before it serves, because of Port.Early. Since level 11.
	Early bool `json:"early,omitempty"`
}

// RouteStatus is the state of a route in one data plane, under RouteStatusID.
type RouteStatus struct {
	Format     int       `json:"format"`
	Route      string    `json:"route"`
	Node       string    `json:"node"`
	Driver     string    `json:"driver"`
	Target     string    `json:"target"`
	Generation uint64    `json:"generation"` // the newest generation that was in effect
	AppliedAt  time.Time `json:"applied_at"` // when that was first seen
	// Quiet lists the draining instances that are not reachable through this route any more, and have no request in
	// flight. Sorted.
	Quiet []string `json:"quiet,omitempty"`
	// Failure is why the newest generation is not in effect; empty if it is.
	Failure string `json:"failure,omitempty"`
	// Unreached is the node whose instances this one does not reach, if that is the Failure. Older members omit it.
	Unreached string `json:"unreached,omitempty"`
	Removed   bool   `json:"removed,omitempty"` // the listener is closed
	// Waiting is the time since when requests wait at a held route; zero: none do.
	Waiting time.Time `json:"waiting,omitzero"`
	// ErrorRate has, by revision, the share of failed requests in its rollout. It is reported when it crosses the
	// revision's MaxErrorRate.
	ErrorRate map[int]float64 `json:"error_rate,omitempty"`
	// Answers are those of the latest rollout that has given requests to its new revision. Since level 14.
	Answers RouteAnswers `json:"answers,omitzero"`
	// Drift describes other changes in the data plane since Generation was applied; nil: none.
	Drift *RouteDrift `json:"drift,omitempty"`
}

// RouteDrift describes changes of a route in a data plane from outside instar.
type RouteDrift struct {
	Drift
	// Repaired is when the data plane had the declared route again; zero: not yet.
	Repaired time.Time `json:"repaired,omitzero"`
}

// RouteObservation is the current state of a route in one data plane. It is never stored.
type RouteObservation struct {
	Node      string                `json:"node"`
	Driver    string                `json:"driver"`
	Target    string                `json:"target"`
	Endpoints []EndpointObservation `json:"endpoints,omitempty"`
	Held      int                   `json:"held,omitempty"`    // requests that wait at the held route
	Failure   string                `json:"failure,omitempty"` // why the data plane did not answer
}

// EndpointObservation is the current state of an endpoint in a data plane.
type EndpointObservation struct {
	Instance string `json:"instance"`
	Address  string `json:"address"`
	Revision int    `json:"revision,omitempty"` // 0: it has left the route, and requests are still in flight
	State    string `json:"state"`              // up, down or draining
	InFlight int    `json:"in_flight"`
	Requests uint64 `json:"requests"`
	Errors   uint64 `json:"errors"`
	// Reason describes why requests to the endpoint fail; empty: they do not, or the reason is unknown.
	Reason string `json:"reason,omitempty"`
}

// RouteStatusID is the id of a route status: "web@n1/local".
func RouteStatusID(route, node, target string) string {
	return fmt.Sprintf("%s@%s/%s", route, node, target)
}

// Check is the result of a rollout's smoke checks at one traffic target, under CheckID.
type Check struct {
	Format  int       `json:"format"`
	Rollout string    `json:"rollout"` // RolloutID
	Service string    `json:"service"`
	Node    string    `json:"node"`
	Driver  string    `json:"driver,omitempty"` // of the target; empty in checks of older versions
	Target  string    `json:"target"`
	Passed  int       `json:"passed"`
	Total   int       `json:"total"`
	Failure string    `json:"failure,omitempty"` // the first failed check, in words
	At      time.Time `json:"at"`
}

// CheckID is the id of a check object: "web/2@n1/proxy/local". Two drivers may have targets of one name.
func CheckID(rollout, node, driver, target string) string {
	return fmt.Sprintf("%s@%s/%s/%s", rollout, node, driver, target)
}
