package core

import "time"

// VolumePast has the latest moves and failovers of a volume, the oldest first. From it a node knows whether the volume
// has all writes of the data that it still keeps (I15). Since level 11.
type VolumePast struct {
	Handovers []VolumeHandover `json:"handovers"`
}

// VolumeHandover is a move or a failover that gave the data of a volume its next number.
type VolumeHandover struct {
	Number     int       `json:"number"` // before it
	From       string    `json:"from"`
	Move       string    `json:"move"`       // the name of the VolumeMove
	Generation uint64    `json:"generation"` // of the cluster; a restored cluster uses numbers again
	Taken      time.Time `json:"taken"`      // the moment of the data that was handed over
	// Failover: the data came from a copy, and lacks the writes after Taken.
	Failover bool `json:"failover,omitempty"`
	// Compared: the data was equal to that on From (I17). Since level 12.
	Compared bool `json:"compared,omitempty"`
}
