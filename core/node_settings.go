package core

import "time"

// KindNodeSettings is the kind of NodeSettings, by node name. Since LevelVerified.
const KindNodeSettings Kind = "node_settings"

// NodeSettings records the configuration, the flags and the driver binaries of a node. No node reads its settings from
// here: the files of its machine decide. It has no credential, and no digest of one. It outlives the node.
type NodeSettings struct {
	Format int    `json:"format"`
	Node   string `json:"node"`
	Number int    `json:"number"` // from 1; each change has the next one
	ID     string `json:"id"`     // random; the node recognizes its change by it
	// Time is when the node saw the change. Its record is later if the node could not write to the log then.
	Time time.Time `json:"time"`
	// User and Reason are what the machine reports about the change; empty: unknown, as after an edit by hand.
	User   string `json:"user,omitempty"`
	Reason string `json:"reason,omitempty"`
	// Values has what is set, as text, by a path such as compute.process.local.allowed_users.
	Values  map[string]string `json:"values"`
	Changes []SettingChange   `json:"changes,omitempty"` // from the previous number
	// Edited: the configuration on the disk is not the one with which the node runs.
	Edited bool `json:"edited,omitempty"`
}

// SettingChange is the change of one setting. Before and After are equal if only a masked part has changed.
type SettingChange struct {
	Path   string `json:"path"`
	Before string `json:"before,omitempty"` // empty: it is new
	After  string `json:"after,omitempty"`  // empty: it is removed
}

// String returns the change for people.
func (c SettingChange) String() string {
	switch {
	case c.Before == "":
		return c.Path + " = " + c.After
	case c.After == "":
		return c.Path + " is removed (was " + c.Before + ")"
	case c.Before == c.After:
		return c.Path + " has another masked value"
	default:
		return c.Path + " = " + c.After + " (was " + c.Before + ")"
	}
}
