package core

import (
	"encoding/json"
	"time"
)

// The types below are answers of the API that join several stored objects. They are never stored.

// Page is one page of a list.
type Page[T any] struct {
	Items []T    `json:"items"`
	Next  string `json:"next,omitempty"` // cursor of the next page; empty: this is the last
	Seq   uint64 `json:"seq"`            // the sequence number of the state in which the list was read
}

// InstanceView is an instance with its status.
type InstanceView struct {
	Instance Instance        `json:"instance"`
	Status   *InstanceStatus `json:"status,omitempty"` // nil until the agent has reported anything
	// Unknown: the instance runs, but the state lacks it since a restore. It has no revision, and Created is when it
	// was found.
	Unknown bool `json:"unknown,omitempty"`
}

// RouteView is a route with its status at each traffic target.
type RouteView struct {
	Route    Route         `json:"route"`
	Statuses []RouteStatus `json:"statuses,omitempty"`
	// Observed is the current state in the data planes of the node that answers. Only requests for a single route have it.
	Observed []RouteObservation `json:"observed,omitempty"`
}

// RolloutView is a rollout with its progress.
type RolloutView struct {
	Rollout  Rollout  `json:"rollout"`
	Progress Progress `json:"progress"`
}

// Progress is the current progress of a rollout.
type Progress struct {
	Wanted  int      `json:"wanted"`  // instances of the new revision
	Created int      `json:"created"` // of those, how many run
	Healthy int      `json:"healthy"` // of those, how many are healthy
	Nodes   []string `json:"nodes,omitempty"`
	// Fetches are the nodes that download the artifact, sorted by node and target.
	Fetches []NodeFetch `json:"fetches,omitempty"`
	Passed  int         `json:"smoke_passed,omitempty"` // smoke checks, over all traffic targets
	Total   int         `json:"smoke_total,omitempty"`
	// Confirmed and Pending name the traffic targets ("n1/local") that have, or have not yet, the
	// routes' present generation in effect.
	Confirmed []string `json:"confirmed,omitempty"`
	Pending   []string `json:"pending,omitempty"`
	Warm      int      `json:"warm,omitempty"` // instances of the old revision that are kept warm
	// Replaced and Left are for a rolling rollout after its first switch: how many instances of the new revision serve,
	// and how many older ones must still be replaced.
	Replaced int `json:"replaced,omitempty"`
	Left     int `json:"left,omitempty"`
	// StepUntil is when the current canary step ends; zero if an operator ends it, or there is none.
	StepUntil time.Time `json:"step_until,omitzero"`
	// BakeUntil and KeepUntil are when the phases of these names end; zero if they do not apply.
	BakeUntil time.Time `json:"bake_until,omitzero"`
	KeepUntil time.Time `json:"keep_until,omitzero"`
	// Waiting describes what the rollout waits for; empty after its end. Waits has its parts, except from older servers.
	Waiting string `json:"waiting,omitempty"`
	Waits   Waits  `json:"waits,omitempty"`
	// Undecided is the reason why the leader decides nothing now: there is none, or a recovery waits for its approval.
	Undecided string `json:"undecided,omitempty"`
	// Troubles are the instances of the new revision that failed or are not healthy, worst first.
	Troubles []Trouble `json:"troubles,omitempty"`
}

// NodeFetch is a node that downloads an artifact for a target.
type NodeFetch struct {
	Node   string `json:"node"`
	Target string `json:"target"`
	Fetch
}

// Trouble is an instance that has failed or is not healthy.
type Trouble struct {
	Instance string   `json:"instance"`
	Node     string   `json:"node"`
	Message  string   `json:"message"`
	Logs     []string `json:"logs,omitempty"`
}

// ServiceView is a service with the state of its instances and its newest rollout.
type ServiceView struct {
	Service Service `json:"service"`
	// Project is that of the desired revision, or else of the newest one.
	Project string `json:"project,omitempty"`
	// running instances of the serving revisions: the active one, and in a rolling update also the replaced one
	Running  int          `json:"running"`
	Healthy  int          `json:"healthy"` // of those, how many are healthy
	Routes   []RouteSpec  `json:"routes,omitempty"`
	Rollout  *RolloutView `json:"rollout,omitempty"` // the newest, if any
	Troubles []Trouble    `json:"troubles,omitempty"`
	// Waiting is the reason why the service does not have its desired instances; empty: no reason is known.
	Waiting string `json:"waiting,omitempty"`
	// AsOf is set while there is no leader: it is the time of the data.
	AsOf time.Time `json:"as_of,omitzero"`
	// Drifts are the causes of drift of serving instances.
	Drifts DriftCauses `json:"drifts,omitempty"`
	// Scaling is the automatic scaling of the service; nil: it has none.
	Scaling *ScalingView `json:"scaling,omitempty"`
	// Patching describes how the service gets newer versions of its artifact; nil: only by an apply.
	Patching *Patching `json:"patching,omitempty"`
	// Violations are the policies that the service violates.
	Violations []PolicyViolation `json:"violations,omitempty"`
	// Membership is set if the service is a member of an ensemble.
	Membership *Membership `json:"membership,omitempty"`
}

// ScalingView is the automatic scaling of a service.
type ScalingView struct {
	Service string    `json:"service"`
	Count   int       `json:"count"` // the desired count
	Spec    ScaleSpec `json:"spec"`
	Since   time.Time `json:"since"` // when Spec was declared
	// Min and Max are in force now. Schedules are the names of those that have set them.
	Min       int      `json:"min"`
	Max       int      `json:"max"`
	Schedules []string `json:"schedules,omitempty"`
	// Override is set while an operator has suspended automatic scaling.
	Override *ScaleOverride `json:"override,omitempty"`
}

// ScalingExplanation explains the current number of instances of a service.
type ScalingExplanation struct {
	Scaling ScalingView `json:"scaling"`
	// Decision is the current decision, also if it does not change the count.
	Decision ScaleDecision `json:"decision"`
	// Last is the newest decision that changed something; nil: there was none yet.
	Last *ScaleDecision `json:"last,omitempty"`
}

// Status is the cluster in one screen.
type Status struct {
	Node     string        `json:"node"` // the node that answers
	Version  string        `json:"version"`
	Origin   string        `json:"origin"` // name/cluster-id/generation
	Leader   string        `json:"leader,omitempty"`
	Seq      uint64        `json:"seq"`
	Nodes    []Node        `json:"nodes"`
	Services []ServiceView `json:"services"`
	// AsOf is set while there is no leader: it is the time of the data.
	AsOf  time.Time `json:"as_of,omitzero"`
	Risks []Risk    `json:"risks,omitempty"` // what needs an operator, worst first
	// Addresses are the floating addresses with their holders.
	Addresses []AddressView `json:"addresses,omitempty"`
	// Copies are the copies of volumes with their ages.
	Copies []VolumeReplicaView `json:"copies,omitempty"`
}

// DriverView is a published driver with the targets that use it.
type DriverView struct {
	Driver  Driver       `json:"driver"`
	Targets []NodeTarget `json:"targets,omitempty"`
}

// NodeTarget is a target with its node.
type NodeTarget struct {
	Node   string `json:"node"`
	Target Target `json:"target"`
}

// Export is the declaration of a service.
type Export struct {
	Service  string   `json:"service"`
	Revision int      `json:"revision"`
	HCL      string   `json:"hcl"` // the service, and the configs that it mounts
	Warnings []string `json:"warnings,omitempty"`
}

// LogLine is one line of an instance's output.
type LogLine struct {
	Time   time.Time `json:"time,omitzero"`
	Stream string    `json:"stream"` // stdout or stderr
	Text   string    `json:"text"`
}

// EndedOutput is the end of the output of an instance that was destroyed.
type EndedOutput struct {
	Instance string    `json:"instance"`
	Service  string    `json:"service"`
	Revision int       `json:"revision"`
	Node     string    `json:"node"`
	Ended    time.Time `json:"ended"`
	Lines    []LogLine `json:"lines"`
}

// EndedOutputs is the output of the instances of a service that have ended last.
type EndedOutputs struct {
	Instances   []EndedOutput `json:"instances"`             // the oldest first
	Unreachable []string      `json:"unreachable,omitempty"` // nodes that may have more
}

// Event is one element of a watch stream: an object after a record.
type Event struct {
	Seq    uint64 `json:"seq"`
	Kind   Kind   `json:"kind"`
	ID     string `json:"id"`
	Delete bool   `json:"delete,omitempty"`
	Meta   Meta   `json:"meta"`
	// Object is the JSON of the object; empty for a delete.
	Object json.RawMessage `json:"object,omitempty"`
}
