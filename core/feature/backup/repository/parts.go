package repository

import (
	"slices"
	"strings"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/state"
)

// dataVolumes returns the volumes with data that services write, also those of deleted services. A shared source has
// no object, so it gets one here, with the node of one of its instances.
func dataVolumes(r state.Reader) (all []core.Volume) {
	for _, vol := range state.Volumes.All(r) {
		if vol.Exists() {
			all = append(all, vol)
		}
	}
	for name, svc := range state.Services.All(r) {
		revision, _ := state.Revisions.Get(r, core.RevisionID(name, svc.Active))
		for _, v := range revision.Spec.Volumes {
			_, isReplaced := state.SuccessorOf(r, name, &v)
			hasObject := v.StaysOnNode() || isReplaced
			if hasObject || v.ReadOnly {
				continue
			}
			shared := core.Volume{Service: name, Name: v.Name, Source: v.Source}
			for id, inst := range state.Instances.By(r, state.ByService, name) {
				status, _ := state.InstanceStatuses.Get(r, id)
				if inst.Revision == svc.Active && status.Phase == core.InstanceRunning &&
					state.WhyUnavailable(r, inst.Node, core.NodeUnreachable) == "" {
					shared.Node = inst.Node
				}
			}
			all = append(slices.DeleteFunc(all, func(old core.Volume) bool { return old.ID() == shared.ID() }), shared)
		}
	}
	return all
}

// hasPart reports whether a node saves its configuration. That of a pool's machine is in the revision of the pool.
func hasPart(r state.Reader, node string) bool {
	return !state.IsRemoved(r, node) && !state.IsMachine(r, node)
}

// planBackup returns the transfers of a backup. Those that cannot work have failed already.
func planBackup(r state.Reader, job string) (all []core.BackupTransfer) {
	stored, _ := state.BackupRepository(r)
	add := func(part core.BackupPart, failure string) {
		t := core.BackupTransfer{Format: core.Format, Job: job, BackupPart: part, State: core.TransferWaiting}
		if failure != "" {
			t.State, t.Failure = core.TransferFailed, failure
		}
		all = append(all, t)
	}
	for name := range state.Nodes.All(r) {
		if hasPart(r, name) {
			add(core.BackupPart{Node: name}, "")
		}
	}
	for _, vol := range dataVolumes(r) {
		part := core.BackupPart{Node: vol.Node, Service: vol.Service, Volumes: []string{vol.Name}, Source: vol.Source}
		sibling := slices.IndexFunc(all, func(t core.BackupTransfer) bool {
			return t.IsManaged() && t.Service == vol.Service && t.Node == vol.Node
		})
		switch {
		case stored.Excludes(vol.ID()):
		case strings.HasPrefix(vol.Source, core.EngineVolume):
			add(part, "only the container engine can read it; save it in another way, and exclude it")
		case vol.Node == "":
			part.Node = "-"
			add(part, "no instance runs that shows which node has "+vol.Source)
		case part.IsManaged() && sibling >= 0:
			all[sibling].Volumes = append(all[sibling].Volumes, vol.Name)
		default:
			add(part, "")
		}
	}

	for _, e := range state.Ensembles(r) {
		all = saveOneMember(r, e, all)
	}
	for i := range all {
		all[i].Number = i + 1
	}
	return all
}

// saveOneMember drops the transfers for which one member stands, if the ensemble has backup_from. Without a primary, or
// without a ready member in that role, it is unknown which data is current, so all are saved.
func saveOneMember(r state.Reader, e *core.EnsembleSpec, all []core.BackupTransfer) []core.BackupTransfer {
	if e.BackupFrom == "" || state.LacksPrimary(r, e) {
		return all
	}

	for _, m := range state.EnsembleMembers(r, e) {
		i := slices.IndexFunc(all, func(t core.BackupTransfer) bool {
			return t.IsManaged() && t.Service == m.Service && t.Node == m.Node
		})
		if i < 0 || !m.Has(e.BackupFrom) {
			continue
		}

		volumes := all[i].Volumes
		isCovered := func(t core.BackupTransfer) bool {
			isPeer := t.Service != m.Service && slices.Contains(e.Members(), t.Service)
			return isPeer && t.IsManaged() && slices.Equal(t.Volumes, volumes)
		}
		for _, t := range all {
			if isCovered(t) {
				all[i].StandsFor = append(all[i].StandsFor, t.Service)
			}
		}
		return slices.DeleteFunc(all, isCovered)
	}
	return all
}

// partsOf returns the entries of an index for a transfer: its own, and one with the same restic snapshot for each
// member that it stands for. So readers of a backup need not know of backup_from.
func partsOf(t *core.BackupTransfer) []core.BackupPart {
	parts := []core.BackupPart{t.BackupPart}
	for _, member := range t.StandsFor {
		same := t.BackupPart
		same.Service, same.StandsFor, same.Added, same.Revision, same.Warnings, same.Unsaved = member, nil, 0, 0, nil, nil
		parts = append(parts, same)
	}
	return parts
}

// excludedVolumes returns what a backup omits on purpose.
func excludedVolumes(r state.Reader) (gaps []core.BackupGap) {
	stored, _ := state.BackupRepository(r)
	for _, vol := range dataVolumes(r) {
		if stored.Excludes(vol.ID()) {
			gaps = append(gaps, core.BackupGap{What: core.VolumeContent(vol.ID()), Reason: "it is excluded"})
		}
	}
	return gaps
}
