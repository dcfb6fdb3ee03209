package process

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"

	"github.com/instarhq/instar/plugins/compute/process/launch"
	"github.com/instarhq/instar/plugins/compute/process/logfile"
	"github.com/instarhq/instar/plugins/compute/process/procfs"
	"github.com/instarhq/instar/sdk"
	"github.com/instarhq/instar/sdk/kit/durable"
	"github.com/instarhq/instar/sdk/kit/statedir"
)

// candidate is a process that may belong to an instance without a record.
type candidate struct {
	id     string
	stat   procfs.Stat
	uid    int
	sure   bool              // proven by the kernel; false if only the environment says so
	labels map[string]string // from its log file or its environment; may be empty
}

// findLost finds running instances whose directories were deleted, for example with the whole state directory, and
// creates new records for them. They can be listed, watched and destroyed like others. Their definition is lost, so
// their fingerprint is sdk.FingerprintLost.
func (t *target) findLost(cluster string, candidates []candidate) error {
	for _, c := range candidates {
		if exists(t.instanceDir(c.id)) {
			continue // it has a record, perhaps from a better candidate
		}
		err := t.recordLost(c, cluster)
		if errors.Is(err, os.ErrNotExist) {
			continue // it has just ended
		}
		if err != nil {
			return fmt.Errorf("create a record for instance %s (process %d): %w", c.id, c.stat.PID, err)
		}
		t.logger.Warn("found a running instance without a record; its fingerprint is reported as lost",
			"instance", c.id, "pid", c.stat.PID)
	}
	return nil
}

// findCandidates returns the candidates sorted by instance, the best one first: proven by the kernel, then the leader
// of the session, then the oldest process.
func (t *target) findCandidates(cluster string) ([]candidate, error) {
	var found []candidate
	users := t.instanceUsers()
	groups, err := t.groups.Populated()
	if err != nil {
		return nil, err
	}
	err = procfs.All(func(s procfs.Stat) {
		uid, err := procfs.UID(s.PID)
		if err != nil || s.State == 'Z' || s.State == 'X' || s.PID == os.Getpid() || !users(uid) {
			return
		}
		if c, ok := t.examine(s, groups[s.PID], cluster); ok {
			c.stat, c.uid = s, uid
			found = append(found, c)
		}
	})
	slices.SortStableFunc(found, func(a, b candidate) int {
		return cmp.Or(strings.Compare(a.id, b.id), -compareBool(a.sure, b.sure),
			-compareBool(a.isSessionLeader(), b.isSessionLeader()), cmp.Compare(a.stat.Start, b.stat.Start))
	})
	return found, err
}

func (c candidate) isSessionLeader() bool { return c.stat.Session == c.stat.PID }

func compareBool(a, b bool) int {
	switch {
	case a == b:
		return 0
	case a:
		return 1
	}
	return -1
}

// examine checks whether a process belongs to an instance of this target. Its log file or its control group proves
// that. A log file that exists, but not here, belongs to another state directory, at the same path in a container. The
// environment is weaker evidence, because any parent process can set it.
func (t *target) examine(s procfs.Stat, group, cluster string) (candidate, bool) {
	owner, file, theirs := t.outputOf(s.PID)
	if theirs {
		return candidate{}, false
	}
	labels := labelsOf(s.PID, file)
	switch {
	case owner != "":
		return candidate{id: owner, sure: true, labels: labels}, true
	case group != "" && statedir.CheckID(group) == nil:
		return candidate{id: group, sure: true, labels: labels}, true
	}
	id := labels["INSTAR_INSTANCE"]
	if statedir.CheckID(id) != nil || labels["INSTAR_CLUSTER"] != cluster ||
		labels["INSTAR_DIR"] != rootIn(t.instanceDir(id)) {
		return candidate{}, false
	}
	return candidate{id: id, labels: labels}, true
}

// outputOf returns the instance whose log file is the process's standard output or error, and a path to the file. Only
// the launcher can have opened it, because it was in the driver's directory and belongs to the driver. theirs is true
// if it belongs to another state directory.
func (t *target) outputOf(pid int) (id, file string, theirs bool) {
	var own syscall.Stat_t
	if syscall.Stat(t.dir, &own) != nil {
		return "", "", false
	}
	for fd, name := range map[int]string{1: logfile.Stdout, 2: logfile.Stderr} {
		link := fmt.Sprintf("/proc/%d/fd/%d", pid, fd)
		path, err := os.Readlink(link)
		if err != nil {
			continue
		}
		inside, ok := strings.CutPrefix(strings.TrimSuffix(path, " (deleted)"), filepath.Join(t.dir, "instances")+"/")
		if !ok {
			continue
		}
		candidate, rest, _ := strings.Cut(inside, "/")
		var st syscall.Stat_t
		if strings.TrimSuffix(rest, logfile.PipeSuffix) != logfile.Folder+"/"+name ||
			statedir.CheckID(candidate) != nil || syscall.Stat(link, &st) != nil {
			continue
		}
		isElsewhere := st.Nlink > 0 && !isSameFile(link, path)
		if st.Dev != own.Dev || int(st.Uid) != os.Geteuid() || isElsewhere {
			return "", "", true
		}
		return candidate, link, false
	}
	return "", "", false
}

// instanceUsers returns a function that reports whether instances of this target may run as a user. Processes of other
// users are ignored.
func (t *target) instanceUsers() func(uid int) bool {
	if os.Geteuid() != 0 {
		return func(uid int) bool { return uid == os.Geteuid() }
	}
	cfg := t.settings()
	named := map[int]bool{}
	for _, name := range append([]string{cfg.User}, cfg.AllowedUsers...) {
		if uid, _, err := findUser(name); name != "" && err == nil {
			named[uid] = true
		}
	}
	return func(uid int) bool { return named[uid] || uid >= cfg.UIDRange.first && uid <= cfg.UIDRange.last }
}

// recordLost creates the directory and the record of an instance that has only processes.
func (t *target) recordLost(c candidate, cluster string) error {
	tmp := t.instanceDir(newPrefix + c.id)
	if err := durable.RemoveTree(tmp); err != nil {
		return err
	}
	for _, dir := range []string{tmp, filepath.Join(tmp, logfile.Folder), rootIn(tmp)} {
		if err := makeDir(dir); err != nil {
			return err
		}
	}
	if err := writeMarker(tmp, c.stat.PID); err != nil {
		return err
	}
	if err := durable.WriteJSON(filepath.Join(tmp, launch.PlanFile), t.lostRecord(c, cluster)); err != nil {
		return err
	}
	return durable.Rename(tmp, t.instanceDir(c.id))
}

// lostRecord returns a record with the data that can still be found.
func (t *target) lostRecord(c candidate, cluster string) record {
	rec := record{
		Format: recordFormat, ID: c.id, Cluster: cluster, Service: c.labels["INSTAR_SERVICE"],
		RevisionDigest: c.labels["INSTAR_REVISION_DIGEST"],
		Address:        string(t.settings().Address), StopSignal: int(syscall.SIGTERM), LogBytes: minLogBytes, Found: true,
		Ports: map[string]int{},
	}
	if c.labels["INSTAR_INSTANCE"] == c.id && c.labels["INSTAR_CLUSTER"] != "" {
		rec.Cluster = c.labels["INSTAR_CLUSTER"]
	}
	// Invalid numbers stay 0.
	rec.Generation, _ = strconv.ParseUint(c.labels["INSTAR_GENERATION"], 10, 64)
	rec.Revision, _ = strconv.Atoi(c.labels["INSTAR_REVISION"])
	for name, value := range c.labels {
		port, ok := strings.CutPrefix(name, "INSTAR_PORT_")
		if number, err := strconv.ParseUint(value, 10, 16); ok && err == nil {
			rec.Ports[strings.ToLower(strings.ReplaceAll(port, "_", "-"))] = int(number)
		}
	}
	rec.Created = time.Now().UTC()
	if info, err := os.Stat("/proc/" + strconv.Itoa(c.stat.PID)); err == nil {
		rec.Created = info.ModTime().UTC()
	}
	if os.Geteuid() == 0 && c.stat.PID != 0 {
		rec.Plan.UID, rec.Plan.GID = &c.uid, &c.uid
		within := t.settings().UIDRange
		rec.OwnUser = within.has(c.uid) && !t.users.mayBeKept(rec.Service, within, c.uid)
	}
	return rec
}

// errLost is the error of Create for an instance whose definition is lost.
func errLost(id string) error {
	return sdk.Conflict("instance %s runs, but its definition was lost with the driver's state: it can only be destroyed",
		id)
}
