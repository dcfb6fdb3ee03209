package core

import (
	"strings"
	"time"
)

// The kinds of objects about the data of services.
const (
	KindVolume         Kind = "volume"          // Volume, by VolumeID
	KindVolumeSnapshot Kind = "volume_snapshot" // VolumeSnapshot, by VolumeSnapshotID
	KindVolumeRestore  Kind = "volume_restore"  // VolumeRestore, the newest of a service; by service
	KindVolumeStatus   Kind = "volume_status"   // VolumeStatus, by VolumeStatusID
)

// VolumeSpec declares a directory of a service that outlives its instances and revisions.
type VolumeSpec struct {
	Name string `json:"name"` // unique in the service
	Path string `json:"path"` // where instances find it
	// Source is a directory of the node, or "engine:NAME" for a named volume of its container engine. The node's
	// configuration must allow it. Empty: a directory that instar creates and manages.
	Source   string `json:"source,omitempty"`
	ReadOnly bool   `json:"read_only,omitempty"`
	Shared   bool   `json:"shared,omitempty"` // several instances may use it at the same time
	// From is the service that owns the volume, and declares it with the same name; empty: this one. It implies Shared.
	// Since level 10.
	From string `json:"from,omitempty"`
	// Snapshot: each rollout takes a snapshot before the new revision starts. KeepSnapshots is how many of those stay;
	// 0: DefaultKeptSnapshots. Since level 6.
	Snapshot      bool `json:"snapshot,omitempty"`
	KeepSnapshots int  `json:"keep_snapshots,omitempty"`
	// SnapshotBy is SnapshotByFreeze or SnapshotByRestart; empty: see Spec.SnapshotWay. Since level 10.
	SnapshotBy SnapshotWay `json:"snapshot_by,omitempty"`
	// Copies is the number of nodes that have the data. Replication returns these four with their defaults. Since level
	// 10.
	Copies    int          `json:"copies,omitempty"`
	Failover  FailoverMode `json:"failover,omitempty"`
	CopyEvery Duration     `json:"copy_every,omitempty"`
	MaxLoss   Duration     `json:"max_loss,omitempty"`
	// Local: a shared or read-only Source is on the disk of one node, so its users run there. Readers have no Volume,
	// and follow the writers. Since level 12.
	Local bool `json:"local,omitempty"`
	// MustExist: a plan refuses a Source that the engine would create empty. Since level 12.
	MustExist bool `json:"must_exist,omitempty"`
}

// DefaultKeptSnapshots is the default of VolumeSpec.KeepSnapshots.
const DefaultKeptSnapshots = 3

// EngineVolume is the prefix of a source that is a named volume of the container engine. Since level 6.
const EngineVolume = "engine:"

// EngineName returns the name of the engine's volume, or an empty string if the volume is a directory.
func (v *VolumeSpec) EngineName() string {
	name, isNamed := strings.CutPrefix(v.Source, EngineVolume)
	if !isNamed {
		return ""
	}
	return name
}

// IsExclusive reports whether two instances must not use the volume at the same time.
func (v *VolumeSpec) IsExclusive() bool { return !v.ReadOnly && !v.Shared }

// ContainsSource reports whether a source is the same as parent, or a directory below it. It does not resolve symbolic
// links.
func ContainsSource(parent, source string) bool {
	return source == parent ||
		strings.HasPrefix(parent, "/") && strings.HasPrefix(source, strings.TrimSuffix(parent, "/")+"/")
}

// SourcesOverlap reports whether two sources have files in common. It does not resolve symbolic links.
func SourcesOverlap(a, b string) bool {
	return a != "" && b != "" && (ContainsSource(a, b) || ContainsSource(b, a))
}

// StaysOnNode reports whether the data of the volume exists on one node only.
func (v *VolumeSpec) StaysOnNode() bool {
	return v.Source == "" || v.IsExclusive() || v.Local && !v.ReadOnly
}

// Volume records on which node the data of a service is. The leader writes it with the first instance that needs the
// volume. It stays when the service is deleted. Since level 5.
type Volume struct {
	Format  int    `json:"format"`
	Service string `json:"service"`
	Name    string `json:"name"`
	Node    string `json:"node"`
	Source  string `json:"source,omitempty"` // as declared; empty: a directory that instar manages
	// Number increases when the volume gets another node, or is created again. Nodes delete their directories with
	// numbers up to Removed.
	Number  int       `json:"number"`
	Removed int       `json:"removed,omitempty"`
	Created time.Time `json:"created"`
	// Restored: its first data on this node comes from a snapshot. So it never starts empty, also if that restore fails.
	Restored bool `json:"restored,omitempty"`
	// Path is where the latest instance has found the volume. It helps to recognise a renamed service. Empty: unknown.
	Path string `json:"path,omitempty"`
	// Group is the Spec.Group of that instance. Older members ignore it.
	Group string `json:"group,omitempty"`
	// RenamedTo is the id of the volume that has the data now. No instance creates this one again. Since level 8.
	RenamedTo string `json:"renamed_to,omitempty"`
	// Former is set if the volume was renamed. Its node moves the directory. Since level 8.
	Former *VolumeHistory `json:"former,omitempty"`
	// Arrives names the move that has brought the data. Its node gives the directory of that move the volume's number.
	// Since level 10.
	Arrives string `json:"arrives,omitempty"`
	// Past is set if the volume has moved or failed over. Since level 11.
	Past *VolumePast `json:"past,omitempty"`
	// Adopts is set if the volume has, or had, an original. Since level 11.
	Adopts *VolumeAdoption `json:"adopts,omitempty"`
	// Differed is the last comparison in which a copy of its group has differed. It stays until an operator has requested
	// one that finds nothing. Since level 12.
	Differed *VolumeComparison `json:"differed,omitempty"`
	// Lost is set from an automatic failover until an operator accepts its loss. Since level 12.
	Lost *VolumeLosses `json:"lost,omitempty"`
	// Reverted is set while the volume is older than a copy. Accepted counts how often an operator has chosen the volume
	// then. Since level 14.
	Reverted *VolumeRevert `json:"reverted,omitempty"`
	Accepted int           `json:"accepted,omitempty"`
}

// VolumeHistory has the earlier names of a volume, the oldest first. The data is under one of them until its node has
// moved it.
type VolumeHistory struct {
	Names []VolumeName `json:"names"`
}

// VolumeName identifies the directory of a volume on its node.
type VolumeName struct {
	Service string `json:"service"`
	Name    string `json:"name"`
	Number  int    `json:"number"`
}

// FormerNames returns the earlier names of the volume, the oldest first.
func (v *Volume) FormerNames() []VolumeName {
	if v.Former == nil {
		return nil
	}
	return v.Former.Names
}

// The prefixes of the entries of Declared.StartWithout, and the entry that matches everything.
const (
	WithoutVolume = "volume:" // the id of a volume that instar manages
	WithoutSource = "source:" // the source of a volume
	WithoutPath   = "path:"   // the path at which the service has found a volume
	WithoutAny    = "*"
)

// VolumeProblem is a node's report about the directory of a volume that an instance uses.
type VolumeProblem struct {
	Volume  string `json:"volume"` // its id
	Message string `json:"message"`
}

// VolumeID is the id of a volume object: "redis/data".
func VolumeID(service, name string) string { return service + "/" + name }

// ID is the object's id.
func (v *Volume) ID() string { return VolumeID(v.Service, v.Name) }

// Exists reports whether the volume exists. The object of a removed volume stays, so that nodes delete the data.
func (v *Volume) Exists() bool { return v.Number > v.Removed }

// VolumeView is a volume with the instances that use it.
type VolumeView struct {
	Volume    Volume   `json:"volume"`
	Instances []string `json:"instances,omitempty"` // that may use it
	Declared  bool     `json:"declared,omitempty"`  // by the desired revision of the service
	Trouble   string   `json:"trouble,omitempty"`   // why it is unavailable: "node n3 is down since 14:03:07 UTC"

	SnapshotBy   SnapshotWay     `json:"snapshot_by,omitempty"`   // how the next snapshot is taken; empty: it has none
	LastSnapshot *VolumeSnapshot `json:"last_snapshot,omitempty"` // the newest saved one that has the volume
	// Directory is where its node has the data; empty: unknown.
	Directory string `json:"directory,omitempty"`
	// SnapshotReplaces says why the next snapshot or backup replaces the running instance; empty: no reason is known.
	SnapshotReplaces string `json:"snapshot_replaces,omitempty"`
	// SharedWith are the other services that declare it.
	SharedWith []string `json:"shared_with,omitempty"`
	// Move is the newest move of the volume; nil: none.
	Move *VolumeMove `json:"move,omitempty"`
	// Replication is set if the volume should have copies, and Copies are those on other nodes.
	Replication *Replication        `json:"replication,omitempty"`
	Copies      []VolumeReplicaView `json:"copies,omitempty"`
	// LastBackup is the moment of its newest data in the repository; zero: there is none.
	LastBackup time.Time  `json:"last_backup,omitzero"`
	LastDrill  *LastDrill `json:"last_drill,omitempty"` // of its service; nil: none
}

// VolumeSnapshot is a copy of volumes of one service, all from the same moment. It is stored on the node of the
// volumes. The leader and commands write this object, and the node reports its progress in a VolumeStatus. Since level
// 6.
type VolumeSnapshot struct {
	Format  int    `json:"format"`
	Service string `json:"service"`
	Name    string `json:"name"` // never used twice in a service: "r12" for rollout 12, else the time: "20261223t041502z"
	Node    string `json:"node"`
	// Volumes are sorted by name. Their sizes are known when State is VolumeSaved.
	Volumes  []VolumeCopy `json:"volumes"`
	Revision int          `json:"revision,omitempty"` // that last wrote the data; 0: unknown
	Rollout  string       `json:"rollout,omitempty"`  // that requested it; empty: a user or a schedule did
	By       string       `json:"by,omitempty"`
	Reason   string       `json:"reason,omitempty"`
	Live     bool         `json:"live,omitempty"`     // the instance stays; tasks or a freeze stop its writes
	Released bool         `json:"released,omitempty"` // the tasks after a live one have been requested
	State    VolumeState  `json:"state"`
	Created  time.Time    `json:"created"`
	Taken    time.Time    `json:"taken,omitzero"` // the moment of the data
	Ended    time.Time    `json:"ended,omitzero"` // when it was saved or failed
	Failure  string       `json:"failure,omitempty"`
	// Frozen: it is Live, and the node freezes the instance for the last pass of the copy. Pause is how long that took; 0:
	// unknown. NotFrozen says why the instance was replaced instead. Since level 10.
	Frozen    bool     `json:"frozen,omitempty"`
	Pause     Duration `json:"pause,omitempty"`
	NotFrozen string   `json:"not_frozen,omitempty"`
	// Transfer is the id of the BackupTransfer that sends it. It is removed when that has ended. Since level 10.
	Transfer string `json:"transfer,omitempty"`
	// Abandoned: a failover has left the data on the former node, or a node has set it aside. Since level 10.
	Abandoned bool `json:"abandoned,omitempty"`
	// Purpose is empty before level 11; EffectivePurpose always has one.
	Purpose SnapshotPurpose `json:"purpose,omitempty"`
	// Behind: the service was a member of an ensemble, and not ready. Since level 12.
	Behind bool `json:"behind,omitempty"`
	// Renamed: it is no copy. Its restore renames the volumes into it, and its state follows that. Since level 13.
	Renamed bool `json:"renamed,omitempty"`
	// Newer: it was a copy with newer data than its volume, and no operator has chosen between them. Since level 14.
	Newer bool `json:"newer,omitempty"`
	// Reverted: it was a volume that had gone back in time, so it lacks writes from before Taken. Since level 14.
	Reverted bool `json:"reverted,omitempty"`
}

// VolumeCopy is one volume in a snapshot.
type VolumeCopy struct {
	Name   string `json:"name"`
	Number int    `json:"number"` // of the copied volume; 0: a node has found the data
	Files  int64  `json:"files,omitempty"`
	Bytes  int64  `json:"bytes,omitempty"` // in files, without holes
}

// VolumeSnapshotID is the id of a snapshot of volumes: "redis/r12".
func VolumeSnapshotID(service, name string) string { return service + "/" + name }

// ID is the object's id.
func (s *VolumeSnapshot) ID() string { return VolumeSnapshotID(s.Service, s.Name) }

// VolumesDriver replaces the driver's name for snapshots of volumes in a snapshot of the cluster, which stores them
// like artifacts. No driver has this name.
const VolumesDriver = "instar-volumes"

// Key identifies the snapshot among the artifacts of a cluster's snapshot.
func (s *VolumeSnapshot) Key() Digest {
	return DigestBytes([]byte("snapshot of volumes " + s.ID() + " " + s.Created.UTC().Format(time.RFC3339Nano)))
}

// Has reports whether a volume is in the snapshot.
func (s *VolumeSnapshot) Has(volume string) bool {
	for i := range s.Volumes {
		if s.Volumes[i].Name == volume {
			return true
		}
	}
	return false
}

// VolumeRestore replaces the data of volumes with that of a snapshot, while no instance uses them. The leader and
// commands write this object. Since level 6.
type VolumeRestore struct {
	Format   int    `json:"format"`
	Service  string `json:"service"`
	Name     string `json:"name"` // never used twice in a service
	Node     string `json:"node"`
	Snapshot string `json:"snapshot"` // the name of the snapshot to restore
	// FromService is the service that has the snapshot, if Service is its copy; empty: Service has it. Since level 10.
	FromService string `json:"from_service,omitempty"`
	// From is the node that has the snapshot, if the volumes have moved since; empty: Node has it. Since level 10.
	From    string   `json:"from,omitempty"`
	Volumes []string `json:"volumes"` // sorted
	// the name of the snapshot that gets the data to replace; empty: there is no such data
	Saved   string      `json:"saved,omitempty"`
	Rollout string      `json:"rollout,omitempty"` // the rollback that waits for it; empty: none
	By      string      `json:"by"`
	Reason  string      `json:"reason,omitempty"`
	State   VolumeState `json:"state"`
	Created time.Time   `json:"created"`
	Ended   time.Time   `json:"ended,omitzero"`
	Failure string      `json:"failure,omitempty"`
	// Fetched is the name of the BackupTransfer that has brought the data. Snapshot names a backup then. Since level 10.
	Fetched string `json:"fetched,omitempty"`
	// Member is set if an ensemble is restored. Since level 12.
	Member MemberRestore `json:"member,omitzero"`
	// Renames: the replaced directories become the snapshot Saved, so they need no room. Since level 13.
	Renames bool `json:"renames,omitempty"`
	// UsesUp: there is no room for a copy of Snapshot, so its directories become the volumes. Since level 13.
	UsesUp bool `json:"uses_up,omitempty"`
	// InPlace is the id of the BackupTransfer that deletes the current data, and then fetches the new one. Fetched is
	// empty until it has done that. Since level 13.
	InPlace string `json:"in_place,omitempty"`
}

// VolumeState is the state of a snapshot or a restore of volumes.
type VolumeState string

// The states of snapshots and restores of volumes.
const (
	VolumeWaiting   VolumeState = "waiting"   // the node checks its free space, or that the snapshot exists
	VolumeReady     VolumeState = "ready"     // the node is ready; the copy starts when no instance uses the volumes
	VolumeSaving    VolumeState = "saving"    // the node copies the data
	VolumeSaved     VolumeState = "saved"     // the snapshot is complete
	VolumeRestoring VolumeState = "restoring" // the node replaces the data
	VolumeRestored  VolumeState = "restored"  // the data is that of the snapshot
	VolumeFailed    VolumeState = "failed"    // the data of the service is unchanged
	VolumeRemoving  VolumeState = "removing"  // the node deletes the snapshot
	// VolumeLost is shown for a saved snapshot whose data is gone. The stored snapshot stays VolumeSaved, because its disk
	// may return.
	VolumeLost VolumeState = "lost"
)

// Over reports whether instances do not have to wait for the snapshot or restore any more.
func (s VolumeState) Over() bool {
	return s == VolumeSaved || s == VolumeRestored || s == VolumeFailed || s == VolumeRemoving || s == VolumeLost ||
		s == VolumeMoved || s == VolumeAbandoned
}

// VolumeStatus is a node's report of a finished step of a snapshot or restore. The leader deletes it after reading it.
// A report with the state VolumeLost stays while the data of a saved snapshot is missing. Since level 6.
type VolumeStatus struct {
	Format  int          `json:"format"`
	Node    string       `json:"node"`
	Service string       `json:"service"`
	Job     string       `json:"job"`   // the name of the snapshot or the restore
	State   VolumeState  `json:"state"` // ready, saved, restored or failed; removing: the snapshot is deleted
	Volumes []VolumeCopy `json:"volumes,omitempty"`
	Failure string       `json:"failure,omitempty"`
	At      time.Time    `json:"at"`
	// Taken, Pause and NotFrozen are for a snapshot that is Frozen. Since level 10.
	Taken     time.Time `json:"taken,omitzero"`
	Pause     Duration  `json:"pause,omitempty"`
	NotFrozen string    `json:"not_frozen,omitempty"`
	// Progress is that of a move. Since level 10.
	Progress *VolumeProgress `json:"progress,omitempty"`
	// Found says why the node has set data aside. The leader lists that as the snapshot Job. Since level 11.
	Found string `json:"found,omitempty"`
	// DiskFails is that of a VolumeReplica. Since level 11.
	DiskFails bool `json:"disk_fails,omitempty"`
	// Comparison is that of a move or of a copy. Since level 12.
	Comparison *VolumeComparison `json:"comparison,omitempty"`
	// CannotRename and UsesUp are for a restore that Renames, and is ready. Since level 13.
	CannotRename bool `json:"cannot_rename,omitempty"`
	UsesUp       bool `json:"uses_up,omitempty"`
	// Newer is that of the VolumeSnapshot that was Found. Since level 14.
	Newer bool `json:"newer,omitempty"`
	// Differing is the size of the files that comparisons have set aside, in bytes. Since level 14.
	Differing int64 `json:"differing,omitempty"`
}

// VolumeStatusID is the id of a VolumeStatus: "n1/redis/r12".
func VolumeStatusID(node, service, job string) string { return node + "/" + service + "/" + job }
