package sdk

import (
	"context"
	"encoding/json"

	"github.com/zclconf/go-cty/cty"
)

// ProtocolVersion is the version of the driver protocol of this package. The daemon and the driver use the highest
// version that both support.
const ProtocolVersion = 1

// Kind is the kind of a driver.
type Kind string

// The kinds of drivers.
const (
	KindCompute Kind = "compute"
	KindTraffic Kind = "traffic"
	KindMetrics Kind = "metrics"
)

// Scope says whether a target belongs to one node or to the whole cluster.
type Scope string

// The scopes of a target.
const (
	ScopeNode    Scope = "node"    // the machine that the driver runs on
	ScopeCluster Scope = "cluster" // a backend that all nodes use, such as a cloud account
)

// Capability is an optional feature that a driver declares.
type Capability string

// The capabilities that the daemon knows.
const (
	CapTargetRemoval Capability = "target-removal" // any kind: the driver is a TargetRemover

	CapLogs      Capability = "logs"      // compute: Logs works
	CapUsage     Capability = "usage"     // compute: Usage works
	CapArtifacts Capability = "artifacts" // compute: the driver is an ArtifactKeeper
	CapContents  Capability = "contents"  // compute: the driver is a ContentReader
	CapEvidence  Capability = "evidence"  // compute: the driver is an EvidenceFinder
	CapVersions  Capability = "versions"  // compute: the driver is a VersionLister
	CapCheck     Capability = "check"     // compute: the driver is a WorkloadChecker
	// compute: Create uses InstanceSpec.Command, and the workload schema has the attribute "command"
	CapCommand  Capability = "command"
	CapSecrets  Capability = "secrets"  // compute: Create supports Secrets and secret Mounts
	CapTerminal Capability = "terminal" // compute: the driver is an Attacher
	CapPipes    Capability = "pipes"    // compute: Create supports Pipes, and Exec supports Attach
	CapVolumes  Capability = "volumes"  // compute: Create supports Volumes
	CapHosts    Capability = "hosts"    // compute: Create supports Hosts
	CapFreeze   Capability = "freeze"   // compute: Inspect reports Instance.Cgroup
	// CapExpandMounts: Create replaces the placeholders in a Mount with Expand. A driver needs it only if it chooses
	// ports.
	CapExpandMounts Capability = "expand-mounts"
	// CapOrigins: the Evidence.Digest of a signature is that of the artifact, or of a file or manifest that the driver has
	// verified and unpacked to exactly this artifact. A signature of such an origin counts for the artifact.
	CapOrigins Capability = "origins"
	// CapProjects: Create supports Project and DNS, and instances report their IP.
	CapProjects    Capability = "projects"
	CapImages      Capability = "images"       // compute: the driver is an ImageDescriber
	CapFindVolumes Capability = "find-volumes" // compute: the driver is a VolumeFinder
	CapExec        Capability = "exec"         // compute: the driver is an Executor
	// CapHealthCommand: the compute driver is a HealthCommander.
	CapHealthCommand Capability = "health-command"
	// CapBeforeStop: RunHealthCommand also runs the tasks with when = "before_stop", just before Destroy. It gives such a
	// command all of its timeout, and Destroy works while the command still runs. It needs CapHealthCommand.
	CapBeforeStop Capability = "before-stop"
	// CapDirect: Create supports Port.Direct. An instance behind a bridge may report its IP, so that the callers on its
	// own node need no proxy.
	CapDirect Capability = "direct"
	// CapJoinVolumes: a task may get the Own volumes of a running instance of its service. It then has the user of that
	// instance, and the owners of the files stay. It needs CapVolumes.
	CapJoinVolumes Capability = "join-volumes"
	// CapEngineVolumes: Create supports a Volume whose Source is "engine:NAME", a named volume of the container engine.
	CapEngineVolumes Capability = "engine-volumes"
	CapHold          Capability = "hold"      // traffic: Hold and Release work
	CapHTTP          Capability = "http"      // traffic: HTTP listeners
	CapTCP           Capability = "tcp"       // traffic: TCP listeners
	CapTLS           Capability = "tls"       // traffic: terminates TLS
	CapLatencies     Capability = "latencies" // traffic: the driver is a LatencyCounter
	CapOutcomes      Capability = "outcomes"  // traffic: observations have Outcomes
	CapSticky        Capability = "sticky"    // traffic: Route.Sticky works
	CapPrefer        Capability = "prefer"    // traffic: Pool.Preferred works
	CapWrite         Capability = "write"     // metrics: the driver is a MetricsWriter
	// CapTLSChallenge: the certificate of a route may be the answer to an ACME challenge of the type tls-alpn-01 (RFC
	// 8737). The driver then uses it only for clients that negotiate the protocol acme-tls/1, and closes their
	// connections.
	CapTLSChallenge Capability = "tls-alpn-01"
)

// Driver has the methods that all kinds of drivers share.
type Driver interface {
	// Describe returns the driver's name, schemas and capabilities. It works without a configuration.
	Describe(ctx context.Context) (Description, error)
	// Configure binds the process to one target. It is the first call after Describe. It is called again when the daemon
	// connects again or the configuration changes, so it must be idempotent.
	Configure(ctx context.Context, req ConfigureRequest) error
	// Probe reports the target's health immediately and then at every change, until ctx ends.
	Probe(ctx context.Context, report func(Health) error) error
}

// TargetRemover is an optional part of a Driver, declared as CapTargetRemoval.
type TargetRemover interface {
	// RemoveTarget is called when the target was removed from the configuration, just before the process is ended. It
	// removes what the driver has created for the target itself, such as a network or a session, but no instances or
	// routes. It is idempotent. A target of the same name may be configured again later.
	RemoveTarget(ctx context.Context) error
}

// Description describes a driver.
type Description struct {
	Name         string // "process"; the binary is called instar-KIND-NAME
	Version      string // semantic version of the driver
	Kind         Kind
	Scope        Scope
	Doc          string // one paragraph; instar driver docs prints it
	Capabilities []Capability
	Target       Schema // of the target block in the daemon's configuration
	Workload     Schema // compute: of a service's compute block; traffic: of a route's config
	Guide        string // how to set up what the driver needs outside of instar, as plain text; may be empty
}

// Schema is an ordered list of attributes.
type Schema []Attribute

// Attribute is one attribute of a schema.
type Attribute struct {
	Name     string   // as written in HCL: lower case, digits and _
	Type     cty.Type // any type except capsules
	Default  cty.Value
	Required bool
	// Sensitive: logs, plans and the audit log never show its value. A compute block must take it from a secret, whose
	// value Create gets in its place. A route cannot set it.
	Sensitive bool
	Doc       string // one sentence

	InSandbox SandboxUse // of a workload attribute; only with CapSandbox
	// AllowedBy names the list of strings in the target schema that must have the values of a workload attribute, or the
	// keys of a map. A drill adds each of them to its own target, up to the first colon.
	AllowedBy string
}

// ConfigureRequest binds a driver process to a target.
type ConfigureRequest struct {
	Target     string // the target's name, "local"
	Node       string
	Cluster    string // the cluster's id; labels what the driver makes
	Generation uint64 // of the cluster; a lower one than before is Conflict
	StateDir   string // an existing directory for this target alone; it survives the process
	Config     json.RawMessage
}

// Health is a target's state.
type Health struct {
	Healthy    bool
	Reason     string            // why it is not healthy, for people: the failed part, and where it is
	Attributes map[string]string // further facts for people, such as the version of the backend
	Capacity   Resources         // what all instances together may use; 0: unknown
}

// Attributes of Health that a compute driver sets if it cannot enforce limits of instances. The value is the reason and
// what to do. "instar plan" and "instar status" show it for services with such limits.
const (
	UnlimitedCPU    = "unlimited.cpu"
	UnlimitedMemory = "unlimited.memory"
)

// Attributes of Health that a traffic driver sets if its data plane lacks a feature, also while it is unhealthy. The
// value is the reason and what to do. The daemon refuses declarations that need the feature.
const (
	UnsupportedSplit  = "unsupported.split"  // weights and previews: canaries and smoke checks
	UnsupportedCounts = "unsupported.counts" // of requests and errors: max_error_rate and scaling by requests
)

// Attributes of Health that a compute driver sets if its target lacks a feature. The value is the reason and what to
// do. Plans of services that need the feature show it.
const (
	UnsupportedFreeze = "unsupported.freeze" // Instance.Cgroup, although the driver has CapFreeze
	UnsupportedScan   = "unsupported.scan"   // ReadContent
	UnsupportedLocks  = "unsupported.locks"  // locks on files of a volume that exclude other instances
)

// Unmounted is an attribute of Health with the ids of running instances that have not mounted their volumes, with
// spaces between them. The daemon reports them, and takes no snapshot of these volumes.
const Unmounted = "unmounted"

// NodeAddress is an attribute of Health that a compute driver sets if its instances do not share the loopback interface
// of their node. The value is the IP address at which they reach the node, such as the gateway of a bridge, or
// NoNodeAddress.
const (
	NodeAddress   = "node.address"
	NoNodeAddress = "none"
)

// NodeAddressOnDemand is an attribute of Health that a compute driver sets to "true" if the node has its NodeAddress
// only while instances run, because the backend creates its bridge for the first instance.
const NodeAddressOnDemand = "node.address.on_demand"

// Repaired is an attribute of Health that a traffic driver sets after it has reverted changes that others made in the
// data plane. The value is the time. The daemon then reads the Drift of each route.
const Repaired = "repaired"

// Resources is an amount of CPU and memory.
type Resources struct {
	CPU    int64 // thousandths of a core
	Memory int64 // bytes
}
