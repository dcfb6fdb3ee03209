package core

import "time"

// VolumeLosses has the automatic failovers of a volume whose loss no operator has accepted, the oldest first. Since
// level 12.
type VolumeLosses struct {
	Failovers []VolumeLoss `json:"failovers"`
}

// VolumeLoss describes the writes that a volume may lack since a failover.
type VolumeLoss struct {
	Move     string    `json:"move"` // the name of the VolumeMove
	From     string    `json:"from"`
	To       string    `json:"to"`
	Ended    time.Time `json:"ended"`
	Failover Failover  `json:"failover"`
	// Snapshot is the id of the volume snapshot on From that has those writes; empty: From had been removed.
	Snapshot string `json:"snapshot,omitempty"`
}

// Text says which writes are lost.
func (l *VolumeLoss) Text() string {
	move := VolumeMove{From: l.From, Failover: &l.Failover}
	return move.LossText()
}

// Losses returns the losses that no operator has accepted, the oldest first.
func (v *Volume) Losses() []VolumeLoss {
	if v.Lost == nil {
		return nil
	}
	return v.Lost.Failovers
}
