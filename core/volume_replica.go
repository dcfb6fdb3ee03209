package core

import (
	"cmp"
	"fmt"
	"slices"
	"time"
)

// KindVolumeReplica is a VolumeReplica, by VolumeReplicaID.
const KindVolumeReplica Kind = "volume_replica"

// FailoverMode says who starts a service from a copy of its volumes.
type FailoverMode string

// The modes of failover.
const (
	FailoverManual FailoverMode = "manual"
	FailoverAuto   FailoverMode = "auto"
)

// The defaults of VolumeSpec.CopyEvery and VolumeSpec.MaxLoss.
const (
	DefaultCopyEvery = 8 * time.Second
	DefaultMaxLoss   = time.Minute
)

// The times of fencing. A node kills an instance with FailoverAuto FenceAfter after it last asked a quorum, or
// FenceAfterAway after an orderly exit of instard. The leader waits FenceMargin longer before it starts another one.
const (
	FenceAfter     = 20 * time.Second
	FenceAfterAway = 2 * time.Minute
	FenceMargin    = 5 * time.Second
)

// MinFailoverVoters is the number of voters that FailoverAuto needs. With fewer, one restart would end the quorum.
const MinFailoverVoters = 3

// Replication is what a volume declares about its copies, with the defaults.
type Replication struct {
	Copies    int          `json:"copies"` // including the volume itself
	Failover  FailoverMode `json:"failover"`
	CopyEvery Duration     `json:"copy_every"`
	MaxLoss   Duration     `json:"max_loss"`
}

// Replication returns the settings for the copies of a volume.
func (v *VolumeSpec) Replication() Replication {
	return Replication{
		Copies: max(1, v.Copies), Failover: cmp.Or(v.Failover, FailoverManual),
		CopyEvery: cmp.Or(v.CopyEvery, Duration(DefaultCopyEvery)), MaxLoss: cmp.Or(v.MaxLoss, Duration(DefaultMaxLoss)),
	}
}

// Replication returns the settings on which the managed volumes of a service agree. It returns false if the service
// owns none.
func (s *Spec) Replication() (Replication, bool) {
	for i := range s.Volumes {
		if v := &s.Volumes[i]; v.Source == "" && v.From == "" {
			return v.Replication(), true
		}
	}
	return Replication{}, false
}

// ReplicaState says whether a service could start from a copy.
type ReplicaState string

// The states of a copy.
const (
	ReplicaEmpty   ReplicaState = "empty"   // no round has ended yet
	ReplicaCurrent ReplicaState = "current" // its data is not older than max_loss, and its node has the artifacts
	ReplicaBehind  ReplicaState = "behind"  // it is whole, but not current
)

// VolumeReplica is a continuous copy of the volumes of a service and its group on another node. The leader writes it,
// and its node reports a new State in a VolumeStatus. Its age is not stored. Since level 10.
type VolumeReplica struct {
	Format  int          `json:"format"`
	Service string       `json:"service"` // the first of its group that declares copies
	Node    string       `json:"node"`
	Source  string       `json:"source"`  // the node of the volumes
	Volumes []VolumeName `json:"volumes"` // with their numbers on Source
	State   ReplicaState `json:"state"`
	// Silent is when the leader found that Source does not answer; zero: it answers.
	Silent time.Time `json:"silent,omitzero"`
	// DiskFails: the copy is not current because the disk of Node is full or cannot be written. Since level 11.
	DiskFails bool `json:"disk_fails,omitempty"`
	ReplicaVerification
}

// VolumeReplicaID is the id of a copy: "db/n2".
func VolumeReplicaID(service, node string) string { return service + "/" + node }

// ID is the object's id.
func (r *VolumeReplica) ID() string { return VolumeReplicaID(r.Service, r.Node) }

// HasAllVolumes reports whether a copy of some volumes has all the wanted ones, with the same numbers.
func HasAllVolumes(copied, wanted []VolumeName) bool {
	return !slices.ContainsFunc(wanted, func(name VolumeName) bool { return !slices.Contains(copied, name) })
}

// VolumeReplicaView is a copy as its node describes it now.
type VolumeReplicaView struct {
	Service string       `json:"service"`
	Node    string       `json:"node"`
	State   ReplicaState `json:"state"`
	// Age is an upper limit for the age of its data; 0: it has none, or its node does not answer.
	Age     Duration `json:"age,omitempty"`
	Method  string   `json:"method,omitempty"`  // of the last round: rsync or btrfs
	Trouble string   `json:"trouble,omitempty"` // why it is not updated
	ReplicaVerification
	// Comparing is the progress of the comparison that runs; nil: none.
	Comparing *VolumeProgress `json:"comparing,omitempty"`
	// SetAside is the directory on Node with the files that comparisons have set aside; empty: there are none.
	SetAside string `json:"set_aside,omitempty"`
}

// The states that only failovers have.
const (
	// VolumeFencing is that of a VolumeMove which waits until no instance can write on its former node.
	VolumeFencing VolumeState = "fencing"
	// VolumeAbandoned is that of a VolumeSnapshot whose node has not returned since a failover.
	VolumeAbandoned VolumeState = "abandoned"
)

// Failover describes a VolumeMove that starts from a copy. It goes from VolumeFencing to VolumeMoved or VolumeFailed.
type Failover struct {
	// Silent is when the leader found that the former node does not answer; zero: it answers, but sends no data.
	Silent time.Time `json:"silent,omitzero"`
	// DiskFailed is since when the disk of the volumes had stored nothing at the latest, if that was the cause.
	// DiskReport is the BadDisk.Since of that report. Both exist since level 15.
	DiskFailed time.Time `json:"disk_failed,omitzero"`
	DiskReport time.Time `json:"disk_report,omitzero"`
	// Away: instard had left that node in an orderly way, so its instances ran for up to FenceAfterAway longer.
	Away bool `json:"away,omitempty"`
	// Fenced: the former node stops all instances by itself. Otherwise an operator must know that it is off.
	Fenced bool `json:"fenced,omitempty"`
	// Confirmed: an operator has chosen the copy, and accepted its loss.
	Confirmed bool `json:"confirmed,omitempty"`
	// Taken is the moment of the copy's data. All later writes are lost. Loss is the time from then until the former
	// node fell silent or its disk failed, or with Away until it stopped its instances.
	Taken time.Time `json:"taken,omitzero"`
	Loss  Duration  `json:"loss,omitempty"`
}

// LossText says which writes a failover loses.
func (m *VolumeMove) LossText() string {
	f := m.Failover
	text := fmt.Sprintf("up to %s of writes, those after %s", f.Loss, f.Taken.UTC().Format("2006-01-02 15:04:05 MST"))
	if !f.DiskFailed.IsZero() {
		return text + " (more if the program acknowledged writes before they were on the disk)"
	}
	if f.Silent.IsZero() || f.Away {
		return text
	}
	more := "more"
	if f.Fenced {
		more = fmt.Sprintf("up to %s more", FenceAfter)
	}
	return fmt.Sprintf("%s (%s if %s went on serving while it was silent)", text, more, m.From)
}
