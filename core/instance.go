package core

import (
	"fmt"
	"time"
)

// Instance is the desired state of one instance of a revision. It is written before any driver is called, and deleted
// when the agent reports that the instance is gone.
type Instance struct {
	Format   int       `json:"format"`
	ID       string    `json:"id"` // "web-7f3k2m", unique for ever
	Service  string    `json:"service"`
	Revision int       `json:"revision"`
	Node     string    `json:"node"`
	Driver   string    `json:"driver"`
	Target   string    `json:"target"`
	Desired  Desired   `json:"desired"`
	Created  time.Time `json:"created"`
	// Drain is when the instance began to drain; zero while Desired is run.
	Drain time.Time `json:"drain,omitzero"`
	// Left is set when the instance leaves a route: generations of routes after Left do not list it. Zero: it has never
	// left one.
	Left uint64 `json:"left,omitempty"`
	// Reason is the reason why Desired is not run: "superseded by revision 3", "unhealthy".
	Reason string `json:"reason,omitempty"`
	// AskedBy is the Job of the move or volume snapshot that has set Reason, and may take it back; empty: none.
	AskedBy string `json:"asked_by,omitempty"`
	// Run is the TaskRunID of the task that runs in the instance; empty: it serves. An instance with a task belongs to
	// no pool, and does not count as one of its service. With Desired drain it has ended, and is kept for its output.
	Run string `json:"run,omitempty"`
	// AllVolumes is that of its TaskRun. Since level 11.
	AllVolumes bool `json:"all_volumes,omitempty"`
	// Joins is the instance whose volumes and user this task has, and with which it ends. Since level 13.
	Joins string `json:"joins,omitempty"`
	// Waits: the node prepares what the instance needs, but does not start it yet, because others must end first. The
	// leader ends that; Started is when it did. Since level 5.
	Waits   bool      `json:"waits,omitempty"`
	Started time.Time `json:"started,omitzero"`
	// Interrupted: it must stop before a replacement serves, because it cannot leave a node that is drained, or its
	// volumes are copied. Since level 8.
	Interrupted bool `json:"interrupted,omitempty"`
	// RollCall is when the leader last asked this member of an ensemble to repeat its probes, because a member is about
	// to stop. Since level 12.
	RollCall time.Time `json:"roll_call,omitzero"`
}

// AskReplacement makes the planner replace the instance, whatever has asked for that before. An empty reason takes the
// request back.
func (i *Instance) AskReplacement(reason string) {
	i.Reason = reason
	i.AskedBy = ""
}

// RunsBeside reports whether it is a task that may run at the same time as the instances of its service. Then it lacks
// the volumes that only one instance may use. A task that joins an instance counts as a part of that one.
func (i *Instance) RunsBeside() bool { return i.Run != "" && !i.AllVolumes && i.Joins == "" }

// Begun returns when the instance's time to become healthy began.
func (i *Instance) Begun() time.Time {
	if i.Started.IsZero() {
		return i.Created
	}
	return i.Started
}

// Desired is the desired state of an instance. It only moves down this list.
type Desired string

// The desired states.
const (
	DesiredRun     Desired = "run"
	DesiredDrain   Desired = "drain"   // leave all routes; destroyed when no request is in flight, or at the deadline
	DesiredDestroy Desired = "destroy" // end
)

// InstancePhase is the progress of an instance. Numbers have gaps and only grow.
type InstancePhase int

// The phases of an instance.
const (
	InstancePlaced     InstancePhase = 10 // the object exists; also if there is no status yet
	InstanceCreating   InstancePhase = 20 // the driver was called
	InstanceRunning    InstancePhase = 30 // the driver has created it
	InstanceDraining   InstancePhase = 50
	InstanceDestroying InstancePhase = 60
	InstanceFailed     InstancePhase = 70 // it ended, or never started; Failure has the reason
	InstanceLost       InstancePhase = 80 // the driver does not have it any more
	InstanceGone       InstancePhase = 90 // destroyed; nothing is left at the backend
)

var instancePhases = phaseNames[InstancePhase]{
	InstancePlaced: "placed", InstanceCreating: "creating", InstanceRunning: "running",
	InstanceDraining: "draining", InstanceDestroying: "destroying", InstanceFailed: "failed",
	InstanceLost: "lost", InstanceGone: "gone",
}

// String is the phase's name.
func (p InstancePhase) String() string { return instancePhases.name(p) }

// MarshalText implements encoding.TextMarshaler.
func (p InstancePhase) MarshalText() ([]byte, error) { return instancePhases.marshal(p) }

// UnmarshalText implements encoding.TextUnmarshaler.
func (p *InstancePhase) UnmarshalText(text []byte) error { return instancePhases.unmarshal(text, p) }

// Over reports whether the instance has ended and will never serve again.
func (p InstancePhase) Over() bool { return p >= InstanceFailed }

// InstanceStatus is the observed state of an instance, written by the agent of its node under the instance's id.
type InstanceStatus struct {
	Format  int           `json:"format"`
	ID      string        `json:"id"`
	Service string        `json:"service"`
	Node    string        `json:"node"`
	Phase   InstancePhase `json:"phase"`
	// Healthy: every health check has passed for its healthy_for.
	Healthy bool `json:"healthy"`
	// HealthySince is when Healthy last became true; zero while it is false.
	HealthySince time.Time `json:"healthy_since,omitzero"`
	// Verified: Healthy was true at least once.
	Verified    bool              `json:"verified,omitempty"`
	Addresses   map[string]string `json:"addresses,omitempty"` // port name → host:port
	Fingerprint string            `json:"fingerprint,omitempty"`
	// FingerprintBy is the version of the driver that computed the fingerprint. Fingerprints of other versions cannot
	// be compared with it.
	FingerprintBy string `json:"fingerprint_by,omitempty"`
	// Drift: what the instance was created from has changed. It serves until its replacement does.
	Drift     *Drift   `json:"drift,omitempty"`
	Failure   *Failure `json:"failure,omitempty"`
	Unhealthy string   `json:"unhealthy,omitempty"` // the last failed check, in words
	// Fetch is the progress of the artifact's download, while the instance waits for it. Of several instances that wait
	// for the same artifact at a target, one has it.
	Fetch *Fetch `json:"fetch,omitempty"`
	// Prepared: the node of a waiting instance has everything that is needed to start it immediately.
	Prepared bool `json:"prepared,omitempty"`
	// Shutdown: the instance stops, or has stopped, because its machine shuts down. That is not a failure. Since level 9.
	Shutdown bool      `json:"shutdown,omitempty"`
	Updated  time.Time `json:"updated"`
	// Run is that of the instance. Exit is the result of its command, if that is known. Failure has the text, also after
	// a success.
	Run  string `json:"run,omitempty"`
	Exit *Exit  `json:"exit,omitempty"`
	// Guarded: its node kills it when it cannot reach a quorum, even without instard. Since level 10.
	Guarded bool `json:"guarded,omitempty"`
	// Adoption is set if the instance waits, or has waited, for the first data of a volume. Since level 11.
	Adoption *AdoptionProgress `json:"adoption,omitempty"`
	// IP is its address in the network of its project, which only its node reaches. Since level 11.
	IP string `json:"ip,omitempty"`
	// LoopbackPort names a port whose check passes only because of HealthCheck.AllowLoopback. Since level 11.
	LoopbackPort string `json:"loopback_port,omitempty"`
	// ClosedPort names a port whose check passes only because of HealthCheck.AllowClosed. MustListen forbids that: an
	// earlier instance has opened that port. Since level 12.
	ClosedPort string `json:"closed_port,omitempty"`
	MustListen bool   `json:"must_listen,omitempty"`
	// Completed: the program of a service with Spec.MayComplete has done its work. The instance keeps its place, counts
	// as healthy, and has no addresses. Since level 12.
	Completed bool `json:"completed,omitempty"`
	// Zone is the part of its backend that fails together; empty: unknown. This and the next fields: since level 12.
	Zone string `json:"zone,omitempty"`
	// Unreached: its checks fail because they do not get through to it. So it may still serve.
	Unreached bool `json:"unreached,omitempty"`
	// Uncompared says why its driver cannot tell whether it has drifted.
	Uncompared string `json:"uncompared,omitempty"`
	// Obstacle says why its backend could not start an instance of its revision now.
	Obstacle string `json:"obstacle,omitempty"`
	// Ready and Primary are the results of the probes of EnsembleSpec. They count only while the instance is healthy.
	Ready   bool `json:"ready,omitempty"`
	Primary bool `json:"primary,omitempty"`
	// NotReady is the failed ready probe, in words. ReadyUntil is when Ready last became false; zero: never.
	NotReady   string    `json:"not_ready,omitempty"`
	ReadyUntil time.Time `json:"ready_until,omitzero"`
	// RollCall is the last Instance.RollCall after which the probes were repeated.
	RollCall time.Time `json:"roll_call,omitzero"`
	// SlowStart is set if it has run for a while, and has never passed its checks. Older members ignore it.
	SlowStart *SlowStart `json:"slow_start,omitempty"`
	// Undestroyed says why its driver has not destroyed it yet, if that fails or takes long. Older members ignore it.
	Undestroyed string `json:"undestroyed,omitempty"`
	// Killed: all its processes have got SIGKILL, but some wait in the kernel. Only for a failover. Since level 15.
	Killed bool `json:"killed,omitempty"`
}

// SlowStart has what may explain why an instance does not become healthy.
type SlowStart struct {
	Logs []string `json:"logs,omitempty"` // the last lines it wrote, at most 10
}

// Lines returns Logs; none if s is nil.
func (s *SlowStart) Lines() []string {
	if s == nil {
		return nil
	}
	return s.Logs
}

// Exit is the result of an instance's program.
type Exit struct {
	Code   int    `json:"code"`             // exit status; -1 after a signal
	Signal string `json:"signal,omitempty"` // "SIGKILL"
}

// Text describes the exit.
func (e Exit) Text() string {
	if e.Signal != "" {
		return "ended by " + e.Signal
	}
	return fmt.Sprintf("exited with status %d", e.Code)
}

// Fetch is the progress of a download.
type Fetch struct {
	Done  int64 `json:"done"`            // bytes
	Total int64 `json:"total,omitempty"` // bytes; 0: unknown
}

// Failure describes why an instance did not start, or ended.
type Failure struct {
	Message string   `json:"message"`        // "exited with status 1 after 212 ms"
	Logs    []string `json:"logs,omitempty"` // the last lines it wrote, at most 10
	// Permanent: every instance of the revision would fail in the same way (missing command, wrong digest).
	Permanent bool `json:"permanent,omitempty"`
	// Kind is set if the instance has ended by itself, and Exit if its driver knows the result. Older members store
	// neither.
	Kind FailureKind `json:"kind,omitempty"`
	Exit *Exit       `json:"exit,omitempty"`
	// Instance and Node say where it happened, if the failure stands in another object than the instance's status.
	Instance string `json:"instance,omitempty"`
	Node     string `json:"node,omitempty"`
}

// FailureKind says how an instance has ended. Later versions add more.
type FailureKind string

// The kinds of failures.
const (
	FailureExited      FailureKind = "exited"
	FailureOutOfMemory FailureKind = "out_of_memory"
)

// Locate returns a failure of the instance with its place, for another object than the instance's status.
func (i *Instance) Locate(f Failure) *Failure {
	f.Instance = i.ID
	f.Node = i.Node
	f.Message = i.ID + " on " + i.Node + ": " + f.Message
	return &f
}

// phaseNames maps numbered phases to the names that are stored and shown.
type phaseNames[P ~int] map[P]string

func (n phaseNames[P]) name(p P) string {
	if s, ok := n[p]; ok {
		return s
	}
	return fmt.Sprintf("phase(%d)", int(p))
}

func (n phaseNames[P]) marshal(p P) ([]byte, error) {
	s, ok := n[p]
	if !ok {
		return nil, fmt.Errorf("unknown phase %d", int(p))
	}
	return []byte(s), nil
}

func (n phaseNames[P]) unmarshal(text []byte, p *P) error {
	for number, s := range n {
		if s == string(text) {
			*p = number
			return nil
		}
	}
	return fmt.Errorf("unknown phase %q", text)
}
