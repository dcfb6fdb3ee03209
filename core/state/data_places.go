package state

import (
	"cmp"
	"slices"
	"time"

	"github.com/instarhq/instar/core"
)

// DataOf returns the places that have data of a service, the newest first. Every hint, refusal and plan about a restore
// comes from it. The ages of copies are not stored: measured has those that their nodes have told just before now.
func DataOf(r Reader, service string, measured []core.VolumeReplicaView, now time.Time) core.ServiceData {
	repository, _ := BackupRepository(r) // without one, nothing is saved
	data := core.ServiceData{Service: service, Places: []core.DataPlace{}, Restored: repository.Paused}

	for _, vol := range Volumes.By(r, ByService, service) {
		if vol.Exists() && vol.Source == "" {
			data.Places = addVolume(data.Places, vol.Name, core.DataPlace{
				Kind: core.DataVolume, Node: vol.Node, Trouble: WhyUnavailable(r, vol.Node, core.NodeUnreachable),
			})
		}
		if taken, has := repository.Saved[vol.ID()]; has {
			backup := core.DataPlace{Kind: core.DataBackup, Taken: taken}
			backup.SetCommand(core.Command("backup restore", DeclaredName(r, service)))
			if fallback := repository.Fallbacks[vol.ID()]; fallback.Damaged.Equal(taken) {
				backup.Taken = fallback.Time
				backup.SetCommand(core.Command("backup restore", DeclaredName(r, service), "-from", fallback.Backup))
			}
			data.Places = addVolume(data.Places, vol.Name, backup)
		}
	}
	data.Places = append(data.Places, copyPlaces(r, service, measured, now)...)
	data.Places = append(data.Places, snapshotPlaces(r, service)...)

	never := time.Unix(1<<40, 0) // what has no time is sorted first
	slices.SortStableFunc(data.Places, func(a, b core.DataPlace) int {
		return cmp.Or(b.Taken, never).Compare(cmp.Or(a.Taken, never))
	})
	return data
}

// addVolume adds a volume to a place, and that to the list if it is new.
func addVolume(places []core.DataPlace, volume string, to core.DataPlace) []core.DataPlace {
	at := slices.IndexFunc(places, func(p core.DataPlace) bool {
		return p.Kind == to.Kind && p.Node == to.Node && p.Taken.Equal(to.Taken)
	})
	if at < 0 {
		places, at = append(places, to), len(places)
	}
	places[at].Volumes = append(places[at].Volumes, volume)
	return places
}

func copyPlaces(r Reader, service string, measured []core.VolumeReplicaView, now time.Time) (places []core.DataPlace) {
	g, hasCopies := ReplicatedOf(r, service)
	for _, replica := range VolumeReplicas.By(r, ByService, cmp.Or(g.Service, service)) {
		p := core.DataPlace{
			Kind: core.DataCopy, Node: replica.Node, Trouble: WhyUnavailable(r, replica.Node, core.NodeUnreachable),
		}
		for _, c := range measured {
			if core.VolumeReplicaID(c.Service, c.Node) == replica.ID() && c.Age > 0 {
				p.Taken = now.Add(-c.Age.Std()).UTC().Round(0)
			}
		}
		if replica.State == core.ReplicaEmpty && p.Taken.IsZero() {
			continue
		}

		switch {
		case !hasCopies:
			p.Trouble = "the service declares no copies"
		case p.Trouble == "" && !isCopying(r, &g):
			p.SetCommand(core.Command("volume failover", service))
		}
		for _, name := range replica.Volumes {
			if name.Service == service {
				places = addVolume(places, name.Name, p)
			}
		}
	}
	return places
}

// isCopying reports whether the node of the volumes answers, and keeps a copy current. A failover is refused then.
func isCopying(r Reader, g *Replicated) bool {
	answers := WhyUnavailable(r, g.Node, core.NodeUnreachable) == ""
	return answers && RevertOf(r, g.Service) == nil && CurrentCopies(r, g.Service) > 1
}

func snapshotPlaces(r Reader, service string) (places []core.DataPlace) {
	for _, s := range VolumeSnapshots.By(r, ByService, service) {
		hasData := WithLoss(r, s).State == core.VolumeSaved || s.State == core.VolumeAbandoned
		if !hasData || s.Transfer != "" { // that of a backup is removed after its upload
			continue
		}

		p := core.DataPlace{
			Kind: core.DataSnapshot, Name: s.Name, Node: s.Node, Taken: s.Taken, Revision: s.Revision,
			Trouble: whyNotRestorable(r, &s), Reverted: s.Reverted,
		}
		if s.IsSetAside() {
			p.Kind = core.DataSetAside
		}
		if p.Trouble == "" {
			p.SetCommand(core.Command("volume restore", DeclaredName(r, service), s.Name))
		}

		for _, c := range s.Volumes {
			if c.Files > 0 || !s.PrecedesRestore() { // a restore of lost data has replaced nothing
				p.Volumes = append(p.Volumes, c.Name)
			}
		}
		if len(p.Volumes) > 0 {
			places = append(places, p)
		}
	}
	return places
}

// whyNotRestorable returns what keeps the data of a volume snapshot from its service; empty: nothing.
func whyNotRestorable(r Reader, s *core.VolumeSnapshot) string {
	if why := WhyUnavailable(r, s.Node, core.NodeUnreachable); why != "" {
		return why
	}
	if s.State == core.VolumeAbandoned {
		return "node " + s.Node + " has not reported it yet"
	}

	for _, c := range s.Volumes {
		switch vol, _ := Volumes.Get(r, core.VolumeID(s.Service, c.Name)); {
		case vol.RenamedTo != "":
			return "volume " + vol.ID() + " is renamed"
		case !vol.Exists() || Nodes.Seq(r, vol.Node) == 0:
		case vol.Source != "":
			return "volume " + vol.ID() + " has a source now"
		case vol.Node != s.Node && (!CanTransfer(r, vol.Node) || !CanTransfer(r, s.Node)):
			return "the nodes " + s.Node + " and " + vol.Node + " need rsync"
		}
	}
	return ""
}

// DataTasks returns the tasks of rollouts that have run, of a service and of those that call it or share its volumes.
func DataTasks(r Reader, service string) (tasks []core.DataTask) {
	moments := []core.TaskMoment{core.TaskBeforeStart, core.TaskBeforeSwitch, core.TaskAfterSwitch}
	group := VolumeGroup(r, service)
	for name := range Services.All(r) {
		spec := ServingSpec(r, name)
		if !slices.Contains(group, name) && !slices.Contains(Needs(spec), service) {
			continue
		}

		for _, declared := range spec.Tasks {
			task, _ := Tasks.Get(r, core.TaskID(name, declared.Name))
			if slices.Contains(moments, declared.When) && !task.LastSuccess.IsZero() {
				tasks = append(tasks, core.DataTask{Service: name, Name: declared.Name, LastSuccess: task.LastSuccess})
			}
		}
	}
	return tasks
}
