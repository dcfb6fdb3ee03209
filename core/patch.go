package core

import (
	"cmp"
	"fmt"
	"strings"
	"time"
)

// The kinds of objects that patching uses.
const (
	KindPatching Kind = "patching" // Patching, by service name
	KindPatch    Kind = "patch"    // Patch, by id
)

// PatchSpec declares how a service gets newer versions of its artifact. It belongs to the service and not to its
// revisions, so a change of it replaces no instance.
type PatchSpec struct {
	// Follow selects the versions that may replace the declared one: "1.4.x". Empty: newer content of the same source.
	Follow string `json:"follow,omitempty"`
	// Auto is the severity from which vulnerabilities are patched automatically, in addition to all exploited ones;
	// empty: none are.
	Auto AdvisorySeverity `json:"auto,omitempty"`
	// Windows are the times at which instances are replaced for patches and for their age, sorted by name. None: any time.
	Windows []PolicyWindow `json:"windows,omitempty"`
	// MaxAge is how old instances become; 0: as old as they like.
	MaxAge Duration `json:"max_age,omitempty"`
	// Derive lets a patch upgrade the vulnerable packages itself if the source has nothing better. Since LevelKeeping.
	Derive bool `json:"derive,omitempty"`
	// Updates makes the leader look for newer artifacts, also without a vulnerability. MinAge is how long they wait
	// before instar releases them; nil: DefaultMinAge. Since LevelOutcomes.
	Updates UpdateMode `json:"updates,omitempty"`
	MinAge  *Duration  `json:"min_age,omitempty"`
}

// AgeText is MaxAge for people: "14 days", "36h".
func (s *PatchSpec) AgeText() string { return ageText(s.MaxAge.Std()) }

// WaitText is Wait for people.
func (s *PatchSpec) WaitText() string { return ageText(s.Wait()) }

func ageText(d time.Duration) string {
	const day = 24 * time.Hour
	switch {
	case d >= 2*day && d%day == 0:
		return fmt.Sprintf("%d days", d/day)
	case d > 0 && d%time.Hour == 0:
		return strings.TrimSuffix(d.String(), "0m0s")
	case d > 0 && d%time.Minute == 0:
		return strings.TrimSuffix(d.String(), "0s")
	}
	return d.String()
}

// Patching is how a service is patched, and what that has made of it.
type Patching struct {
	Format  int       `json:"format"`
	Service string    `json:"service"`
	Spec    PatchSpec `json:"spec"`
	Since   time.Time `json:"since"` // when Spec was declared
	// Reader describes who has declared the artifact. Newer versions at its source are read with the same rights.
	Reader SourceReader `json:"reader,omitzero"`
	// Patched is set when a patch has followed newer versions.
	Patched *Patched `json:"patched,omitempty"`
	// Newer and Unchecked are what the leader has learnt from the source, if Spec has Updates.
	Newer     *NewerArtifact `json:"newer,omitempty"`
	Unchecked *SourceFailure `json:"unchecked,omitempty"`
}

// SourceReader describes the rights for reading the source of an artifact.
type SourceReader struct {
	// Administrator of the machine; everybody else gets only files that every user there may read.
	Administrator bool `json:"administrator,omitempty"`
	// Node that the declaration came from; empty: the leader of that time. A source that is a file may be there alone.
	Node string `json:"node,omitempty"`
}

// Patched is an artifact that a patch has put in the place of the declared one. The next apply of the same declaration
// keeps it.
type Patched struct {
	Declared string `json:"declared"` // the source in the declaration
	Source   string `json:"source"`   // the one in its place
	// Previous is the source that was in its place before Source. It counts again after a rollback from Source.
	// Older members ignore it.
	Previous string `json:"previous,omitempty"`
}

// Patch replaces vulnerable artifacts of services by newer ones: each replacement is scanned first, then they are
// rolled out in waves.
type Patch struct {
	Format int    `json:"format"`
	ID     string `json:"id"`
	// Auto: the services have automatic patching, each from a severity on.
	Auto bool `json:"auto,omitempty"`
	// Vulnerability is the one that must be gone; empty: a replacement lacks some that there were, and has no other one
	// that is as bad.
	Vulnerability string     `json:"vulnerability,omitempty"`
	State         PatchState `json:"state"`
	By            string     `json:"by"`
	Reason        string     `json:"reason,omitempty"`
	Started       time.Time  `json:"started"`
	Ended         time.Time  `json:"ended,omitzero"`
	AtOnce        int        `json:"at_once"`            // how many services are rolled out at a time, at most
	AnyTime       bool       `json:"any_time,omitempty"` // also outside of the windows of services
	// the newest one; the first has one service, each next one twice as many
	Wave  int         `json:"wave,omitempty"`
	Steps []PatchStep `json:"steps"` // sorted by service
	// Nodes are the nodes whose machines are updated, one after the other. Such a patch has no Steps. Since LevelDelivery.
	Nodes []PatchNode `json:"nodes,omitempty"`
	// Interrupt: the patch includes nodes that a route or the data of a service depends on alone. That service is
	// interrupted.
	Interrupt bool `json:"interrupt,omitempty"`
}

// PatchState is the progress of a patch.
type PatchState string

// The states of a patch.
const (
	PatchPlanned   PatchState = "planned" // replacements are scanned, and nothing is rolled out
	PatchRunning   PatchState = "running"
	PatchDone      PatchState = "done"
	PatchCancelled PatchState = "cancelled" // what had begun has been rolled out to its end
)

// Over reports whether nothing more happens.
func (s PatchState) Over() bool { return s == PatchDone || s == PatchCancelled }

// PatchStep is the part of a patch that is about one service.
type PatchStep struct {
	Service  string         `json:"service"`
	Revision int            `json:"revision"` // with From
	Driver   string         `json:"driver"`
	From     Artifact       `json:"from"`
	To       Artifact       `json:"to,omitzero"` // without a digest: there is none
	State    PatchStepState `json:"state"`
	Fixes    []string       `json:"fixes,omitempty"` // the vulnerabilities that To has no more, the worst first
	Wave     int            `json:"wave,omitempty"`
	Rollout  string         `json:"rollout,omitempty"`
	Note     string         `json:"note,omitempty"` // why it waits, was refused or has failed
	// Derive: if the source has nothing better, To is derived from the origin of From. Since LevelKeeping.
	Derive bool `json:"derive,omitempty"`
	// DerivedAt is when the command that derives has ended, also with a failure.
	DerivedAt time.Time `json:"derived_at,omitzero"`
	// Packages is the difference between the SBOMs of a derived To and of its parent, sorted by type and name.
	Packages []PackageChange `json:"packages,omitempty"`
	// Left has vulnerabilities that To still has, the worst first: the severe ones, or of a derived To all, each with the
	// reason.
	Left []string `json:"left,omitempty"`
	// Result is that of Rollout, when the step has ended. Older members ignore it.
	Result RolloutResult `json:"result,omitempty"`
	// Retry: the step has failed during an outage of something else, so To may be tried again. Older members ignore it.
	Retry bool `json:"retry,omitempty"`
}

// IsDeriving reports whether the step waits for the command that derives its replacement.
func (s *PatchStep) IsDeriving() bool { return s.State == StepScanning && s.To.Digest == "" }

// PackageChange is a package in which a derived artifact differs from its parent.
type PackageChange struct {
	Name string `json:"name"`
	Type string `json:"type,omitempty"` // "deb", "apk", "rpm"
	From string `json:"from,omitempty"` // the version in the parent; empty: it was added
	To   string `json:"to,omitempty"`   // empty: it was removed
}

// String returns "libssl3 3.0.11-1 → 3.0.13-1".
func (c PackageChange) String() string {
	return c.Name + " " + cmp.Or(c.From, "none") + " → " + cmp.Or(c.To, "none")
}

// PatchStepState is the progress of a step.
type PatchStepState string

// The states of a step, in their order.
const (
	StepScanning PatchStepState = "scanning" // the content of the replacement is not known yet
	StepReady    PatchStepState = "ready"
	StepRolling  PatchStepState = "rolling_out"
	StepPatched  PatchStepState = "patched"
	StepRefused  PatchStepState = "refused" // there is no replacement, or none that is better
	StepFailed   PatchStepState = "failed"  // the service has returned to its previous artifact, or is broken
	StepSkipped  PatchStepState = "skipped" // cancelled, or another client has changed the service

	// Only nodes have these states, between ready and patched.
	StepDraining PatchStepState = "draining" // its instances are replaced on other nodes
	StepUpdating PatchStepState = "updating" // the command of the node's configuration runs, or the machine restarts
	StepChecking PatchStepState = "checking" // the node must be healthy, and then its services must serve again
)

// Over reports whether nothing more happens with the step.
func (s PatchStepState) Over() bool {
	return s != StepScanning && s != StepReady && s != StepRolling && !s.OutOfService()
}

// OutOfService reports whether a node in this state has its turn, so that no other one may begin.
func (s PatchStepState) OutOfService() bool {
	return s == StepDraining || s == StepUpdating || s == StepChecking
}

// PatchNode is the part of a patch for the machine of one node.
type PatchNode struct {
	Node  string         `json:"node"`
	State PatchStepState `json:"state"`
	Since time.Time      `json:"since"` // when State was entered
	// Fixes are the vulnerabilities that the machine had when the patch started and that newer packages fix, the worst
	// first.
	Fixes []string `json:"fixes,omitempty"`
	// Restart is the reason why the machine needed a restart at that time.
	Restart []string `json:"restart,omitempty"`
	// Drained: the patch has drained the node, and ends the drain afterwards.
	Drained bool `json:"drained,omitempty"`
	// Served names the services that had a healthy instance on the node before its drain.
	Served []string `json:"served,omitempty"`
	// Resumed: the drain has ended, and the patch waits until those services serve again.
	Resumed bool `json:"resumed,omitempty"`
	// Left has the entries of Fixes and Restart that remain after the command.
	Left []string `json:"left,omitempty"`
	Note string   `json:"note,omitempty"` // why it waits or was skipped; why it has failed, with advice
}

// PatchRequest selects what to patch: services, all that have a vulnerability, or both. With Run the patch is rolled
// out, otherwise only planned.
type PatchRequest struct {
	Services      []string `json:"services,omitempty" maxItems:"10000"`
	Vulnerability string   `json:"vulnerability,omitempty" maxLength:"200"`
	Run           bool     `json:"run,omitempty"`
	AnyTime       bool     `json:"any_time,omitempty" doc:"Also outside of the windows that services declare"`
	// Nodes and AllNodes request a patch of machines, and not of services.
	Nodes     []string `json:"nodes,omitempty" maxItems:"10000" doc:"Bring the machines of these nodes up to date, one after the other"`
	AllNodes  bool     `json:"all_nodes,omitempty" doc:"Those of all nodes that need it"`
	Interrupt bool     `json:"interrupt,omitempty" doc:"Also nodes that a route or the data of a service depends on alone"`
	AtOnce    int      `json:"at_once,omitempty" minimum:"0" maximum:"1000" doc:"How many services are rolled out at a time, at most; 0: 8"`
	Derive    bool     `json:"derive,omitempty" doc:"Upgrade the vulnerable packages in an artifact whose source has nothing better"`
}

// PatchOptions change a patch when it is run. They are those of PatchRequest; zero values change nothing.
type PatchOptions struct {
	AnyTime   bool
	Interrupt bool
	AtOnce    int
}
