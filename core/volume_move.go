package core

import (
	"slices"
	"time"
)

// KindVolumeMove is the newest VolumeMove that was requested for a service, by service.
const KindVolumeMove Kind = "volume_move"

// The states that only moves have. A move goes from VolumeWaiting through VolumeReady and VolumeSending to VolumeMoved,
// or ends as VolumeFailed.
const (
	VolumeSending VolumeState = "sending" // no instance uses the data, and the target copies the rest
	VolumeMoved   VolumeState = "moved"   // the volumes are on the target
)

// VolumeMove takes the volumes of a service to another node. Until the transaction that ends it as VolumeMoved, the
// data on From is the volume. The leader and commands write this object, and To reports in a VolumeStatus. Since level
// 10.
type VolumeMove struct {
	Format  int    `json:"format"`
	Service string `json:"service"`
	Name    string `json:"name"` // never used twice; it begins with the generation of the cluster and a dash
	From    string `json:"from"`
	To      string `json:"to"`
	// With are the other services that move, because volumes connect them with Service.
	With    []string     `json:"with,omitempty"`
	Volumes []VolumeName `json:"volumes"` // of all these services, with their numbers on From
	By      string       `json:"by"`
	Reason  string       `json:"reason,omitempty"`
	State   VolumeState  `json:"state"`
	// Awaits names the rollout or the task that must end before the instances stop, or says why a failover needs an
	// operator; empty: none.
	Awaits string `json:"awaits,omitempty"`
	// Rollouts has the number of each service's newest rollout when the move became ready. Another one fails the move.
	Rollouts map[string]int `json:"rollouts,omitempty"`
	// Progress is stored when a step has ended. The API shows the current one.
	Progress VolumeProgress `json:"progress,omitzero"`

	Created time.Time `json:"created"`
	Ready   time.Time `json:"ready,omitzero"`   // when the first copy was complete
	Stopped time.Time `json:"stopped,omitzero"` // when the instance on From left its routes; zero: none ran
	Ended   time.Time `json:"ended,omitzero"`
	Resumed time.Time `json:"resumed,omitzero"` // when an instance was healthy on To

	Failure   string `json:"failure,omitempty"`
	Cancelled bool   `json:"cancelled,omitempty"` // by an operator, so the same drain does not try again
	// Failed has the targets of the moves of one drain that have failed before this one, the oldest first.
	Failed []string `json:"failed,omitempty"`
	// Failover is set if the data comes from a copy, and not from From. To is empty until the copy is chosen.
	Failover *Failover `json:"failover,omitempty"`
	// Comparison is the one before the switch. Unless it is complete, From sets its data aside (I17). Since level 12.
	Comparison *VolumeComparison `json:"comparison,omitempty"`
}

// VolumeProgress says how much of a move's data has reached the target.
type VolumeProgress struct {
	Copied int64 `json:"copied"` // bytes
	Total  int64 `json:"total"`  // bytes that the volumes use on their disk
	// Compared counts the bytes that were read for a comparison. Since level 12.
	Compared int64 `json:"compared,omitempty"`
}

// IsActive reports whether the move has begun and not ended. The zero VolumeMove is not active.
func (m *VolumeMove) IsActive() bool { return m.State != "" && !m.State.Over() }

// IsSwitching reports whether the next instance of the service belongs on To, and waits for the data there.
func (m *VolumeMove) IsSwitching() bool { return m.State == VolumeReady || m.State == VolumeSending }

// IsResuming reports whether the volumes have moved, and a service that has stopped for that does not serve yet.
func (m *VolumeMove) IsResuming() bool {
	return m.State == VolumeMoved && !m.Stopped.IsZero() && m.Resumed.IsZero()
}

// Has reports whether the volume with an id is part of the move.
func (m *VolumeMove) Has(id string) bool {
	return slices.ContainsFunc(m.Volumes, func(v VolumeName) bool { return v.ID() == id })
}

// Services returns all services that move.
func (m *VolumeMove) Services() []string { return append([]string{m.Service}, m.With...) }

// Pause returns for how long the service had no instance because of the move; 0: none ran, or none serves yet.
func (m *VolumeMove) Pause() time.Duration {
	if m.Stopped.IsZero() || m.Resumed.IsZero() {
		return 0
	}
	return m.Resumed.Sub(m.Stopped)
}

// ProgressID is the id of the VolumeStatus in which To reports its progress.
func (m *VolumeMove) ProgressID() string { return VolumeStatusID(m.To, m.Service, m.Name+".progress") }

// Job names the move in Instance.AskedBy.
func (m *VolumeMove) Job() string { return string(KindVolumeMove) + "/" + m.Service + "/" + m.Name }
