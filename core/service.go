package core

import (
	"encoding/json"
	"fmt"
	"regexp"
	"slices"
	"time"
)

// Service is a named workload. Its revisions have the declared specs.
type Service struct {
	Format   int    `json:"format"`
	Name     string `json:"name"`
	Count    int    `json:"count"`    // desired instances of the active revision, ≥ 0
	Revision int    `json:"revision"` // the desired revision: the newest declared one, or the target of a rollback
	Active   int    `json:"active"`   // the revision that has the traffic; 0 before the first switch
	Previous int    `json:"previous"` // the revision kept warm for a rollback; 0: none
	// KeepUntil is when Previous is retired. Zero while Previous is 0.
	KeepUntil time.Time `json:"keep_until,omitzero"`
	Revisions int       `json:"revisions"` // the number of the newest revision
	Rollouts  int       `json:"rollouts"`  // the number of the newest rollout
	Deleting  bool      `json:"deleting,omitempty"`
	// Backoff delays replacements of failing instances of the active revision.
	Backoff *Backoff `json:"backoff,omitempty"`
	// Unplaced describes why no node has room for some of the desired instances; nil: all have a node.
	Unplaced *Unplaced `json:"unplaced,omitempty"`
	// Unmet describes the instances that its load needs beyond Count, and that have no room. Older members ignore it.
	Unmet *Unplaced `json:"unmet,omitempty"`
	// Fit is set for a pool that scales by the measure fit. Since level 15.
	Fit *PoolFit `json:"fit,omitempty"`
	// Evicted is set from when the warm revision gives up its room until the next rollout. Older members ignore it.
	Evicted *Evicted `json:"evicted,omitempty"`
	// Maintenance: its HTTP routes answer with the maintenance page. Since level 10.
	Maintenance bool `json:"maintenance,omitempty"`
	// Dropped: it was in Set.Drops, and no set has declared it since. Since level 11.
	Dropped bool `json:"dropped,omitempty"`
	// IgnoreErrors is that of its latest declaration. Older members ignore it.
	IgnoreErrors bool `json:"ignore_errors,omitempty"`
}

// Backoff is the replacement delay after consecutive instance failures of one revision: 1s, 2s, 4s … 5m.
// Failures during the delay are not counted again. A failure more than ten minutes after the delay starts a new count.
type Backoff struct {
	Revision int       `json:"revision"`
	Failures int       `json:"failures"`
	Until    time.Time `json:"until"`
	Reason   string    `json:"reason,omitempty"` // of the last failure
	// Avoid has the nodes that may be the cause; nil: none. Older members ignore it.
	Avoid *AvoidedNodes `json:"avoid,omitempty"`
	// Since is the time of the first failure, and Last is the latest one with its output. Only the back-off of a service
	// has them. Older members ignore them.
	Since time.Time `json:"since,omitzero"`
	Last  *Failure  `json:"last,omitempty"`
}

// BackoffMemory is the time after the end of a delay in which a failure continues the count.
const BackoffMemory = 10 * time.Minute

// IsRecent reports whether the failures still count. b may be nil.
func (b *Backoff) IsRecent(now time.Time) bool {
	return b != nil && !now.After(b.Until.Add(BackoffMemory))
}

// AvoidedNodes are nodes on which instances have failed. They get a replacement only if no other node has room.
type AvoidedNodes struct {
	Nodes []string `json:"nodes"`
}

// AvoidedNodes returns the nodes of Avoid. b may be nil.
func (b *Backoff) AvoidedNodes() []string {
	if b == nil || b.Avoid == nil {
		return nil
	}
	return b.Avoid.Nodes
}

// Revision is one immutable version of a service, stored under RevisionID.
type Revision struct {
	Format  int       `json:"format"`
	Service string    `json:"service"`
	Number  int       `json:"number"` // from 1
	Digest  Digest    `json:"digest"` // DigestJSON(Spec)
	Spec    Spec      `json:"spec"`
	Created time.Time `json:"created"`
	// Built is set if a client has built the artifact. Older members ignore it.
	Built *Built `json:"built,omitempty"`
}

// RevisionID is the id of a revision object: "web/3".
func RevisionID(service string, number int) string { return fmt.Sprintf("%s/%d", service, number) }

// Spec is the normalised declaration of a service without its count. The digest of a revision is computed from its
// JSON. So defaults are filled in, collections are sorted and digests are pinned.
type Spec struct {
	Artifact  Artifact          `json:"artifact"`
	Compute   Compute           `json:"compute"`
	Ports     []Port            `json:"ports,omitempty"` // sorted by name
	Resources Resources         `json:"resources"`
	Env       map[string]string `json:"env,omitempty"`
	Mounts    []Mount           `json:"mounts,omitempty"` // sorted by path
	Health    []HealthCheck     `json:"health,omitempty"` // in the order declared
	Routes    []RouteSpec       `json:"routes,omitempty"` // sorted by name
	Rollout   RolloutSpec       `json:"rollout"`
	Grace     Duration          `json:"grace"` // from SIGTERM to SIGKILL, default 10s
	// Constraints select the nodes on which instances may run, sorted. Spread determines how they are distributed, in the
	// order declared.
	Constraints []Constraint `json:"constraints,omitempty"`
	Spread      []Spread     `json:"spread,omitempty"`
	// Volumes are directories that outlive instances, sorted by name; since level 5.
	Volumes []VolumeSpec `json:"volumes,omitempty"`
	// Single: only one instance of the service may run at a time, also during rollouts; since level 5.
	Single bool `json:"single,omitempty"`
	// EveryNode: one instance runs on each node that can run it, and the leader keeps the count; since level 11.
	EveryNode bool `json:"every_node,omitempty"`
	// Metrics describes where an instance serves its own metrics; since level 3.
	Metrics *MetricsSpec `json:"metrics,omitempty"`
	// Tasks are in the order declared. Tasks for the same moment run in this order; since level 5.
	Tasks []TaskSpec `json:"tasks,omitempty"`
	// Secrets are the pinned secrets that Env, Mounts, SecretMounts and Routes use, sorted by name; since level 5.
	Secrets      []SecretPin   `json:"secrets,omitempty"`
	SecretMounts []SecretMount `json:"secret_mounts,omitempty"` // sorted by path
	// Calls are the services that Names, Env, commands and mounts refer to, sorted; since level 6.
	Calls []Call `json:"calls,omitempty"`
	// Project names the services that share a private network on each node; empty: none. Since level 11.
	Project string `json:"project,omitempty"`
	// Names has the services that instances call by a host name, by that name; since level 10.
	Names map[string]string `json:"names,omitempty"`
	// ServiceValues are those in Env, commands and mounts, sorted. It is empty if all are addresses and there are no
	// Names. Since level 10.
	ServiceValues []ServiceValue `json:"service_values,omitempty"`
	// AllowFrom are the services that may call this one, sorted. nil: all may. Since level 6.
	AllowFrom []string `json:"allow_from,omitzero"`
	// DependsOn are the services that must serve before the first instances of this one start, sorted; since level 6.
	DependsOn []string `json:"depends_on,omitempty"`
	// InOrder: each release waits for DependsOn, and fails if the release of one of them fails. Since level 12.
	InOrder bool `json:"in_order,omitempty"`
	// MayComplete: an instance whose program exits by itself with status 0 is not replaced. Since level 12.
	MayComplete bool `json:"may_complete,omitempty"`
	// LimitsOnly: Resources reserve nothing. Since level 12.
	LimitsOnly bool `json:"limits_only,omitempty"`
	// NodePool: each instance is a machine that joins the cluster as a worker. Since level 15.
	NodePool bool `json:"node_pool,omitempty"`
	// Ensemble is set if the service is a member of one. Since level 12.
	Ensemble *EnsembleSpec `json:"ensemble,omitempty"`
}

// Reserved returns what a node must have free for one instance.
func (s *Spec) Reserved() Resources {
	if s.LimitsOnly {
		return Resources{}
	}
	return s.Resources
}

// Group names the ensemble or else the project of a service; empty: it has none.
func (s *Spec) Group() string {
	switch {
	case s.Ensemble != nil:
		return "ensemble " + s.Ensemble.Name
	case s.Project != "":
		return "project " + s.Project
	}
	return ""
}

// SpeaksHTTP reports whether a port, or its health check, says that calls to it are HTTP requests.
func (s *Spec) SpeaksHTTP(port string) bool {
	return slices.ContainsFunc(s.Ports, func(p Port) bool { return p.Name == port && p.HTTP }) ||
		slices.ContainsFunc(s.Health, func(c HealthCheck) bool { return c.Port == port && c.Type == CheckHTTP })
}

// KeepsUnhealthy reports whether an instance goes on running while it fails its checks.
func (s *Spec) KeepsUnhealthy() bool {
	return len(s.Health) > 0 && !slices.ContainsFunc(s.Health, func(c HealthCheck) bool { return !c.KeepUnhealthy })
}

// InstancesSingle declares a service of which only one instance may run at a time. SingleReason explains that in
// messages.
const (
	InstancesSingle = "single"
	SingleReason    = "only one instance may run at a time"
)

// InstancesEveryNode declares a service with one instance on each node.
const InstancesEveryNode = "every_node"

// MetricsSpec describes where an instance serves its own metrics, in the format of Prometheus.
type MetricsSpec struct {
	Port string `json:"port"` // a declared port's name
	Path string `json:"path"` // default /metrics
}

// Artifact is what an instance runs. Digest is pinned at apply by the driver's Resolve.
type Artifact struct {
	Source   string `json:"source,omitempty"`   // a path, URL or image reference; empty where the driver needs none
	Checksum string `json:"checksum,omitempty"` // "sha256:…" that the source must have, from the operator
	Digest   Digest `json:"digest,omitempty"`
	// Parent is set if a patch has derived the artifact. It is then the digest of what Source had, and drivers find
	// Digest at DerivedSource. Since LevelKeeping.
	Parent        Digest `json:"parent,omitempty"`
	DerivedSource string `json:"derived_source,omitempty"`
}

// Compute names the driver that runs the instances and carries its workload configuration.
type Compute struct {
	Driver string          `json:"driver"`           // "process"
	Target string          `json:"target,omitempty"` // a target's name; empty: any target of the driver
	Config json.RawMessage `json:"config,omitempty"` // JSON object, valid for the driver's workload schema
}

// Port is a port that an instance listens on. Number 0 lets the driver choose.
type Port struct {
	Name   string `json:"name"`
	Number int    `json:"number,omitempty"`
	// CalledAt replaces Number for callers that have the service in their Names; since level 10.
	CalledAt int `json:"called_at,omitempty"`
	// Early: while no instance serves, the links to this port lead to those that start. Since level 11.
	Early bool `json:"early,omitempty"`
	// HTTP: calls are switched between two requests, although no check and no route shows that. Since level 13.
	HTTP bool `json:"http,omitempty"`
	// Direct: the port is at the cluster address of its node, and names lead there through the kernel. Since level 13.
	Direct bool `json:"direct,omitempty"`
	// Prefer is that of the links to this port. Since level 13.
	Prefer Preference `json:"prefer,omitempty"`
}

// Resources are reserved for one instance, and limit it; 0 means unlimited.
type Resources struct {
	CPU    int64 `json:"cpu,omitempty"`    // thousandths of a core
	Memory int64 `json:"memory,omitempty"` // bytes
}

// Mount puts a config object into an instance, read-only.
type Mount struct {
	Config string `json:"config"` // the config's name
	Digest Digest `json:"digest"` // pinned at apply
	Path   string `json:"path"`   // relative to the instance's directory
	// Calls are the services whose address the config uses, sorted. With any, $${ in the config is a literal ${. Since
	// level 6.
	Calls []string `json:"calls,omitempty"`
	// ServiceValues are those in the config, sorted. It is empty if all are addresses. Since level 10.
	ServiceValues []ServiceValue `json:"service_values,omitempty"`
	// Values are the other placeholders of the config, sorted: "instance.id", "port.NAME", "secret.NAME". Since level 7.
	Values []string `json:"values,omitempty"`
	Mode   uint32   `json:"mode,omitempty"` // permission bits; 0: 0444. Since level 7
}

// Config is an immutable configuration object, stored under its digest.
type Config struct {
	Format int    `json:"format"`
	Name   string `json:"name"`
	Digest Digest `json:"digest"` // DigestBytes(Data)
	Data   []byte `json:"data"`
}

// ConfigID is the id of a config object: "site@sha256:…".
func ConfigID(name string, digest Digest) string { return name + "@" + string(digest) }

// CheckType is the kind of a health check.
type CheckType string

// The kinds of health checks.
const (
	CheckHTTP    CheckType = "http"
	CheckTCP     CheckType = "tcp"
	CheckCommand CheckType = "command" // since level 7
)

// HealthCheck describes how the agent checks whether an instance serves.
type HealthCheck struct {
	Type     CheckType `json:"type"`
	Port     string    `json:"port"`             // a declared port's name; empty for a command
	Path     string    `json:"path,omitempty"`   // http
	Status   []int     `json:"status,omitempty"` // http: accepted codes; empty: 200–399
	Interval Duration  `json:"interval"`         // default 5s, at least 100ms
	Timeout  Duration  `json:"timeout"`          // default 2s
	// time for which checks must pass until the instance is healthy; default 5s
	HealthyFor Duration `json:"healthy_for"`
	Failures   int      `json:"failures,omitempty"` // consecutive failures until the instance is unhealthy; default 3
	// Headers are sent by an http check, by canonical name; since level 7.
	Headers map[string]string `json:"headers,omitempty"`
	// Command runs in the instance, and passes if it exits with status 0. Empty: the check that the artifact declares.
	// Since level 7.
	Command []string `json:"command,omitempty"`
	// AllowLoopback lets a tcp check pass if the program listens only on its own loopback interface. Since level 11.
	AllowLoopback bool `json:"allow_loopback,omitempty"`
	// AllowClosed lets a tcp check pass if the program does not open the port, unless InstanceStatus.MustListen is set.
	// Since level 12.
	AllowClosed bool `json:"allow_closed,omitempty"`
	// KeepUnhealthy: the check decides on traffic and rollouts, but replaces no instance. Since level 12.
	KeepUnhealthy bool `json:"keep_unhealthy,omitempty"`
}

// Protocol is the protocol of a route's listener.
type Protocol string

// The protocols of a listener. HTTP includes HTTP/2 and WebSocket.
const (
	ProtocolHTTP Protocol = "http"
	ProtocolTCP  Protocol = "tcp"
)

// RouteSpec declares a route of the service.
type RouteSpec struct {
	Name     string          `json:"name"`             // unique in the cluster
	Driver   string          `json:"driver"`           // "proxy"
	Target   string          `json:"target,omitempty"` // empty: every target of the driver
	Listen   string          `json:"listen"`           // "host:port" or ":port"
	Protocol Protocol        `json:"protocol"`
	Host     string          `json:"host,omitempty"` // http: host name or wildcard to match; empty: any
	Path     string          `json:"path,omitempty"` // http: path prefix to match; empty: any
	Port     string          `json:"port"`           // the instances' port, by name
	TLS      *TLS            `json:"tls,omitempty"`
	Drain    Duration        `json:"drain"`            // timeout for in-flight requests; default 30s
	Config   json.RawMessage `json:"config,omitempty"` // valid for the driver's workload schema
	// Link is set for the route by which other services call this one. It has no Listen: each node chooses its own.
	// Since level 6.
	Link *Link `json:"link,omitempty"`
	// Filters are what the route does besides forwarding; nil: nothing. Since level 10.
	Filters *Filters `json:"filters,omitempty"`
	// Prefer says which instances of a pool get its requests; empty: all. Since level 13.
	Prefer Preference `json:"prefer,omitempty"`
}

// ShowsMaintenance reports whether the route answers with a page while its service is in maintenance.
func (s *RouteSpec) ShowsMaintenance() bool { return s.Protocol == ProtocolHTTP && s.Link == nil }

// IsCarriedBy reports whether a traffic target serves the route: it is a target of the route's driver, and the named
// one if the route names one. Links have targets of their own.
func (s *RouteSpec) IsCarriedBy(driver, target string) bool {
	if s.Driver != driver || s.Link != nil != (driver == LinkDriver && IsLinkTarget(target)) {
		return false
	}
	return s.Link != nil || s.Target == "" || s.Target == target
}

// TLS makes a listener terminate TLS, with certificate files on the traffic node or with a certificate that instar
// obtains.
type TLS struct {
	Certificate string `json:"certificate"` // PEM file
	Key         string `json:"key"`         // PEM file
	// ACME is the e-mail address of an account at a certificate authority, which issues the certificate for the route's
	// host. Certificate and Key are empty then. Since level 6.
	ACME string `json:"acme,omitempty"`
}

// Strategy is how a rollout replaces a revision.
type Strategy string

// The strategies.
const (
	StrategyBlueGreen Strategy = "blue_green" // all of the new revision, then one switch
	StrategyRolling   Strategy = "rolling"    // a few instances at a time, both revisions serving; since level 2
	// as blue_green, but the new revision gets a part of the requests first; since level 6
	StrategyCanary Strategy = "canary"
	// the old revision ends before the new one starts, and requests wait; since level 5
	StrategyRecreate Strategy = "recreate"
)

// RolloutSpec describes how a new revision replaces the old one.
type RolloutSpec struct {
	Strategy     Strategy `json:"strategy"`
	Bake         Duration `json:"bake"`          // default 30s
	KeepPrevious Duration `json:"keep_previous"` // default 1h; 0 for rolling and recreate, which keep nothing
	// for provisioning and verifying together, rolling: for a step; default 10m
	ProgressDeadline Duration     `json:"progress_deadline"`
	Smoke            []SmokeCheck `json:"smoke,omitempty"` // verified through the preview route
	// MaxErrorRate, from 0 to 1, is the share of 5xx answers and transport errors of the new revision above which the bake
	// ends with a rollback. At least 20 answers are needed. 0: only a plainly broken revision is rolled back, unless the
	// service has IgnoreErrors.
	MaxErrorRate float64 `json:"max_error_rate,omitempty"`
	// MaxSurge and MaxUnavailable are only for rolling, and one of them must be greater than 0. MaxSurge is how many
	// instances may exist above the count, default 25%. MaxUnavailable is how many healthy instances may be missing,
	// default 0.
	MaxSurge       Bound `json:"max_surge,omitempty"`
	MaxUnavailable Bound `json:"max_unavailable,omitempty"`
	// Hold is only for recreate: the time for which requests wait until the new instances serve, default 1m. After that
	// the old revision starts again, unless StartDeadline is set, and requests wait for it, too.
	Hold Duration `json:"hold,omitempty"`
	// StartDeadline is only for recreate: the time in which the new instances must become healthy after the old ones have
	// ended. 0: Hold, or ProgressDeadline for a service without routes. Since level 11.
	StartDeadline Duration `json:"start_deadline,omitempty"`
	// Canary is only for canary: the steps in which both revisions serve, with increasing weights.
	Canary []CanaryStep `json:"canary,omitempty"`
	// Sticky is only for canary: a client that the new revision has served stays there, and is remembered for so long.
	// 0: each request is distributed by itself. Since level 6.
	Sticky Duration `json:"sticky,omitempty"`
	// Analysis compares the revisions in each canary step without an analysis of its own, and in the bake; nil: nothing is
	// compared. Since level 6.
	Analysis *AnalysisSpec `json:"analysis,omitempty"`
	// Approval is needed before the new revision gets requests; nil: none. Since level 6.
	Approval *ApprovalSpec `json:"approval,omitempty"`
}

// CanaryStep gives the new revision a part of the requests for a while.
type CanaryStep struct {
	Weight int      `json:"weight"`           // percent of the requests, 0 to 99
	Pause  Duration `json:"pause,omitempty"`  // duration of the step
	Manual bool     `json:"manual,omitempty"` // it lasts until an operator ends it
	// Analysis compares the revisions in this step; nil: as RolloutSpec.Analysis says.
	Analysis *AnalysisSpec `json:"analysis,omitempty"`
	// Approval is needed before the step ends; nil: none.
	Approval *ApprovalSpec `json:"approval,omitempty"`
}

// SmokeCheck is one request through the preview of a route, which must be answered by the new revision.
type SmokeCheck struct {
	Route    string   `json:"route"` // a route of the service
	Method   string   `json:"method"`
	Path     string   `json:"path"`
	Status   []int    `json:"status,omitempty"`   // accepted codes; empty: 200–299
	Contains string   `json:"contains,omitempty"` // must occur in the first MiB of the body
	Timeout  Duration `json:"timeout"`            // default 5s
}

var nameRE = regexp.MustCompile(`^[a-z0-9]([a-z0-9-]{0,61}[a-z0-9])?$`)

// CheckName returns an error for a name that is not a valid DNS label. Names are used in host names, file names and
// URLs.
func CheckName(what, name string) error {
	if nameRE.MatchString(name) {
		return nil
	}
	return Errorf(CodeInvalid, "%s %q: a name has 1 to 63 of a-z, 0-9 and -, and neither begins nor ends with -",
		what, name)
}
