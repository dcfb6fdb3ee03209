package core

import "time"

// Unplaced records that a service has fewer instances than desired, because no target has room for them.
type Unplaced struct {
	Instances int       `json:"instances"` // how many are missing
	Since     time.Time `json:"since"`
	Reason    string    `json:"reason"` // the shortage of each target: "wanted 2, room for 0: n1/local: …"
	// Causes changes with the causes in Reason, but not with the amount of free room. Older leaders omit it.
	Causes string `json:"causes,omitempty"`
}

// Evicted is a warm revision that has ended early, because a revision that serves needed its room.
type Evicted struct {
	Revision int       `json:"revision"`
	Until    time.Time `json:"until"` // when it would have ended
}
