package sandboxed

import (
	"cmp"
	"fmt"
	"os"
	"slices"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/feature/backup/drill"
	"github.com/instarhq/instar/core/platform/volumedir"
)

// idRange is a uid_range of the process driver.
type idRange struct{ first, last int }

// defaultIDs is the default of the process driver.
var defaultIDs = idRange{2030043136, 2030108671}

// UnmarshalText implements encoding.TextUnmarshaler.
func (r *idRange) UnmarshalText(text []byte) error {
	_, err := fmt.Sscanf(string(text), "%d-%d", &r.first, &r.last)
	return err
}

// inSandbox returns the id that stands for one of production. It is another one, because the driver of production may
// find the processes of an instance by their user.
func (r *idRange) inSandbox(id int) int {
	if id < r.first || id > r.last {
		return id
	}
	return defaultIDs.last + 1 + id - r.first
}

// userIDs returns the uid_range of the sandbox. With the size of production's, a service gets the same place in it.
func (r *run) userIDs() string {
	ids := cmp.Or(r.keptIDs, defaultIDs)
	return fmt.Sprintf("%d-%d", ids.inSandbox(ids.first), ids.inSandbox(ids.last))
}

// keepsUser reports whether the process driver gives all instances of a service the same id of its range.
func (r *run) keepsUser(s *drill.Service) bool {
	isWritten := func(v core.VolumeSpec) bool { return (v.Source != "" || v.Shared) && !v.ReadOnly }
	hasName := cmp.Or(drill.WorkloadOf(&s.Spec).User, r.users[s.Service]) != ""
	return r.isProcess(&s.Spec) && !hasName && slices.ContainsFunc(s.Spec.Volumes, isWritten)
}

// translateOwners gives the restored files in a directory to the users of the sandbox.
func (r *run) translateOwners(dir string) error {
	ids := cmp.Or(r.keptIDs, defaultIDs)
	err := volumedir.Walk(dir, func(f volumedir.Found) error {
		uid, gid := ids.inSandbox(int(f.Stat.Uid)), ids.inSandbox(int(f.Stat.Gid))
		if uid == int(f.Stat.Uid) && gid == int(f.Stat.Gid) {
			return nil
		}
		return os.Lchown(f.Path, uid, gid)
	})
	if os.IsNotExist(err) { // the volume has no data yet
		return nil
	}
	return err
}
