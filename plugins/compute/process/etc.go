package process

import (
	"context"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"syscall"
	"time"

	"github.com/instarhq/instar/plugins/compute/process/launch"
	"github.com/instarhq/instar/sdk"
)

// writeEtcFile writes the instance's own version of a file in /etc.
func writeEtcFile(dir, name, text string) error {
	path := filepath.Join(dir, launch.Etc, name)
	err := makeDir(filepath.Dir(path))
	if err != nil && !errors.Is(err, fs.ErrExist) {
		return err
	}
	return errors.Join(os.WriteFile(path, []byte(text), 0o644), os.Chmod(path, 0o644))
}

// etcEvery is how often the driver looks whether the machine's files in /etc were replaced.
const etcEvery = time.Second

// watchEtc restores the files in /etc of all instances after each change of the machine's, until ctx ends.
func (t *target) watchEtc(ctx context.Context) {
	tick := time.NewTicker(etcEvery)
	defer tick.Stop()
	seen := map[string]time.Time{}
	for {
		for _, name := range launch.EtcFiles {
			changed := changeTime(filepath.Join("/etc", name))
			if changed.Equal(seen[name]) {
				continue
			}
			seen[name] = changed
			for _, i := range t.all() {
				if err := i.restoreEtcFile(name); err != nil {
					t.logger.Warn("an instance has lost its own file in /etc", "instance", i.rec.ID, "file", name, "error", err)
				}
			}
		}
		select {
		case <-tick.C:
		case <-ctx.Done():
			return
		}
	}
}

// changeTime returns when a file was last changed or renamed; zero if it is missing.
func changeTime(path string) time.Time {
	info, err := os.Stat(path)
	if err != nil {
		return time.Time{}
	}
	return time.Unix(info.Sys().(*syscall.Stat_t).Ctim.Unix()).UTC()
}

// restoreEtcFile shows a running instance its own copy of a file in /etc again, if it has lost that.
func (i *instance) restoreEtcFile(name string) error {
	i.mu.Lock()
	state, id := i.state, i.id
	i.mu.Unlock()
	if state != sdk.StateRunning || i.rec.Plan.View == nil {
		return nil
	}
	return launch.RestoreEtcFile(i.dir, name, id)
}

// etcDifferences restores the files in /etc of an instance, and returns those that it cannot restore. A file that
// is older than the instance was never mounted, so a new instance would not have it either.
func (i *instance) etcDifferences() (found []difference) {
	for _, name := range launch.EtcFiles {
		path := filepath.Join("/etc", name)
		if i.restoreEtcFile(name) == nil || !changeTime(path).After(i.rec.Created) {
			continue
		}
		what, effect := "account "+name, "the user of the instance has no name"
		if name == launch.HostsFile {
			what, effect = name, "the instance has lost the names of other services"
		}
		found = append(found, difference{what: what, got: "lost", cause: path + " was replaced, and " + effect})
	}
	return found
}
