package core

import "time"

// DiskPatience is how long the disk of a volume must fail before its node reports it.
const DiskPatience = 20 * time.Second

// BadDisk is a file system with volumes that stores no data any more.
type BadDisk struct {
	Path  string    `json:"path"` // a directory on it
	Fault DiskFault `json:"fault"`
	Since time.Time `json:"since"` // by the clock of its node
	// Volumes has the ids of the volumes whose data or copy is on it, sorted.
	Volumes []string `json:"volumes,omitempty"`
}

// DiskFault says how a disk fails.
type DiskFault string

// The faults of a disk.
const (
	DiskHangs    DiskFault = "hangs"
	DiskReadOnly DiskFault = "read_only"
	DiskFails    DiskFault = "io_errors"
)

// Text returns the problem as a sentence: "the disk of /var/lib/instar/volumes on n2 hangs".
func (d *BadDisk) Text(node string) string {
	what := "fails with I/O errors"
	switch d.Fault {
	case DiskHangs:
		what = "hangs"
	case DiskReadOnly:
		what = "is read-only"
	}
	return "the disk of " + d.Path + " on " + node + " " + what
}
