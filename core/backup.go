package core

import (
	"path"
	"slices"
	"strings"
	"time"
)

// The kinds of objects about backups in a restic repository. Since level 10.
const (
	KindBackupRepository Kind = "backup_repository" // one object, BackupRepositoryObject
	KindBackupJob        Kind = "backup_job"        // by BackupJob.Name
	KindBackupTransfer   Kind = "backup_transfer"   // by BackupTransfer.ID
	KindBackupStatus     Kind = "backup_status"     // by the ID of its transfer
)

// BackupRepositoryObject is the id of the only BackupRepository.
const BackupRepositoryObject = "repository"

// BackupSecret is SecretValue.Secret of the access to the repository. No secret of a user has a colon in its name.
const BackupSecret = "backup:repository"

// BackupRepository is the restic repository of the cluster, with its schedules.
type BackupRepository struct {
	Format  int    `json:"format"`
	Address string `json:"address"` // without a password
	ID      string `json:"id"`      // restic's
	Value   int    `json:"value"`   // the number of the value of BackupSecret
	BackupSettings
	Schedules []BackupSchedule `json:"schedules,omitempty"` // sorted by name
	// Paused is set by a restore of the cluster, which may be a trial. Nothing is written to the repository then.
	Paused bool `json:"paused,omitempty"`
	// RestoredFrom is the backup that has the restored state, while Paused; empty: a snapshot file has it.
	RestoredFrom string `json:"restored_from,omitempty"`
	// RestoredSources has the time of each volume with a source in RestoredFrom, by VolumeID. Since level 11.
	// The time is zero if that backup has failed to save it.
	RestoredSources map[string]time.Time `json:"restored_sources,omitempty"`
	Complete        time.Time            `json:"complete,omitzero"` // when the newest complete backup began
	// RestoredDown are the services that were failing when the restored state was saved, while Paused. Since level 12.
	RestoredDown []string `json:"restored_down,omitempty"`
	// Saved has the time of the newest backup of each volume that instar manages, by VolumeID.
	Saved map[string]time.Time `json:"saved,omitempty"`
	// Fallbacks has, by VolumeID, the backup to take if a restore has found the newest one damaged. Since level 15.
	Fallbacks map[string]BackupFallback `json:"fallbacks,omitempty"`
	// Failing has the actions whose latest job has failed, except restores.
	Failing map[BackupAction]Failing `json:"failing,omitempty"`
	// Drills has the results of the drills of its newest backups, by service. Since level 11.
	Drills map[string]LastDrill `json:"drills,omitempty"`
	// Misdated has the times of backups that were found to be in the future, by name.
	Misdated map[string]time.Time `json:"misdated,omitempty"`
	// Warnings name the nodes that cannot use the repository. Only the answer to a BackupInit has them.
	Warnings []string `json:"warnings,omitempty"`
	// Unsaved is that of the latest backup. Older members ignore it.
	Unsaved []Unsaved `json:"unsaved,omitempty"`
	// Sizes has the largest parts of the latest backup, with only their volumes and sizes. Older members ignore it.
	Sizes []BackupPart `json:"sizes,omitempty"`
}

// BackupFallback is the backup before a damaged one.
type BackupFallback struct {
	Damaged time.Time `json:"damaged"` // it applies while BackupRepository.Saved has this time
	Backup  string    `json:"backup"`
	Time    time.Time `json:"time"`
}

// BackupScheduledCheck is the key in BackupRepository.Failing for a check of a schedule that could not finish. Damage
// that such a check finds has the key BackupCheck.
const BackupScheduledCheck BackupAction = "scheduled_check"

// IsFuture reports whether the date of some data is too far ahead for clocks that are about right.
func IsFuture(date, now time.Time) bool { return date.After(now.Add(5 * time.Minute)) }

// NoteSaved adds the volumes of a part to Saved.
func (r *BackupRepository) NoteSaved(p *BackupPart) {
	if r.Saved == nil {
		r.Saved = map[string]time.Time{}
	}
	for _, name := range p.Volumes {
		if p.IsManaged() {
			r.Saved[VolumeID(p.Service, name)] = p.Taken
		}
	}
}

// BackupSettings are the options of a repository.
type BackupSettings struct {
	AppendOnly  bool     `json:"append_only,omitempty"`  // instar deletes nothing
	UploadLimit int      `json:"upload_limit,omitempty"` // KiB a second for each node; 0: none
	Exclude     []string `json:"exclude,omitempty"`      // patterns of volumes that are not saved: "cache/*"
}

// Excludes reports whether backups leave out the volume with an id.
func (s *BackupSettings) Excludes(volume string) bool {
	return slices.ContainsFunc(s.Exclude, func(pattern string) bool {
		matches, _ := path.Match(pattern, volume) // stored patterns are valid
		return matches
	})
}

// BackupInit is the request to create or open a repository.
type BackupInit struct {
	Address  string            `json:"address" doc:"As restic writes it"`
	Password string            `json:"password" doc:"The cluster does not store it"`
	Env      map[string]string `json:"env,omitempty" doc:"The credentials of the store, as restic's variables"`
	Settings *BackupSettings   `json:"settings,omitempty" doc:"Default: the current ones"`
}

// BackupSchedule says when backups are made, and which of them stay.
type BackupSchedule struct {
	Name string     `json:"name,omitempty"`
	At   string     `json:"at" doc:"As in a crontab"`
	Zone string     `json:"zone,omitempty" doc:"Default: UTC"`
	Keep BackupKeep `json:"keep,omitzero"`
	// Since is when its times were set, and Began when it has last begun a backup.
	Since time.Time `json:"since,omitzero" readOnly:"true"`
	Began time.Time `json:"began,omitzero" readOnly:"true"`
	// Drill follows each of its backups; nil: none. Drilled is when it was set, or has last run. Since level 11.
	Drill   *BackupDrillRequest `json:"drill,omitempty"`
	Drilled time.Time           `json:"drilled,omitzero" readOnly:"true"`
	// A check of a share of the data follows each of its backups. Checks counts them. Since level 12.
	CheckWithin *Duration `json:"check_within,omitempty" doc:"The time in which its checks read all data; default: 30 days; 0: no checks"`
	Checks      int       `json:"checks,omitempty" readOnly:"true"`
}

// BackupKeep says how many backups of a schedule stay: the latest ones, and the last one of each of the latest days,
// weeks, months and years that have one. The zero value keeps all.
type BackupKeep struct {
	Last    int `json:"last,omitempty"`
	Daily   int `json:"daily,omitempty"`
	Weekly  int `json:"weekly,omitempty"`
	Monthly int `json:"monthly,omitempty"`
	Yearly  int `json:"yearly,omitempty"`
}

// BackupSummary is a backup in the list of a repository.
type BackupSummary struct {
	Name      string    `json:"name"` // "20261228t030000z-k3f9"
	Cluster   string    `json:"cluster"`
	ClusterID string    `json:"cluster_id"`
	Time      time.Time `json:"time"` // when it began
	Schedule  string    `json:"schedule,omitempty"`
	Services  []string  `json:"services,omitempty"` // that have data in it
	Lacks     []string  `json:"lacks,omitempty"`    // each BackupGap.What; none: it is complete
	Bytes     int64     `json:"bytes"`              // of its parts, before deduplication
	// Damaged has those of Lacks that were saved, and that the store has lost or changed since.
	Damaged []string `json:"damaged,omitempty"`
}

// BackupList has the backups of a repository, the newest first.
type BackupList struct {
	Items []BackupSummary `json:"items"`
}

// Backup is the index of a backup: the file backup.json in the repository.
type Backup struct {
	Format int `json:"format"`
	BackupSummary
	Records uint64       `json:"records"` // of the audit log in it
	Parts   []BackupPart `json:"parts,omitempty"`
	Missing []BackupGap  `json:"missing,omitempty"`
	// Omitted is what it lacks without being incomplete, such as excluded volumes.
	Omitted []BackupGap   `json:"omitted,omitempty"`
	Images  []BackupImage `json:"images,omitempty"`
	// Unsaved is what its services need besides it.
	Unsaved []Unsaved `json:"unsaved,omitempty"`
}

// BackupImage is the restic snapshot of a container image in a backup.
type BackupImage struct {
	Digest   Digest `json:"digest"`
	Snapshot string `json:"snapshot"` // restic's id
	Bytes    int64  `json:"bytes"`
}

// BackupGap is something that a backup lacks.
type BackupGap struct {
	What   string `json:"what"` // "volume db/data", "configuration of n1", "artifacts" or "secrets"
	Reason string `json:"reason"`
}

// The contents of a backup that have no name of their own, as in BackupGap.What. Backups store these texts.
const (
	SecretsContent   = "secrets"
	ArtifactsContent = "artifacts"
	StateContent     = "state of the cluster"
)

// VolumeContent returns the BackupGap.What of the volume with a VolumeID.
func VolumeContent(id string) string { return "volume " + id }

// BackupPart is one restic snapshot of a backup: volumes of a service, or else the configuration of a node.
type BackupPart struct {
	Node    string   `json:"node"`
	Service string   `json:"service,omitempty"`
	Volumes []string `json:"volumes,omitempty"` // each is a directory at the root of the snapshot
	// Source is that of the only volume. It was read while its service ran, and its directory is Directory.
	Source    string `json:"source,omitempty"`
	Directory string `json:"directory,omitempty"`

	Snapshot string    `json:"snapshot,omitempty"` // restic's id
	Taken    time.Time `json:"taken,omitzero"`     // the moment of the data
	Files    int64     `json:"files,omitempty"`
	Bytes    int64     `json:"bytes,omitempty"`
	OnDisk   int64     `json:"on_disk,omitempty"`  // less than Bytes if files have holes
	Added    int64     `json:"added,omitempty"`    // bytes that were new to the repository, before compression
	Revision int       `json:"revision,omitempty"` // that last wrote the data; 0: unknown
	// Warnings name what a restore may not bring back as it was.
	Warnings []string `json:"warnings,omitempty"`
	// Behind is that of the VolumeSnapshot.
	Behind bool `json:"behind,omitempty"`
	// StandsFor are the other members of its ensemble, which a restore gives this data, too. Since level 13.
	StandsFor []string `json:"stands_for,omitempty"`
	// Unsaved is what its symbolic links lead to.
	Unsaved []Unsaved `json:"unsaved,omitempty"`
}

// IsManaged reports whether the part has volumes that instar manages.
func (p *BackupPart) IsManaged() bool { return p.Service != "" && p.Source == "" }

// Contents names what the part has, as in BackupGap.What.
func (p *BackupPart) Contents() (names []string) {
	if p.Service == "" {
		return []string{"configuration of " + p.Node}
	}
	for _, name := range p.Volumes {
		names = append(names, VolumeContent(VolumeID(p.Service, name)))
	}
	return names
}

// Text names the part in a sentence.
func (p *BackupPart) Text() string { return strings.Join(p.Contents(), ", ") }

// BackupFile is a file or directory in a backup.
type BackupFile struct {
	Path     string    `json:"path"` // "volumes/db/data/base", "nodes/n1/instard.hcl" or "cluster/state.instar"
	Mode     string    `json:"mode"` // "drwx------"
	UID      int       `json:"uid"`
	GID      int       `json:"gid"`
	Bytes    int64     `json:"bytes"`
	Modified time.Time `json:"modified"`
}

// BackupFiles is a file of a backup, or the entries of a directory.
type BackupFiles struct {
	Backup string       `json:"backup"`
	Items  []BackupFile `json:"items"`
}
