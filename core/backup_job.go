package core

import (
	"strconv"
	"time"
)

// BackupAction is what a BackupJob does.
type BackupAction string

// The actions. Restores run at once, and the other jobs one after the other.
const (
	BackupCreate  BackupAction = "create"
	BackupRestore BackupAction = "restore"
	BackupCheck   BackupAction = "check"
	BackupPrune   BackupAction = "prune" // deletes expired backups, and what interrupted ones have left

	BackupDrill    BackupAction = "drill"    // restores a backup in a sandbox, and checks its services; since level 11
	BackupRehearse BackupAction = "rehearse" // also applies a change there, and rolls it back; since level 11
)

// UsesSandbox reports whether the action is a drill or a rehearsal.
func (a BackupAction) UsesSandbox() bool { return a == BackupDrill || a == BackupRehearse }

// BackupJob is work on the repository. The leader runs it, and the next leader continues it.
type BackupJob struct {
	Format   int          `json:"format"`
	Name     string       `json:"name"` // a backup gets the name of its job
	Action   BackupAction `json:"action"`
	Schedule string       `json:"schedule,omitempty"` // that has begun it
	Backup   string       `json:"backup,omitempty"`   // that is restored, or that a prune deletes
	Service  string       `json:"service,omitempty"`  // that is restored
	Percent  int          `json:"percent,omitempty"`  // of the data that a check reads
	By       string       `json:"by"`
	Reason   string       `json:"reason,omitempty"`
	Created  time.Time    `json:"created"`
	Ended    time.Time    `json:"ended,omitzero"`
	Result   string       `json:"result,omitempty"`  // what it has done, as a sentence
	Failure  string       `json:"failure,omitempty"` // also for a backup that is saved, but incomplete

	// Drill is the request of a drill or a rehearsal, and Report is its result.
	Drill  *BackupDrillRequest `json:"drill,omitempty"`
	Report *DrillReport        `json:"report,omitempty"`
}

// IsRunning reports whether the job exists, and has not ended.
func (j *BackupJob) IsRunning() bool { return j.Name != "" && j.Ended.IsZero() }

// BackupTransfer is a part that a node sends to the repository, or fetches from it. It exists while its job runs.
type BackupTransfer struct {
	Format int    `json:"format"`
	Job    string `json:"job"`
	Number int    `json:"number"`
	// BackupPart has, for a restore, the node and the service that get the data.
	BackupPart
	State   TransferState `json:"state"`
	Failure string        `json:"failure,omitempty"`
	// Local is the name of the VolumeSnapshot that is sent, or of the VolumeRestore that uses the fetched data.
	Local     string `json:"local,omitempty"`
	IfMissing bool   `json:"if_missing,omitempty"` // volumes whose data is on the node stay as they are
	// Replaces says why its snapshot replaces the instance of the service; empty: that stays.
	Replaces string `json:"replaces,omitempty"`
	// IfEmpty: a source that has files stays as it is. Note is that of the node's last report. Since level 12.
	IfEmpty bool   `json:"if_empty,omitempty"`
	Note    string `json:"note,omitempty"`
	// InPlace: the current data of the volumes is deleted before the fetch. Since level 13.
	InPlace bool `json:"in_place,omitempty"`
	// Damaged: it has failed, because the backup is damaged. Since level 15.
	Damaged bool `json:"damaged,omitempty"`
}

// Name identifies the transfer on its node.
func (t *BackupTransfer) Name() string { return t.Job + "-" + strconv.Itoa(t.Number) }

// ID is the object's id.
func (t *BackupTransfer) ID() string { return t.Node + "/" + t.Name() }

// TransferState is the state of a BackupTransfer.
type TransferState string

// The states of a transfer. Its node works in TransferSending, TransferChecking, TransferFetching and TransferUndoing,
// and for a source in TransferRestoring.
const (
	TransferWaiting   TransferState = "waiting"
	TransferSaving    TransferState = "saving" // the snapshot of the volumes is taken
	TransferSending   TransferState = "sending"
	TransferFetching  TransferState = "fetching"
	TransferFetched   TransferState = "fetched"
	TransferRestoring TransferState = "restoring" // the current data is saved, and replaced
	TransferDone      TransferState = "done"
	TransferFailed    TransferState = "failed"

	// Since level 13. The first two precede the fetch of a restore in place.
	TransferChecking TransferState = "checking" // the node reads all data from the repository, and keeps none
	TransferStopping TransferState = "stopping" // the users of the volumes end
	TransferUndoing  TransferState = "undoing"  // a source gets its former files back
)

// Over reports whether the transfer has ended.
func (s TransferState) Over() bool { return s == TransferDone || s == TransferFailed }

// BackupStatus is a node's report about a transfer: its progress, and in the end a result or a failure.
type BackupStatus struct {
	Format  int         `json:"format"`
	Done    int64       `json:"done,omitempty"` // bytes
	Total   int64       `json:"total,omitempty"`
	Result  *BackupPart `json:"result,omitempty"` // without a Snapshot if there was nothing to transfer
	Failure string      `json:"failure,omitempty"`
	// Note says what has become of the files that a restored source had. Since level 12.
	Note string `json:"note,omitempty"`
	// Mixed: the source may have a part of its former and of its restored files. Since level 13.
	Mixed bool `json:"mixed,omitempty"`
	// Damaged: the fetch has failed, because the backup is damaged. Older leaders ignore it.
	Damaged bool `json:"damaged,omitempty"`
}

// IsFinal reports whether the node has ended its work.
func (s *BackupStatus) IsFinal() bool { return s.Result != nil || s.Failure != "" }

// BackupJobView is a job with its transfers.
type BackupJobView struct {
	BackupJob
	Transfers []BackupTransfer `json:"transfers,omitempty"`
	Progress  string           `json:"progress,omitempty"` // what a running job does now, as a sentence
}

// BackupRestoreRequest has the options for restoring the data of a service.
type BackupRestoreRequest struct {
	From      string `json:"from,omitempty" doc:"The name of a backup, or a time in RFC 3339; default: the newest with the service"`
	Node      string `json:"node,omitempty" doc:"The node for volumes whose own node is gone"`
	As        string `json:"as,omitempty" doc:"The service that gets the data; it need not exist yet"`
	IfMissing bool   `json:"if_missing,omitempty" doc:"Restore only volumes that exist and have lost their data"`
	Plan      bool   `json:"plan,omitempty" doc:"Only return what would be restored"`

	AcceptOlder bool `json:"accept_older,omitempty" doc:"Restore although a failover would bring back newer data"`

	Volume          string `json:"volume,omitempty" doc:"Restore only this volume. With if_missing, a source is restored only if it is named here"`
	KeepDirectories bool   `json:"keep_directories,omitempty" doc:"Use a source that has files as it is"`

	InPlace bool `json:"in_place,omitempty" doc:"Stop the service, and delete the current data of its volumes before the fetch"`
}

// RestoredServices says how far the services of a restored cluster have come back.
type RestoredServices struct {
	Items []RestoredService `json:"items"`
}

// RestoredService is a service that served when the restored backup was made.
type RestoredService struct {
	Service  string   `json:"service"`
	Revision int      `json:"revision"`
	Lacks    []string `json:"lacks,omitempty" doc:"What it needs, and the node that answers does not have"`
	Problem  string   `json:"problem,omitempty" doc:"Why it does not serve at its routes; empty: it does"`
	Stuck    bool     `json:"stuck,omitempty" doc:"Waiting will not solve the problem"`
	Deadline Duration `json:"deadline" doc:"How long its start may take"`
}
