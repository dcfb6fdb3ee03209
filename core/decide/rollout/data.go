package rollout

import (
	"fmt"
	"slices"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/sdk/kit/english"
)

// A rollback changes the program, not the data. The newer revision may have migrated that data, or half of it.

// HasStartedNew reports whether an instance of To may have started in a rollout that ends the old revision first. The
// rollout must not have ended.
func HasStartedNew(r *core.Rollout) bool {
	return r.Recreate && r.Phase > core.RolloutProvisioning && !r.Deadline.IsZero()
}

// CommonData returns the ids of the volumes to which a service writes with the spec newer, and which it also has with
// the spec older.
func CommonData(service string, newer, older *core.Spec) (ids []string) {
	for _, v := range newer.Volumes {
		isSame := func(o core.VolumeSpec) bool {
			return o.Source == v.Source && (v.Source != "" || o.ID(service) == v.ID(service))
		}
		if !v.ReadOnly && slices.ContainsFunc(older.Volumes, isSame) {
			ids = append(ids, v.ID(service))
		}
	}
	return ids
}

// DescribeNewerData says that revision older gets volumes that revision newer has had, and where their earlier data is.
// earlier is the snapshot from before newer; nil: none. name is that of the service, or of its ensemble.
func DescribeNewerData(name string, older, newer int, volumes []string, earlier *core.VolumeSnapshot) string {
	text := fmt.Sprintf("revision %d gets the data of %s as revision %d has left it", older, english.And(volumes), newer)

	missing := slices.Clone(volumes)
	if earlier != nil && earlier.State == core.VolumeSaved {
		for _, v := range earlier.Volumes {
			missing = slices.DeleteFunc(missing, func(id string) bool { return id == core.VolumeID(earlier.Service, v.Name) })
		}
	}

	if len(missing) < len(volumes) {
		text += fmt.Sprintf("; to return to the data from before rollout %s: `instar volume restore %s %s`",
			earlier.Rollout, name, earlier.Name)
	}
	if len(missing) > 0 {
		text += fmt.Sprintf("; there is no snapshot of %s from that rollout, so look for earlier data with "+
			"`instar volume snapshot list` and `instar backup list`", english.And(missing))
	}
	return text
}

// declaredName returns the name that hints use: that of a member's ensemble, or else of the service.
func (v *View) declaredName() string {
	if e := v.spec(v.Service.Revision).Ensemble; e != nil {
		return e.Name
	}
	return v.Service.Name
}

// withDataNote adds to the cause of a rollback that From gets data that To has had, unless that data is being restored.
func (p *planner) withDataNote(r *core.Rollout, cause *core.Failure) *core.Failure {
	volumes := CommonData(r.Service, p.v.spec(r.To), p.v.spec(r.From))
	if len(volumes) == 0 || !HasStartedNew(r) || p.v.Data.Restoring {
		return cause
	}

	noted := *cause
	noted.Message += "; " + DescribeNewerData(p.v.declaredName(), r.From, r.To, volumes, p.v.Data.Snapshot)
	return &noted
}
