// Package launch starts workloads so that each is started at most once, whatever crashes in between.
//
// The driver does not start a workload directly. It starts its own binary as a stage, which takes the instance's lock,
// writes a marker file with its pid, isolates itself, and then executes the workload. Once the marker is on the disk,
// the instance counts as started for ever. So after any crash it is certain whether the workload may have run: without
// a marker it has not, and otherwise the marker identifies the only process that was allowed to run it.
package launch

import (
	"encoding/json"
	"fmt"
	"os"
	"strings"

	"github.com/instarhq/instar/plugins/compute/process/procfs"
)

// The files in an instance's directory that this package uses.
const (
	PlanFile   = "instance.json" // the driver's record; this package reads its "plan"
	MarkerFile = "started.json"
	lockFile   = "lock"
)

// Plan has the data for the stage. It is part of the instance's record, and does not change after the first start.
type Plan struct {
	Path string   `json:"path"` // of the program, absolute
	Args []string `json:"args"` // including argument 0
	Env  []string `json:"env"`
	Dir  string   `json:"dir"` // working directory
	// UID and GID are the user and group of the workload; nil: those of the driver.
	UID *int `json:"uid,omitempty"`
	GID *int `json:"gid,omitempty"`
	// Group is the cgroup.procs file of the workload's control group, or empty.
	Group string `json:"group,omitempty"`
	// Limits has the cgroup.procs files of additional groups that have only limits.
	Limits []string `json:"limits,omitempty"`
	// View limits which part of the driver's state the workload sees; nil: no limit but file permissions.
	View *View `json:"view,omitempty"`
	// Stdout and Stderr are the output pipes. Plans of earlier versions have files.
	Stdout string `json:"stdout"`
	Stderr string `json:"stderr"`
	// Terminal connects the workload to a terminal instead.
	Terminal bool `json:"terminal,omitempty"`
}

// View hides a directory in the workload's mount namespace, except for the given paths below it. These have the same
// paths as outside, and are accessible even if the workload's user cannot enter their parent directories. The state of
// the driver and of other instances is hidden.
type View struct {
	Hide     string   `json:"hide"`
	Writable []string `json:"writable"`
	ReadOnly []string `json:"read_only"`
}

// Started reads an instance's marker, which identifies its main process. ok is false if the instance was never started.
func Started(dir string) (id procfs.Identity, ok bool, err error) {
	data, err := os.ReadFile(dir + "/" + MarkerFile)
	if os.IsNotExist(err) {
		return procfs.Identity{}, false, nil
	}
	if err != nil {
		return procfs.Identity{}, false, err
	}
	if err := json.Unmarshal(data, &id); err != nil {
		return procfs.Identity{}, false, fmt.Errorf("%s/%s is damaged: %w", dir, MarkerFile, err)
	}
	return id, true, nil
}

// IsWorkload reports whether a process of an instance runs, and is past the stage.
func IsWorkload(pid int) bool {
	arguments, _ := os.ReadFile(fmt.Sprintf("/proc/%d/cmdline", pid)) // empty if it has ended
	return len(arguments) > 0 && !strings.HasPrefix(string(arguments), stageName+"\x00")
}
