package core

import "time"

// KindIsolation is the kind of Isolation. There is at most one object, IsolationObject. Since LevelOutcomes.
const KindIsolation Kind = "isolation"

// IsolationObject is the id of the Isolation.
const IsolationObject = "isolation"

// Isolation exists from a restore on another machine until an operator says that it is no trial. The original cluster
// may still run, so this one sends nothing to the places that both know: receivers of the audit log and of notices,
// forges, certificate authorities, DNS, and the places of snapshot files.
type Isolation struct {
	Format int       `json:"format"`
	Since  time.Time `json:"since"`
}
