package docker

import (
	"bytes"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/moby/moby/api/types/mount"
	"github.com/moby/sys/mountinfo"
)

// boundEvery is how often bound directories are checked. The engine has no event for them.
const boundEvery = 3 * time.Second

// bound is a container with the last result of replacedDirectories.
type bound struct {
	container found
	changes   []string
}

// watchDirectories is replacedDirectories for a container that checkBound checks from now on.
func (t *target) watchDirectories(c found) []string {
	changes := t.replacedDirectories(c)
	if c.State.Running && len(c.Mounts) > 0 {
		t.bound.Store(c.ID, bound{c, changes})
	}
	return changes
}

// checkBound has the containers read again whose directories have changed, until the target is closed.
func (t *target) checkBound() {
	tick := time.NewTicker(boundEvery)
	defer tick.Stop()
	for {
		select {
		case <-t.Calls.Context().Done():
			return
		case <-tick.C:
		}

		for id, value := range t.bound.Range {
			switch last := value.(bound); {
			case cgroupOf(last.container) == "":
				t.bound.Delete(id)
			case !slices.Equal(last.changes, t.replacedDirectories(last.container)):
				t.readSoon(last.container.ID)
			}
		}
	}
}

// replacedDirectories names the bound directories and read-only files whose path leads to another one than the
// container has. A directory that was only moved does not count if the container can write to it: a replacement would
// start without that data.
func (t *target) replacedDirectories(c found) (changes []string) {
	if !c.State.Running || len(c.Mounts) == 0 || !t.isLocal() {
		return nil
	}
	if cgroupOf(c) == "" {
		return nil // the pid is not one of this machine
	}

	process := filepath.Join("/proc", strconv.Itoa(c.State.Pid))
	table, _ := os.ReadFile(filepath.Join(process, "mountinfo")) // it may have just ended
	mounts, _ := mountinfo.GetMountsFromReader(bytes.NewReader(table), nil)
	roots := map[string]string{}
	for _, m := range mounts {
		roots[m.Mountpoint] = m.Root
	}

	for _, m := range c.Mounts {
		// The table rules out most of them: a stat could hang on NFS.
		root := roots[m.Destination]
		isDeleted := strings.HasSuffix(root, "//deleted")
		mayBeMoved := !m.RW && root != "/" && !strings.HasSuffix(m.Source, root)
		if m.Type != mount.TypeBind || !isDeleted && !mayBeMoved {
			continue
		}

		current, err := os.Stat(m.Source)
		if err != nil {
			continue // no replacement could start
		}

		// The system replaces its sockets, its time zone and its users, for which no container should restart.
		what := "directory "
		if isOwnFile := current.Mode().IsRegular() && filepath.Dir(m.Source) != "/etc"; isOwnFile && !m.RW {
			what = "file "
		} else if !current.IsDir() {
			continue
		}
		held, err := os.Stat(filepath.Join(process, "root", m.Destination))
		if isDeleted || err == nil && !os.SameFile(current, held) {
			changes = append(changes, what+m.Source+" was replaced")
		}
	}
	return sorted(changes)
}
