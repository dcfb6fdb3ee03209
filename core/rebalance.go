package core

// Rebalance lists the instances that a rebalancing moves to nodes with more room.
type Rebalance struct {
	Moves []Move `json:"moves"`
	// Volumes are the instances that move with the volumes of their service, after Moves. They are planned on request.
	Volumes []Move         `json:"volumes,omitempty"`
	Skipped []NotMoved     `json:"skipped,omitempty"` // services that are not moved, and why
	Nodes   map[string]int `json:"nodes,omitempty"`   // how many instances each node would have afterwards
}

// Move is an instance that is replaced by one on another node.
type Move struct {
	Service  string `json:"service"`
	Instance string `json:"instance"`
	From     string `json:"from"` // a node
	To       string `json:"to"`   // the node that has most room now; it is chosen again when the instance is replaced
	// Violation is set if From violates a constraint of the service: "node n2 lacks disk=ssd".
	Violation string `json:"violation,omitempty"`
}

// NotMoved is a service that a rebalancing skips.
type NotMoved struct {
	Service string `json:"service"`
	Reason  string `json:"reason"`
}
