package core

import (
	"encoding/json"
	"iter"
	"slices"
	"strings"
	"time"
)

// Node is the description of a node, written by its agent.
type Node struct {
	Format  int               `json:"format"`
	Name    string            `json:"name"`
	Version string            `json:"version"` // of instard
	Labels  map[string]string `json:"labels,omitempty"`
	Targets []Target          `json:"targets,omitempty"` // sorted by kind, driver, name
	Started time.Time         `json:"started"`
	// Architecture is that of the processor: "amd64". Empty: an older version.
	Architecture string `json:"architecture,omitempty"`
	// API is where the node serves the API to others: "https://10.0.0.1:4747", or empty.
	API string `json:"api,omitempty"`
	// Level is the newest level of stored formats that the node reads; 0 counts as 1.
	Level int `json:"level,omitempty"`
	// Key is the public key that tree heads, exports and snapshots of this node are signed with.
	Key string `json:"key,omitempty"`
	// Loopback identifies the node's loopback interface. Nodes on the same machine and network namespace have the same,
	// and reach each other's instances there. Empty: an older version.
	Loopback string `json:"loopback,omitempty"`
	// Relay is the address at which other members reach instances that listen on the loopback interface: "10.0.0.1:4749".
	Relay string `json:"relay,omitempty"`
	// Subnets are the IPs of a member with their prefix lengths: "10.0.0.1/24". Since level 10.
	Subnets []string `json:"subnets,omitempty"`
	// Direct says where the node has direct ports; zero: unknown. Older members ignore it.
	Direct DirectNetwork `json:"direct,omitzero"`
	// Unreached are the nodes whose relay this node cannot reach, with the reason.
	Unreached map[string]string `json:"unreached,omitempty"`
	// Unblocked lists those of Unreached for which no firewall is to blame, because the port of their relay accepts
	// connections at least sometimes. Since level 15.
	Unblocked []string `json:"unblocked,omitempty"`
	// Detours has the members to which the direct link has failed for 30 s, while another path works. Since level 15.
	Detours map[string]Detour `json:"detours,omitempty"`
	// Scans: a scanner is installed, which makes bills of materials.
	Scans bool `json:"scans,omitempty"`
	// VolumeProblems are about the directories of volumes of running instances, sorted by volume.
	VolumeProblems []VolumeProblem `json:"volume_problems,omitempty"`
	// BadDisks are the disks of volumes and copies that fail, sorted by path. Since level 15.
	BadDisks []BadDisk `json:"bad_disks,omitempty"`
	// VolumeDir is the directory with the volumes that instar manages; empty: unknown. Since level 11.
	VolumeDir string `json:"volume_dir,omitempty"`
	// Transfers: the node has rsync, so it can send and receive volumes. Since level 10.
	Transfers bool `json:"transfers,omitempty"`
	// Restic is the version of that program, or "none"; ResticStores are the kinds of stores that it can use, such as
	// "s3". Both are empty if that is unknown.
	Restic       string   `json:"restic,omitempty"`
	ResticStores []string `json:"restic_stores,omitempty"`
	// Shutdown is set from the time when the machine begins to shut down until instard starts again. Since level 9.
	Shutdown *Shutdown `json:"shutdown,omitempty"`
	// Away is when instard exited and gave its guarded instances FenceAfterAway. The next instard clears it when they
	// have FenceAfter again. Since level 10.
	Away time.Time `json:"away,omitzero"`
}

// Detour is the path on which a node reaches a member instead of the direct link.
type Detour struct {
	// Carrier is the member that passes the connections on. Empty: the link itself carries them, in small packets.
	Carrier string `json:"carrier,omitempty"`
}

// Shutdown is the planned stop of a node's machine.
type Shutdown struct {
	Began time.Time `json:"began"`
	Ended time.Time `json:"ended,omitzero"` // when the last instance had stopped; zero: not yet
}

// TargetStarting is the Reason of a Target whose driver has not answered yet.
const TargetStarting = "starting"

// Target is one configured driver on a node.
type Target struct {
	Kind    DriverKind `json:"kind"`
	Driver  string     `json:"driver"`
	Name    string     `json:"name"`  // "local"
	Scope   Scope      `json:"scope"` // node or cluster
	Version string     `json:"version,omitempty"`
	Healthy bool       `json:"healthy"`
	// why it is not healthy; or, if it is, why an old version of the driver runs
	Reason   string    `json:"reason,omitempty"`
	Capacity Resources `json:"capacity,omitempty"` // 0: unknown, no limit
	// Unlimited is the reason why the target does not enforce limits of instances.
	Unlimited Unlimited `json:"unlimited,omitzero"`
	// NodeAddress is the IP address at which the instances of a compute target reach their node, or none. Empty: they
	// share its loopback interface.
	NodeAddress string `json:"node_address,omitempty"`
	// OpenAddress is the IP address at which a compute target opens the ports of instances to other machines. Empty: it
	// uses the loopback interface, or does not tell.
	OpenAddress string `json:"open_address,omitempty"`
	// Unsupported has the features that the target lacks.
	Unsupported Unsupported `json:"unsupported,omitzero"`
	// Unmounted has the ids of running instances that have not mounted their volumes, with spaces between them.
	Unmounted string `json:"unmounted,omitempty"`
	// Backend is what a shared target has reached when it was last healthy; zero: unknown. Since level 12.
	Backend Backend `json:"backend,omitzero"`
	// GivenUp: an operator has said that this unhealthy target forwards nothing. For a shared one, see its Lease.
	GivenUp bool `json:"given_up,omitempty"`
}

// CarriesRoutes reports whether routes of services can use a target. instard runs the drivers relay and keepalived for
// purposes of its own.
func (t *Target) CarriesRoutes() bool {
	return t.Kind == DriverTraffic && t.Driver != "relay" && t.Driver != "keepalived"
}

// Unsupported has, for each feature that a target lacks, the reason and the solution. Empty: the feature works.
type Unsupported struct {
	Split  string `json:"split,omitempty"`  // weights and previews
	Counts string `json:"counts,omitempty"` // of requests and errors
	Freeze string `json:"freeze,omitempty"` // of instances, for volume snapshots, copies and fencing
	Scan   string `json:"scan,omitempty"`   // of artifacts
	Locks  string `json:"locks,omitempty"`  // on files of shared volumes
	// Projects is about a private network for each project.
	Projects string `json:"projects,omitempty"`
	Usage    string `json:"usage,omitempty"`    // of CPU and memory
	Secrets  string `json:"secrets,omitempty"`  // for instances
	Loopback string `json:"loopback,omitempty"` // endpoints on the loopback interface of a node
}

// Unlimited has, for each resource that a target cannot limit, the reason and the solution. Empty: limits are enforced.
type Unlimited struct {
	CPU    string `json:"cpu,omitempty"`
	Memory string `json:"memory,omitempty"`
}

// without describes which of the given limits is not enforced, and why.
func (u *Unlimited) without(limits Resources) string {
	switch {
	case limits.Memory > 0 && u.Memory != "":
		return "the memory limit is not enforced: " + u.Memory
	case limits.CPU > 0 && u.CPU != "":
		return "the cpu limit is not enforced: " + u.CPU
	}
	return ""
}

// LimitsNotKept returns one line for each reason why nodes do not enforce a limit of a spec.
func LimitsNotKept(spec *Spec, nodes iter.Seq2[string, Node]) []string {
	on := map[string][]string{}
	for name, node := range nodes {
		for i := range node.Targets {
			t := &node.Targets[i]
			if t.Kind != DriverCompute || t.Driver != spec.Compute.Driver ||
				spec.Compute.Target != "" && t.Name != spec.Compute.Target {
				continue
			}
			if why := t.Unlimited.without(spec.Resources); why != "" && !slices.Contains(on[why], name) {
				on[why] = append(on[why], name)
			}
		}
	}
	lines := make([]string, 0, len(on))
	for why, names := range on {
		slices.Sort(names)
		lines = append(lines, "on "+strings.Join(names, ", ")+" "+why)
	}
	slices.Sort(lines)
	return lines
}

// DriverKind is the kind of a driver.
type DriverKind string

// The kinds of drivers.
const (
	DriverCompute DriverKind = "compute"
	DriverTraffic DriverKind = "traffic"
	DriverMetrics DriverKind = "metrics"
)

// Scope describes whether a target belongs to one node or to the cluster.
type Scope string

// The scopes of a target.
const (
	ScopeNode    Scope = "node"
	ScopeCluster Scope = "cluster"
)

// Driver describes a driver, under DriverID. With it, any node can validate a spec for any driver.
type Driver struct {
	Format       int         `json:"format"`
	Name         string      `json:"name"`
	Kind         DriverKind  `json:"kind"`
	Version      string      `json:"version"`
	Scope        Scope       `json:"scope"`
	Protocol     int         `json:"protocol"` // driver protocol version
	Doc          string      `json:"doc,omitempty"`
	Capabilities []string    `json:"capabilities,omitempty"`
	Target       []Attribute `json:"target,omitempty"`   // schema of the target's configuration
	Workload     []Attribute `json:"workload,omitempty"` // schema of a workload's (or route's) configuration
	Guide        string      `json:"guide,omitempty"`    // the necessary setup outside of instar, as plain text
	Node         string      `json:"node"`
	Path         string      `json:"path,omitempty"`
	SHA256       string      `json:"sha256,omitempty"`
}

// DriverID is the id of a driver object: "n1/compute/process".
func DriverID(node string, kind DriverKind, name string) string {
	return node + "/" + string(kind) + "/" + name
}

// Attribute is one attribute of a driver's schema.
type Attribute struct {
	Name      string          `json:"name"`
	Type      json.RawMessage `json:"type"`              // cty's JSON type notation: "string", ["list","string"]
	Default   json.RawMessage `json:"default,omitempty"` // JSON value
	Required  bool            `json:"required,omitempty"`
	Sensitive bool            `json:"sensitive,omitempty"`
	Doc       string          `json:"doc"`
	// InSandbox is what a drill does with a workload attribute: keep, drop, privileged or hardware.
	InSandbox string `json:"in_sandbox,omitempty"`
	// AllowedBy names the attribute of the target that must list its values.
	AllowedBy string `json:"allowed_by,omitempty"`
	// Recent: an older version of the driver on some node does not know the attribute.
	Recent bool `json:"-"`
}
