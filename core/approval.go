package core

import "time"

// ApprovalSpec demands that people approve a new revision.
type ApprovalSpec struct {
	By     int      `json:"by"`     // how many; default 1
	Within Duration `json:"within"` // after that the rollout fails; default 24h
	// NotAuthor: the approval of the one who applied the revision does not count.
	NotAuthor bool `json:"not_author,omitempty"`
	// From are the principals who may approve, sorted: "token:ann". Empty: all who may deploy the service.
	From []string `json:"from,omitempty"`
}

// Approval is the decision of one person about a step of a rollout.
type Approval struct {
	Step     int       `json:"step"` // index in Rollout.Steps
	By       string    `json:"by"`   // the principal
	At       time.Time `json:"at"`
	Reason   string    `json:"reason,omitempty"`
	Rejected bool      `json:"rejected,omitempty"`
}
