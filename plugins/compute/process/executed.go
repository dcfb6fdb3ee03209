package process

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"syscall"

	"github.com/instarhq/instar/sdk"
	"github.com/instarhq/instar/sdk/kit/nodefile"
)

// deletedSuffix ends the target of /proc/PID/exe if the file was removed or replaced.
const deletedSuffix = " (deleted)"

// executedDifference reports that the main process runs an old version of a program of the machine. The record names
// only the first word of the command, which may be a shell or a script.
func (v *inspector) executedDifference(i *instance) (difference, bool) {
	i.mu.Lock()
	state, id := i.state, i.id
	i.mu.Unlock()
	if state != sdk.StateRunning {
		return difference{}, false
	}
	exe := fmt.Sprintf("/proc/%d/exe", id.PID)
	target, err := os.Readlink(exe)
	path, deleted := strings.CutSuffix(target, deletedSuffix)
	if err != nil || !deleted || nodefile.Contains(v.t.dir, path) || i.recordsProgram(path) || !isOfMachine(path) {
		return difference{}, false
	}
	running, installed := v.t.programs.sumAs(target, exe), v.t.programs.sum(path)
	if same, err := id.Same(); err != nil || !same || running == programUnreadable || running == installed {
		return difference{}, false
	}
	d := programDifference(path, installed)
	d.what = "executed program"
	return d, true
}

// recordsProgram reports whether path is the program of the record, whose changes are found in another way.
func (i *instance) recordsProgram(path string) bool {
	if i.rec.Program == nil {
		return false
	}
	recorded, err := filepath.EvalSymlinks(i.rec.Program.Path)
	return err == nil && recorded == path
}

// isOfMachine reports whether a file exists and belongs to root or the driver. An instance may replace its own
// programs.
func isOfMachine(path string) bool {
	info, err := os.Stat(path)
	if err != nil {
		return false
	}
	owner := int(info.Sys().(*syscall.Stat_t).Uid)
	return owner == 0 || owner == os.Geteuid()
}
