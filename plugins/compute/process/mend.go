package process

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/instarhq/instar/plugins/compute/process/launch"
	"github.com/instarhq/instar/plugins/compute/process/logfile"
	"github.com/instarhq/instar/plugins/compute/process/procfs"
	"github.com/instarhq/instar/sdk"
	"github.com/instarhq/instar/sdk/kit/durable"
	"github.com/instarhq/instar/sdk/kit/statedir"
)

// mendInstance replaces the damaged and missing files of an instance's directory. The instance stays in the list and is
// never started again, so the daemon destroys it before a replacement gets its volumes. candidates are sorted as
// findCandidates returns them.
func (t *target) mendInstance(id, cluster string, candidates []candidate) error {
	dir := t.instanceDir(id)
	var damaged []string
	for _, name := range []string{launch.PlanFile, launch.MarkerFile, exitFile} {
		isDamaged, err := statedir.SetAsideIfDamaged(filepath.Join(dir, name))
		if err != nil {
			return err
		}
		if isDamaged {
			t.logger.Warn("a file of an instance is damaged, and was set aside", "instance", id, "file", name)
			damaged = append(damaged, name)
		}
	}

	found := candidate{id: id}
	if i := slices.IndexFunc(candidates, func(c candidate) bool { return c.id == id }); i >= 0 {
		found = candidates[i]
	}

	// Without its marker, a running instance would count as not started, and Create would start it a second time.
	if launch.IsWorkload(found.stat.PID) && !exists(filepath.Join(dir, launch.MarkerFile)) {
		if err := writeMarker(dir, found.stat.PID); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
	}

	hasRecord := exists(filepath.Join(dir, launch.PlanFile))
	mayHaveRun := len(damaged) > 0 || !hasRecord
	hasOutcome := exists(filepath.Join(dir, launch.MarkerFile)) || exists(filepath.Join(dir, exitFile))
	if mayHaveRun && !hasOutcome {
		exit := sdk.Exit{Code: -1, At: time.Now().UTC(), Message: "has no process, and its records were damaged"}
		if err := writeExit(dir, exit); err != nil {
			return err
		}
	}

	if hasRecord {
		return nil
	}
	return t.replaceRecord(found, cluster)
}

// replaceRecord gives an instance that has lost only its record one like that of findLost.
func (t *target) replaceRecord(c candidate, cluster string) error {
	dir := t.instanceDir(c.id)
	if c.stat.PID == 0 {
		c.labels = labelsOf(0, logfile.PipePath(dir, logfile.Stdout))
	}
	t.logger.Warn("an instance has lost its record; its fingerprint is reported as lost", "instance", c.id)
	return durable.WriteJSON(filepath.Join(dir, launch.PlanFile), t.lostRecord(c, cluster))
}

// writeMarker marks the instance in a directory as started, with this main process.
func writeMarker(dir string, pid int) error {
	id, err := procfs.Identify(pid)
	if err != nil {
		return err
	}
	return durable.WriteJSON(filepath.Join(dir, launch.MarkerFile), id)
}

// isSameFile reports whether two paths lead to one file.
func isSameFile(a, b string) bool {
	first, err := os.Stat(a)
	if err != nil {
		return false
	}
	second, err := os.Stat(b)
	return err == nil && os.SameFile(first, second)
}
