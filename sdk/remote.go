package sdk

import (
	"context"
	"time"
)

// Capabilities for backends that schedule, check or forward by themselves.
const (
	CapObstacles  Capability = "obstacles"   // compute: the driver is an ObstacleFinder
	CapReadiness  Capability = "readiness"   // compute: the driver reads InstanceSpec.Checks, and may report Readiness
	CapRouteCheck Capability = "route-check" // traffic: the driver is a RouteChecker
	// CapRecipes: an artifact describes what to create, and does not contain the software that runs there. So a scan of
	// it is never complete.
	CapRecipes Capability = "recipes"
)

// Attributes of Health that a compute driver sets if its target lacks a feature, although the driver has the
// capability. The value is the reason and what to do. The daemon refuses declarations that need the feature.
const (
	UnsupportedUsage   = "unsupported.usage"
	UnsupportedSecrets = "unsupported.secrets"
)

// ReachesLoopback is an attribute of Health of a traffic driver with ScopeCluster. It is "true" if the data plane
// shares the loopback interface of the driver's node, and otherwise "false". Only then it gets endpoints there. Without
// the attribute, the daemon assumes "true" if the target's configuration has a loopback address or a unix socket.
const ReachesLoopback = "reaches.loopback"

// ObstacleFinder is an optional part of a Compute driver, declared as CapObstacles. With it, the daemon does not end an
// instance for a successor that cannot start, and the status names the services that could not replace an instance.
type ObstacleFinder interface {
	// FindObstacle says why an instance could not start now, even after the others of its service have ended: "all nodes
	// are cordoned". It returns "" if it finds no reason, and an error if the backend does not tell. It creates nothing.
	// spec has only Service, a pinned Artifact, Config, Ports and Resources.
	FindObstacle(ctx context.Context, spec InstanceSpec) (string, error)
}

// RouteChecker is an optional part of a Traffic driver, declared as CapRouteCheck. With it, "instar plan" and "instar
// apply" refuse routes that Apply would never accept.
type RouteChecker interface {
	// CheckRoute changes nothing. route has no Pools and no Filters. InvalidConfig refuses the declaration, and other
	// errors are ignored.
	CheckRoute(ctx context.Context, route Route) error
}

// HealthCheck is a health check of a service, for a backend that performs it.
type HealthCheck struct {
	Type     string // "http", "tcp" or "command"
	Port     string // the name of a Port
	Path     string
	Headers  map[string]string
	Status   []int // accepted codes; empty: 200 to 399
	Interval time.Duration
	Timeout  time.Duration
	Failures int // in a row, until the instance is not ready
}

// Readiness is the backend's verdict about a running instance.
type Readiness struct {
	// Checked: the backend performs InstanceSpec.Checks, so the daemon does not. Otherwise Ready only means that the
	// instance accepts connections. It never changes for an instance.
	Checked bool
	Ready   bool
	Reason  string // why it is not ready, for people
}
