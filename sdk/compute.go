package sdk

import (
	"context"
	"encoding/json"
	"time"
)

// Compute runs instances. It has no Start, Stop or Update, because an instance is created and destroyed, but never
// modified.
type Compute interface {
	Driver
	// Resolve pins an artifact: it returns the artifact with its Digest. A checksum that does not match is InvalidConfig
	// at the attribute "artifact.checksum". A missing source is NotFound.
	Resolve(ctx context.Context, artifact Artifact) (Artifact, error)
	// Fetch prepares a pinned artifact on this target before Create. progress may be nil.
	Fetch(ctx context.Context, artifact Artifact, progress func(FetchProgress)) error
	// Create creates and starts an instance. It returns when the backend has started it, and does not wait until the
	// program serves. It is idempotent by ID: a repeated call, also after a crash, returns the existing instance, even
	// if that has exited, and never creates a second one. An ID that exists with another RevisionDigest is Conflict, and
	// so is a destroyed ID.
	Create(ctx context.Context, spec InstanceSpec) (Instance, error)
	// Destroy stops the instance, kills it after grace, and removes everything that Create has created. It is
	// idempotent: an unknown id is not an error. After it has returned nil, nothing is left, and the ID is never
	// created, also if it was unknown. The program gets the stop signal first, and then all of grace to finish its work.
	Destroy(ctx context.Context, id string, grace time.Duration) error
	// Inspect reads one instance from the backend; NotFound if it does not exist.
	Inspect(ctx context.Context, id string) (Instance, error)
	// List reads all instances of a cluster, of any generation, from the backend. It does not rely on the driver's own
	// state.
	List(ctx context.Context, cluster string) ([]Instance, error)
	// Watch reports the current state of every instance, and then every change within a second, until ctx ends.
	Watch(ctx context.Context, event func(Instance) error) error
	// Logs reads an instance's output, oldest line first. With Follow it continues until ctx ends or the instance is
	// destroyed.
	Logs(ctx context.Context, id string, opts LogOptions, line func(LogLine) error) error
	// Usage reports the resource usage of all running instances every interval, until ctx ends. An instance whose CPU
	// time is unknown has no sample. If nothing can be measured, Usage fails, and the status shows the error.
	Usage(ctx context.Context, interval time.Duration, report func([]Usage) error) error
	// Prune removes the fetched artifacts that no instance uses and whose digest is not in keep. It returns the number
	// of freed bytes.
	Prune(ctx context.Context, keep []string) (freed int64, err error)
}

// Artifact is the program or image that an instance runs.
type Artifact struct {
	Source   string // path, URL or image reference
	Checksum string // the expected "sha256:…" of the source; may be empty
	Digest   string // "sha256:…", pinned by Resolve
}

// FetchProgress is the progress of a Fetch.
type FetchProgress struct {
	Done, Total int64 // bytes; Total is 0 if unknown
}

// InstanceSpec describes the instance that Create creates.
type InstanceSpec struct {
	ID             string
	Cluster        string
	Generation     uint64 // of the cluster
	Service        string
	Revision       int
	RevisionDigest string
	Artifact       Artifact        // pinned
	Config         json.RawMessage // of the workload schema
	Env            map[string]string
	// Secrets has the values for ${secret.NAME} in Env, by name; only with CapSecrets. The state directory, logs,
	// fingerprints and errors must never contain them, nor anything that reveals them, such as a digest.
	Secrets   map[string][]byte
	Ports     []Port
	Resources Resources // limits; 0: none
	Mounts    []Mount
	Volumes   []Volume      // only with CapVolumes
	Grace     time.Duration // Destroy gets it later, less the time of tasks before the stop
	// Command replaces the attribute "command" of Config, with the same meaning and the same placeholders, unless it is
	// empty. Only with CapCommand.
	Command []string
	// Terminal connects the instance to a terminal for Attach, instead of its logs. Only with CapTerminal.
	Terminal bool
	// Pipes gives an instance with Terminal three pipes in its place, for ExecRequest.Attach. Only with CapPipes.
	Pipes bool
	// Hosts has IPv4 addresses by host name. The instance resolves each name to that address alone, as by its own
	// /etc/hosts. The addresses work only through the network stack of the node. Only with CapHosts.
	Hosts map[string]string
	// Project puts the instance on the ProjectBridge of that name, unless it is empty. Its Addresses are then on the
	// loopback interface. Only with CapProjects.
	Project string
	// DNS is the IPv4 address of the instance's name server; empty: that of the backend. Like Hosts, it works only through
	// the network stack of the node. Only with CapProjects.
	DNS string
	// Checks are the health checks of the service; a task has none. A driver with CapReadiness may pass them to its
	// backend.
	Checks []HealthCheck
	// Overlaps: other instances of the service may serve at the same time, if only during a rollout.
	Overlaps bool
}

// Port is a port that the instance listens on. In Config and Env the driver replaces ${port.NAME} by the port's number
// and ${instance.id} by the instance's id. It also sets the environment variables INSTAR_INSTANCE, INSTAR_SERVICE,
// INSTAR_REVISION and, for each port, INSTAR_PORT_NAME (in upper case, with _ for -).
type Port struct {
	Name   string
	Number int // 0: the driver chooses
	// Direct is IP:PORT of this machine. The driver must report it as the address of the port, and connections to it must
	// keep their source. Number is set, and equals PORT if instances share the network of their node. Only with CapDirect.
	Direct string `json:",omitempty"`
}

// Mount is a read-only file for the instance.
type Mount struct {
	Path string // relative to the instance's root or working directory, without ..
	Data []byte
	Mode uint32 // permission bits; 0: 0444
	// Secret protects the file like a value of InstanceSpec.Secrets. It belongs to the instance's user, only the
	// instance can read it, and it is stored in memory if the machine has a file system for that. Mode 0 then means the
	// strictest mode that works. Only with CapSecrets.
	Secret bool
	// Expand means that Data has placeholders, like a value of Env. Content replaces them. Only with CapExpandMounts.
	Expand bool
}

// Volume is a directory of this machine that the instance can use. It exists before Create, and Destroy does not remove
// it.
type Volume struct {
	Path     string // where the instance finds it, like Mount.Path
	Source   string // the directory, absolute and without symbolic links; with CapEngineVolumes also "engine:NAME"
	ReadOnly bool
	// Own makes the instance's user the owner of the directory and its content, if the driver chooses that user. No
	// other instance uses the directory at the same time, except with CapJoinVolumes.
	Own bool
	// Managed means that instar has created the directory, so the driver may change its security label. It must not
	// change that of an operator's directory.
	Managed bool
}

// InstanceState is the state of an instance at the backend.
type InstanceState string

// The states of an instance.
const (
	StateCreating  InstanceState = "creating" // Create has not ended yet
	StateRunning   InstanceState = "running"
	StateExited    InstanceState = "exited"    // the program has ended; see Exit
	StateDestroyed InstanceState = "destroyed" // only in Watch
)

// Instance is an instance as it exists at the backend.
type Instance struct {
	ID             string
	Cluster        string
	Generation     uint64
	Service        string
	Revision       int
	RevisionDigest string
	State          InstanceState
	Addresses      map[string]string // port name → host:port
	// Fingerprint is a digest of the instance's definition at the backend. If it differs from the one that Create
	// returned, the instance has drifted.
	Fingerprint string
	Created     time.Time
	Exit        *Exit // nil unless State is StateExited
	// Drift says how a running instance has changed since Create. If it is nil, the daemon compares fingerprints
	// instead. A Drift without Changes means that the instance has not changed, even if its Fingerprint has.
	Drift *Drift
	// Cgroup is the directory of a control group on the driver's machine that has all processes of a running instance,
	// and no others: of cgroup v2, or of the freezer of cgroup v1. The daemon freezes it for a snapshot of volumes.
	// Only Inspect needs to set it. If it is empty, the daemon replaces the instance for a snapshot.
	Cgroup string
	// IP is the IPv4 address of a running instance on its ProjectBridge; empty if it is on none.
	IP string
	// LoopbackPorts names the ports at which the program listens only on its own loopback interface, so that nothing
	// reaches it. Only Inspect needs to set it.
	LoopbackPorts []string
	// Hostname is the host name that the program sees; empty if unknown. Only Inspect needs to set it.
	Hostname string
	// WaitsFor says what a slow Create waits for, such as "an address from DHCP". The daemon shows it after the words
	// "waits for", and stores each change, so it must not count time. Only Inspect needs to set it, in StateCreating.
	WaitsFor string
	// Zone names the part of the backend that fails together, such as an availability zone; empty: unknown. Scaling in
	// keeps the zones.
	Zone string
	// Readiness is nil if the backend does not check the instance. Only with CapReadiness.
	Readiness *Readiness
}

// Drift has the changes of a running instance or of a route that instar did not make. A drifted instance serves until
// its replacement does.
type Drift struct {
	// Changes has one sentence for each change, such as "/usr/bin/python3.11 has changed". The same change always has
	// the same sentence, for all instances.
	Changes []string
	Since   time.Time // when it has changed; zero if unknown
	// Urgent: the backend will end the instance soon, as after a spot notice. It is replaced at once, also during a
	// rollout.
	Urgent bool
	// Stopping, with Urgent: the backend has begun to end the instance, as in an eviction. It leaves its routes at once if
	// another one serves.
	Stopping bool
	// Unknown says why the driver cannot compare the instance now. Changes then has what it knew before.
	Unknown string
}

// FingerprintLost is the fingerprint of a running instance whose definition the driver has lost. It can be listed and
// destroyed, and the daemon replaces it.
const FingerprintLost = "lost"

// Exit says how an instance ended.
type Exit struct {
	Code    int    // exit status; -1 if unknown or ended by a signal
	Signal  string // "SIGKILL", or empty
	OOM     bool   // killed because it used too much memory
	Message string // for people, such as "exited with status 1 after 212 ms"
	At      time.Time
	// Interrupted: the backend or its operator has, or may have, told the program to stop. Status 0 then does not mean
	// that its work is done.
	Interrupted bool
}

// LogOptions selects log lines.
type LogOptions struct {
	Follow bool
	Tail   int // only the last n existing lines; 0: all
	// WholeLines leaves out a last line that the instance is still writing. A driver that cannot tell ignores it.
	WholeLines bool
}

// LogLine is one line of output, without its newline.
type LogLine struct {
	Time   time.Time // when it was written; zero if unknown
	Stream string    // "stdout" or "stderr"
	Text   string    // at most 64 KiB; longer lines are cut
}

// Usage is one sample of one instance.
type Usage struct {
	ID       string
	At       time.Time
	CPUNanos uint64 // CPU time used since the instance's start, in nanoseconds
	Memory   int64  // bytes resident now; 0: unknown
	NoMemory string // why Memory is unknown, and what to do
}
