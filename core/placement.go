package core

// Constraint limits the nodes and targets on which a service's instances may run. All constraints of a service must be
// met.
type Constraint struct {
	// Attribute is the compared attribute: "node.name", "node.labels.rack", "driver.version", "target.name".
	Attribute string             `json:"attribute"`
	Operator  ConstraintOperator `json:"operator"`
	Values    []string           `json:"values,omitempty"` // one for = and !=, sorted for in and not_in, none else
}

// ConstraintOperator compares an attribute with the values.
type ConstraintOperator string

// The operators of a constraint. A missing attribute is unequal to every value.
const (
	ConstraintEqual     ConstraintOperator = "="
	ConstraintNotEqual  ConstraintOperator = "!="
	ConstraintIn        ConstraintOperator = "in"
	ConstraintNotIn     ConstraintOperator = "not_in"
	ConstraintExists    ConstraintOperator = "exists"
	ConstraintNotExists ConstraintOperator = "not_exists"
)

// Spread distributes a service's instances evenly over the values of an attribute, before they are distributed over
// nodes. Nodes without the attribute count as one more value.
type Spread struct {
	Attribute string `json:"attribute"` // as a Constraint's
}

// DrainView is the progress of draining a node.
type DrainView struct {
	Node  string      `json:"node"`
	Drain *Drain      `json:"drain,omitempty"` // nil: the node takes instances
	Left  []DrainLeft `json:"left"`            // the remaining instances, by service
	Done  bool        `json:"done"`            // the node is drained, and has no instances
	// Addresses are the floating addresses that an empty node still holds. Done waits a few seconds for their move.
	Addresses []string `json:"addresses,omitempty"`
	// Volumes cannot leave the node. The drain is not Done while there are any, unless it may interrupt services.
	Volumes []DrainVolume `json:"volumes,omitempty"`
	// Keeps describes other data that stays on the node: copies of volumes, and volume snapshots.
	Keeps []string `json:"keeps,omitempty"`
}

// DrainVolume is a volume that stays on a drained node.
type DrainVolume struct {
	Service string `json:"service"`
	Name    string `json:"name"`
	Reason  string `json:"reason"` // why it cannot move
}

// DrainLeft has the instances of a service on a draining node.
type DrainLeft struct {
	Service   string `json:"service"`
	Instances int    `json:"instances"`
	Ending    int    `json:"ending"`            // how many of them drain or end already
	Waiting   string `json:"waiting,omitempty"` // what the service waits for, as a sentence
	Pinned    string `json:"pinned,omitempty"`  // why its instances cannot leave the node; empty: they can
}
