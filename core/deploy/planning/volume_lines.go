package planning

import (
	"fmt"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/state"
)

// DescribeVolumes returns the lines of a plan about a service's volumes: where each is, and what protects a new one.
func DescribeVolumes(r state.Reader, d *core.Declared) (lines []string) {
	svc, _ := state.Services.Get(r, d.Name)
	desired, _ := state.Revisions.Get(r, core.RevisionID(d.Name, svc.Revision))
	for _, v := range d.Spec.Volumes {
		id := v.ID(d.Name)
		vol, _ := state.Volumes.Get(r, id)
		_, wasDeclared := desired.Spec.Volume(v.Name)
		wasManaged := vol.Exists() && vol.Source == "" && !vol.IsAdopting()
		isNew := !wasDeclared && !wasManaged && !v.ReadOnly && v.From == ""

		var line string
		switch {
		case vol.Exists() && v.StaysOnNode():
			line = describeExisting(r, &v, vol)
		case !isNew:
			continue
		case v.Source != "":
			line = fmt.Sprintf("volume %s is %s", id, v.Source)
		default:
			line = fmt.Sprintf("volume %s is new, at %s", id, v.Path)
		}

		if isNew {
			line += "; " + describeCopies(&v) + describeBackups(r, id, &v)
		}
		lines = append(lines, line)
	}
	return lines
}

func describeExisting(r state.Reader, v *core.VolumeSpec, vol core.Volume) string {
	line := fmt.Sprintf("volume %s is on node %s", vol.ID(), vol.Node)
	if trouble := state.VolumeView(r, vol).Trouble; trouble != "" {
		line += ": " + trouble
	}

	if vol.IsAdopting() && v.Source == "" {
		line += "; it adopts a copy of " + vol.Adopts.Source + ", which stays unchanged"
	} else if v.Snapshot {
		line += "; a snapshot is taken before the new revision starts"
	}
	return line
}

// describeCopies names what a volume declares, each before a comma.
func describeCopies(v *core.VolumeSpec) (text string) {
	if settings := v.Replication(); settings.Copies > 1 {
		text = fmt.Sprintf("%d copies with %s failover, ", settings.Copies, settings.Failover)
	} else if v.Source == "" {
		text = "no copy on another node, "
	}

	if v.Snapshot {
		text += "a snapshot before each rollout, "
	}
	return text
}

func describeBackups(r state.Reader, id string, v *core.VolumeSpec) string {
	var lack string
	switch repository, err := state.BackupRepository(r); {
	case v.EngineName() != "":
		lack = "only the container engine can read it"
	case err != nil:
		lack = "instar backup init ADDRESS"
	case repository.Excludes(id):
		lack = "it is excluded"
	case repository.Paused:
		lack = "instar backup resume"
	case len(repository.Schedules) == 0:
		lack = "instar backup schedule NAME -at @daily"
	default:
		return "backups by schedule " + repository.Schedules[0].Name
	}

	for name, s := range state.Schedules.All(r) {
		if s.Volumes && v.Source == "" {
			return "snapshot files by schedule " + name
		}
	}
	return "no scheduled backup (" + lack + ")"
}
