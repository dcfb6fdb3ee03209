package core

import (
	"slices"
	"strings"
	"time"
)

// The kinds of objects of disaster recovery.
const (
	KindCheckpoint Kind = "checkpoint" // by Checkpoint.Name
	KindSchedule   Kind = "schedule"   // by Schedule.Name
	KindRecovery   Kind = "recovery"   // one object, RecoveryObject
	KindFinding    Kind = "finding"    // by FindingID
	KindDrill      Kind = "drill"      // one object, DrillObject
)

// Checkpoint is a named point of the log: all services as they were then.
type Checkpoint struct {
	Format  int       `json:"format"`
	Name    string    `json:"name"`
	Seq     uint64    `json:"seq"` // the state after this record
	Time    time.Time `json:"time"`
	Created time.Time `json:"created"`
	By      string    `json:"by"`
	Reason  string    `json:"reason,omitempty"`
}

// Point is a point of the log: a checkpoint, a record, or a time. Exactly one field is set.
type Point struct {
	Checkpoint string    `json:"checkpoint,omitempty"`
	Seq        uint64    `json:"seq,omitempty"`
	Time       time.Time `json:"time,omitzero"`
}

// Return is the result, or the plan, of returning all services to a point of the log.
type Return struct {
	Applied
	Seq  uint64    `json:"seq"`           // the state after this record
	Time time.Time `json:"time,omitzero"` // of that record; only a plan has it
	// Newer are services that did not exist then. They stay, unless the request deletes them.
	Newer []string `json:"newer,omitempty"`
	// Replaced are values of secrets that have been destroyed since. Their services get the current values.
	Replaced []ReplacedValue `json:"replaced,omitempty"`
}

// ReplacedValue is a destroyed value of a secret that a service used at an earlier point, and the value that it gets
// instead.
type ReplacedValue struct {
	Service   string `json:"service"`
	Secret    string `json:"secret"`
	Destroyed int    `json:"destroyed"` // number of the value
	Current   int    `json:"current"`
}

// Schedule is a schedule for automatic snapshots.
type Schedule struct {
	Format int      `json:"format"`
	Name   string   `json:"name"`
	Every  Duration `json:"every"`
	// of a bucket or directory: "file:///backup", "s3://bucket/prefix"; no secret in it
	URL       string   `json:"url"`
	Keep      int      `json:"keep,omitempty"`      // newest snapshots to keep; 0: no limit
	KeepFor   Duration `json:"keep_for,omitempty"`  // and for how long; 0: no limit
	Artifacts bool     `json:"artifacts,omitempty"` // with the artifacts of all revisions that are in use
	Volumes   bool     `json:"volumes,omitempty"`   // with the data of services. Since level 6
	Last      *Taken   `json:"last,omitempty"`      // the newest that was taken
	Failing   *Failing `json:"failing,omitempty"`   // since when it fails, and why
	// Accepted is what its snapshots may lack; nil: nothing. Since LevelGuards.
	Accepted *AcceptedMissing `json:"accepted,omitempty"`
	// Encrypt encrypts its files to the recovery key. Since level 10.
	Encrypt bool `json:"encrypt,omitempty"`
}

// AcceptedMissing is the data that an operator saves in another way, or does not need. A snapshot without it counts as
// complete.
type AcceptedMissing struct {
	Volumes []string `json:"volumes"` // by VolumeID
}

// SnapshotParts are the parts of a snapshot in addition to the state.
type SnapshotParts struct {
	Artifacts bool // what revisions in use run
	Volumes   bool // the newest snapshot of each service's volumes
	Encrypt   bool // the whole file is encrypted to the recovery key
}

// Parts are the parts of the schedule's snapshots in addition to the state.
func (s *Schedule) Parts() SnapshotParts {
	return SnapshotParts{Artifacts: s.Artifacts, Volumes: s.Volumes, Encrypt: s.Encrypt}
}

// Place returns the URL in a form that is equal for the usual spellings of one directory.
func (s *Schedule) Place() string {
	return strings.TrimRight(strings.TrimPrefix(s.URL, "file://"), "/")
}

// Taken describes the schedule's latest snapshot.
type Taken struct {
	Time  time.Time `json:"time"`
	Name  string    `json:"name"` // of the file
	Seq   uint64    `json:"seq"`
	Bytes int64     `json:"bytes"`
}

// Failing says since when a schedule fails.
type Failing struct {
	Since time.Time `json:"since"`
	Error string    `json:"error"`
}

// DrillObject is the id of the only Drill object. The log has those before.
const DrillObject = "newest"

// Drill is the result of the newest test that restored a snapshot into a temporary directory.
type Drill struct {
	Format  int       `json:"format"`
	At      time.Time `json:"at"`
	Place   string    `json:"place"`          // where snapshots are kept; no secret in it
	File    string    `json:"file,omitempty"` // the snapshot's name; empty: there was none
	Records uint64    `json:"records,omitempty"`
	Took    Duration  `json:"took,omitempty"`
	Failure string    `json:"failure,omitempty"`
}

// RecoveryObject is the id of the only Recovery object.
const RecoveryObject = "recovery"

// PausedByRestore is Source.Paused of a source that was followed when a restored snapshot was taken.
const PausedByRestore = "the restore of a snapshot"

// WrongRestoreHint says what to do instead of approving a restore that was a mistake.
const WrongRestoreHint = "a restore cannot be undone; if it was wrong, restore another snapshot instead of " +
	"approving: instar snapshot restore FILE"

// Recovery exists from a restore until the running instances match the restored state. Until it is approved, agents
// only observe, the leader plans nothing, and commands of operators are refused.
type Recovery struct {
	Format int       `json:"format"`
	Since  time.Time `json:"since"`
	// it is approved automatically when every target has reported its instances
	Rebuild  bool      `json:"rebuild,omitempty"`
	Approved time.Time `json:"approved,omitzero"`
	By       string    `json:"by,omitempty"` // who approved
	// Moved is when all routes of the restored state were in effect, after the approval.
	Moved time.Time `json:"moved,omitzero"`
	// DestroyUnknown also destroys instances that the restored state does not have, after Moved.
	DestroyUnknown bool `json:"destroy_unknown,omitempty"`
	// Tokens counts the API tokens that came back with the snapshot: some may have been revoked after it was taken.
	Tokens int `json:"tokens,omitempty"`
}

// Finding is an instance that a driver has or should have after a restore, compared with the restored state.
type Finding struct {
	Format     int    `json:"format"`
	Node       string `json:"node"`
	Driver     string `json:"driver"`
	Target     string `json:"target"`
	Instance   string `json:"instance"` // the driver's label
	Service    string `json:"service,omitempty"`
	Revision   Digest `json:"revision,omitempty"`
	Generation uint64 `json:"generation,omitempty"`
	Class      Class  `json:"class"`
	Detail     string `json:"detail,omitempty"`
	// Fingerprint, Addresses and Unhealthy are observations of the agent, which has run the health checks once.
	Fingerprint string            `json:"fingerprint,omitempty"`
	Unhealthy   string            `json:"unhealthy,omitempty"`
	Addresses   map[string]string `json:"addresses,omitempty"`
	Found       time.Time         `json:"found"`
	Ended       bool              `json:"ended,omitempty"` // the driver has the instance, but it does not run
	// Destroy makes the agent destroy an unknown instance now. Before the approval, a RecoveryView sets it for the
	// instances that the approval stops, because their services must run once.
	Destroy bool `json:"destroy,omitempty"`
}

// FindingID is the id of a finding: "n1/process/local/web-7f3k2m".
func FindingID(node, driver, target, instance string) string {
	return node + "/" + driver + "/" + target + "/" + instance
}

// Class is the result of comparing an instance with the restored state.
type Class string

// The classes.
const (
	ClassAdopt   Class = "adopt"   // it matches the state, and is used unchanged
	ClassExcess  Class = "excess"  // the state has its revision, but not the instance
	ClassUnknown Class = "unknown" // it belongs to this cluster, but the state lacks its service or revision
	ClassMissing Class = "missing" // the state has it, but the driver does not
	ClassDrifted Class = "drifted" // it runs, and has drifted
	ClassForeign Class = "foreign" // it belongs to another cluster, and is never touched
	// ClassListed is not an instance. It says that the target has reported all its instances.
	ClassListed Class = "listed"
)

// RecoveryView is a recovery with its findings.
type RecoveryView struct {
	Recovery
	Restored *Lineage      `json:"restored,omitempty"` // the restore's record: the snapshot, its origin and root
	Classes  map[Class]int `json:"classes"`            // how many findings there are of each class
	Silent   []string      `json:"silent,omitempty"`   // targets that have not reported their instances yet
	Findings []Finding     `json:"findings"`
	// PausedSources are the Git sources that the restore has paused. They wait until an operator resumes them.
	PausedSources []string `json:"paused_sources,omitempty"`
	LostSecrets   []string `json:"lost_secrets,omitempty"` // whose keys are missing
}

// Manifest describes the content of a snapshot file. The file is a tar archive, compressed with zstd: the manifest, its
// signature, the signed tree head, the state, then artifacts.
type Manifest struct {
	Format     int                `json:"format"`
	Cluster    string             `json:"cluster"` // name
	ClusterID  string             `json:"cluster_id"`
	Generation uint64             `json:"generation"`
	Head       TreeHead           `json:"head"` // of the audit log in the state, which is whole
	Created    time.Time          `json:"created"`
	Node       string             `json:"node"`           // that made it
	Version    string             `json:"version"`        // of instard
	Level      int                `json:"level"`          // of the stored formats
	Keys       []string           `json:"keys,omitempty"` // public keys of the signers
	State      Part               `json:"state"`
	Artifacts  []SnapshotArtifact `json:"artifacts,omitempty"`
	// Missing are artifacts of revisions in use that could not be exported, with the reason.
	Missing []MissingArtifact `json:"missing,omitempty"`
	// Secrets are the keys of secrets, encrypted for the owner of the recovery key; nil: there are no secrets.
	Secrets *SnapshotSecrets `json:"secrets,omitempty"`
	// Damage is what the check of the state has found. Before level 14, there was no such check.
	Damage StoreDamage `json:"damage,omitzero"`
}

// HasVolumes reports whether the snapshot contains data of volumes. That data is not encrypted.
func (m *Manifest) HasVolumes() bool {
	return slices.ContainsFunc(m.Artifacts, func(a SnapshotArtifact) bool { return a.Driver == VolumesDriver })
}

// MissingVolumes returns the data of volumes that was requested and is not in the snapshot, except that of the accepted
// volumes.
func (m *Manifest) MissingVolumes(accepted ...string) []MissingArtifact {
	return slices.DeleteFunc(slices.Clone(m.Missing), func(a MissingArtifact) bool {
		return a.Driver != VolumesDriver || a.Volume != "" && slices.Contains(accepted, a.Volume)
	})
}

// Part is a part of a snapshot file.
type Part struct {
	Bytes  int64  `json:"bytes"`
	Digest Digest `json:"digest"`
}

// SnapshotArtifact is an artifact in a snapshot, as the driver that runs it has exported it.
type SnapshotArtifact struct {
	Driver string `json:"driver"`
	Digest Digest `json:"artifact"` // what revisions name it by
	Part
}

// MissingArtifact is one that a snapshot lacks.
type MissingArtifact struct {
	Driver string `json:"driver"`
	Digest Digest `json:"artifact"`
	Reason string `json:"reason"`
	Volume string `json:"volume,omitempty"` // the VolumeID of a volume that is in no snapshot of its service
}

// SnapshotFile is a snapshot in a bucket.
type SnapshotFile struct {
	Name  string    `json:"name"`
	Bytes int64     `json:"bytes"`
	Time  time.Time `json:"time"` // when it was taken, from its name
	Seq   uint64    `json:"seq"`  // records in it, from its name
}

// SnapshotReport is the result of verifying a snapshot, or of a drill.
type SnapshotReport struct {
	File     string   `json:"file,omitempty"`
	Manifest Manifest `json:"manifest"`
	SignedBy []string `json:"signed_by,omitempty"` // known keys whose signatures verified
	// Restored: the state was opened, and every record, the tree and all objects verified.
	Restored bool     `json:"restored"`
	Services int      `json:"services"`
	Records  uint64   `json:"records"`
	Took     Duration `json:"took"` // from the first byte to a state that could serve
	// Unrecorded is why the log has no record of a drill; empty: it has one.
	Unrecorded string `json:"unrecorded,omitempty"`
}

// SnapshotSaved is a snapshot that was saved.
type SnapshotSaved struct {
	File     SnapshotFile `json:"file"`
	Manifest Manifest     `json:"manifest"`
}

// SnapshotList is a list of snapshot files.
type SnapshotList struct {
	Items []SnapshotFile `json:"items"`
}

// ApproveRequest has the options for approving a recovery.
type ApproveRequest struct {
	// DestroyUnknown also destroys instances that the restored state does not have, when all its routes are in effect.
	// It can also be requested after the approval.
	DestroyUnknown bool `json:"destroy_unknown,omitempty"`
	// Missing approves although some targets have not reported their instances, which then count as lost. Without it
	// the answer is CodeUnavailable.
	Missing bool `json:"missing,omitempty"`
}
