package core

// ObjectEnsemble is the kind in the Object of an error that says that a name is that of an ensemble, and not of a
// service. Nothing is stored under it.
const ObjectEnsemble = "ensemble"

// EnsembleView is an ensemble with its members.
type EnsembleView struct {
	Name    string        `json:"name"`
	Members []ServiceView `json:"members"`
	// Problem says why not all members are ready, or that none is the primary; empty: all is well.
	Problem string `json:"problem,omitempty"`
}

// Membership is the state of a service in its ensemble.
type Membership struct {
	Ensemble string `json:"ensemble"`
	Node     string `json:"node,omitempty"` // of its data, or else of its instance
	Ready    bool   `json:"ready"`
	Primary  bool   `json:"primary,omitempty"`
	Reason   string `json:"reason,omitempty"` // why it is not ready
}

// MemberRestore is the part of a VolumeRestore that joins it with those of the other members of an ensemble. They all
// have the same Name.
type MemberRestore struct {
	Ensemble string `json:"ensemble"`
	// Empty: there is no data for this member. It starts without any, and the others fill it.
	Empty bool `json:"empty,omitempty"`
	// Late: it starts after the majority with the newest data.
	Late bool `json:"late,omitempty"`
	// Held: no instance of this member starts yet, even if its own restore has ended.
	Held bool `json:"held,omitempty"`
}
