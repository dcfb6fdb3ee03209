package core

// Backend identifies what a shared target reaches. Targets with one name may reach different backends.
type Backend struct {
	Identity string `json:"identity,omitempty"` // in the words of the driver; empty: it reports none
	Former   string `json:"former,omitempty"`   // an earlier Identity, of which it still reaches everything
	Settings string `json:"settings,omitempty"` // digest of the target's block, without sensitive attributes
}

// IsZero reports whether the backend is unknown.
func (b Backend) IsZero() bool { return b == Backend{} }

// String describes the backend for people.
func (b Backend) String() string {
	switch {
	case b.Identity != "":
		return b.Identity
	case b.Settings != "":
		return "the backend of configuration " + b.Settings
	}
	return "an unknown backend"
}

// ID names a target on any node: "compute/ec2/eu". The lease of a shared target has the same id.
func (t *Target) ID() string { return LeaseID(t.Kind, t.Driver, t.Name) }

// ID returns the id of the lease, and of its target.
func (l *Lease) ID() string { return LeaseID(DriverKind(l.Kind), l.Driver, l.Target) }

// TargetView is a shared target, or a target of one node.
type TargetView struct {
	ID      string  `json:"id"`             // "compute/ec2/eu"
	Node    string  `json:"node,omitempty"` // of a shared target: the holder of its lease
	Scope   Scope   `json:"scope,omitempty"`
	Backend Backend `json:"backend,omitzero"`
	// Uncontrolled says why instar cannot change anything there; empty: it can.
	Uncontrolled string `json:"uncontrolled,omitempty"`
	Paused       bool   `json:"paused,omitempty"` // since a restore
	GivenUp      bool   `json:"given_up,omitempty"`
	// Others has the nodes on which this name means another backend.
	Others map[string]Backend `json:"others,omitempty"`
	// Services have instances at a shared compute target, or routes at a shared traffic target.
	Services []string `json:"services,omitempty"`
}

// TargetRequest names a target.
type TargetRequest struct {
	Target string `json:"target"` // "traffic/proxy/local"
	Node   string `json:"node,omitempty"`
}

// ResumeTargetsRequest names paused targets.
type ResumeTargetsRequest struct {
	Targets []string `json:"targets,omitempty"` // empty: all that a node has
}
