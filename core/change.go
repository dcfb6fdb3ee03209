package core

import "slices"

// Set is an operator's declaration: the evaluated content of one or more HCL files, as the client sends it. Artifacts
// and secrets are not pinned yet.
type Set struct {
	Services []Declared       `json:"services"`
	Configs  []Config         `json:"configs,omitempty"` // Digest filled in by the client, checked by the server
	Secrets  []DeclaredSecret `json:"secrets,omitempty"`
	// Environments switch several services together.
	Environments []DeclaredEnvironment `json:"environments,omitempty"`
	// Addresses move to another node when theirs fails.
	Addresses []DeclaredAddress `json:"addresses,omitempty"`
	// Drops are services that the client will delete after the rollouts. Those of the set may take their addresses.
	Drops []string `json:"drops,omitempty"`
}

// Declared is one declared service.
type Declared struct {
	Name string `json:"name"`
	// Count is the desired number of instances. With Scale, it is the initial number of a new service, within the bounds.
	Count int  `json:"count"`
	Spec  Spec `json:"spec"` // mounts are pinned, the artifact's digest is empty
	// KeepCount: the declaration has no count. An existing service keeps its count; Count is for a new one.
	KeepCount bool `json:"keep_count,omitempty"`
	// Scale declares automatic scaling.
	Scale *ScaleSpec `json:"scale,omitempty"`
	// NoScale ends automatic scaling. Without Scale and NoScale, the scaling of a service stays unchanged, because clients
	// of earlier versions do not know these fields.
	NoScale bool `json:"no_scale,omitempty"`
	// Patch configures how the service gets newer versions. NoPatch ends that. Without both it stays unchanged, as with
	// Scale.
	Patch   *PatchSpec `json:"patch,omitempty"`
	NoPatch bool       `json:"no_patch,omitempty"`
	// IgnoreErrors is `max_error_rate = 0`: not even a plainly broken revision is rolled back for its answers. It is no
	// part of the revision, because stored revisions have the same digest with that line as without it.
	IgnoreErrors bool `json:"ignore_errors,omitempty"`
	// StartWithout names the data without which the service may start: see WithoutVolume. It is not stored.
	StartWithout []string `json:"start_without,omitempty"`
	// Adopt has, by the name of a managed volume, the original of its first data. It is no part of the revision.
	Adopt map[string]string `json:"adopt,omitempty"`
	// Upload replaces the source of the artifact. It is not stored.
	Upload *Upload `json:"upload,omitempty"`
	// Build is set if the client builds the artifact. Built describes the result, for a new revision; since level 13.
	Build *Build `json:"-"`
	Built *Built `json:"built,omitempty"`
}

// Action is what a plan does with a service.
type Action string

// The actions.
const (
	ActionNone   Action = "none"
	ActionCreate Action = "create"
	ActionUpdate Action = "update" // a new revision
	ActionReturn Action = "return" // back to a revision that exists already
	ActionScale  Action = "scale"  // only the count, or how it is scaled and patched
)

// Plan is what applying a Set would do.
type Plan struct {
	// Cluster is the name of the cluster. Only the operation plan sets it.
	Cluster  string        `json:"cluster,omitempty"`
	Services []ServicePlan `json:"services"` // sorted by name
	Secrets  []SecretPlan  `json:"secrets,omitempty"`
	// Environments are those that the set declares, or of which it changes a service.
	Environments []EnvironmentPlan `json:"environments,omitempty"`
	Addresses    []AddressPlan     `json:"addresses,omitempty"`
}

// Changes reports whether applying would change anything.
func (p *Plan) Changes() bool {
	for i := range p.Services {
		if p.Services[i].Action != ActionNone {
			return true
		}
	}
	return slices.ContainsFunc(p.Secrets, func(s SecretPlan) bool { return s.Action != ActionNone }) ||
		slices.ContainsFunc(p.Addresses, func(a AddressPlan) bool { return a.Action != ActionNone }) ||
		slices.ContainsFunc(p.Environments, func(e EnvironmentPlan) bool { return e.Action != ActionNone })
}

// ServicePlan is what applying would do with one service.
type ServicePlan struct {
	Service  string   `json:"service"`
	Action   Action   `json:"action"`
	Seq      uint64   `json:"seq"` // of the compared service object; apply refuses if it has changed
	From     int      `json:"from,omitempty"`
	To       int      `json:"to,omitempty"`
	Count    int      `json:"count"`
	Digest   Digest   `json:"digest"` // of the planned revision
	Strategy Strategy `json:"strategy,omitempty"`
	// Ensemble is the one of which the service is a member; empty: none.
	Ensemble string `json:"ensemble,omitempty"`
	// Canary are the steps in which the new revision gets a part of the requests.
	Canary []CanaryStep `json:"canary,omitempty"`
	// Analysis is how steps without an analysis of their own, and the bake, compare the revisions.
	Analysis *AnalysisSpec `json:"analysis,omitempty"`
	// Approval is needed before the new revision gets requests; nil: none.
	Approval *ApprovalSpec `json:"approval,omitempty"`
	// MaxSurge and MaxUnavailable are those of the planned rollout, if it is rolling.
	MaxSurge       Bound    `json:"max_surge,omitempty"`
	MaxUnavailable Bound    `json:"max_unavailable,omitempty"`
	Diff           []Diff   `json:"diff,omitempty"`
	Replaces       []string `json:"replaces,omitempty"` // instances that will be replaced
	Creates        int      `json:"creates"`            // number of new instances
	// FromCount is the current desired number of instances; 0 for a new service.
	FromCount int `json:"from_count,omitempty"`
	// Tasks are those that its rollout runs, and when: "migrate before the switch".
	Tasks []string `json:"tasks,omitempty"`
	// Rollout is the current rollout or rollback to revision To, which apply follows. Empty: there is none.
	Rollout string `json:"rollout,omitempty"`
	// Warnings are about parts of the declaration that have no effect, such as limits that a node cannot enforce.
	Warnings []string `json:"warnings,omitempty"`
	// Policies are those that the service would violate. Warnings has a sentence for each one that operators must know.
	Policies []PolicyVerdict `json:"policies,omitempty"`
	// Volumes say on which nodes the service's volumes are: "volume redis/data is on node n1".
	Volumes []string `json:"volumes,omitempty"`
	// Certificates say which certificates its routes must wait for.
	Certificates []string `json:"certificates,omitempty"`
	// Origin says where the artifact comes from, if the nodes do not read it from its declared source.
	Origin string `json:"origin,omitempty"`
	// Image has the ports and volumes that the artifact declares; nil: the driver does not describe its artifacts.
	Image *Image `json:"image,omitempty"`
}

// Refused reports whether a policy refuses the plan.
func (p *Plan) Refused() bool {
	for i := range p.Services {
		if slices.ContainsFunc(p.Services[i].Policies, func(v PolicyVerdict) bool { return v.Refuses() }) {
			return true
		}
	}
	return false
}

// Diff is one changed attribute. Sensitive values are shown as "(sensitive)".
type Diff struct {
	Path string `json:"path"` // "env.BANNER", "artifact.digest"
	Old  string `json:"old,omitempty"`
	New  string `json:"new,omitempty"`
	// Text has the changed lines of a mounted config, as a unified diff for people. Long ones are cut.
	Text string `json:"text,omitempty"`
}

// Applied is the result of a change by an operator.
type Applied struct {
	Receipt Receipt `json:"receipt,omitzero"` // zero if nothing had to change
	// Rollouts are the ids of the rollouts that complete the change: new ones, or current ones to the same revision.
	Rollouts []string `json:"rollouts,omitempty"`
	Plan     *Plan    `json:"plan,omitempty"`
	// Revision is the one that has the traffic when a rollback or an abort is complete; 0: none, or another kind of
	// change.
	Revision int `json:"revision,omitempty"`
	// Note explains in a sentence why nothing had to change; empty if something had to.
	Note string `json:"note,omitempty"`
	// Warnings say what the change does to data and to access, unless Plan does.
	Warnings []string `json:"warnings,omitempty"`
	// Restore is the restore of volumes that belongs to a rollback; nil: the data does not change.
	Restore *VolumeRestore `json:"restore,omitempty"`
	// Restores fill the volumes of a copy of an environment.
	Restores []VolumeRestore `json:"restores,omitempty"`
	// Policies are those that the change violates, but that do not refuse it.
	Policies []PolicyVerdict `json:"policies,omitempty"`
}
