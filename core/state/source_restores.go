package state

import (
	"slices"

	"github.com/instarhq/instar/core"
)

// SourceVolume returns the volume of a service as it has a source now; without a Source, it has none. isDeclared is
// false if only its data is left.
func SourceVolume(r Reader, service, volume string) (v core.VolumeSpec, isDeclared bool) {
	for _, v := range DeclaredSources(r, service) {
		if _, isReplaced := SuccessorOf(r, service, &v); v.Name == volume && !isReplaced {
			return v, true
		}
	}

	if vol, _ := Volumes.Get(r, core.VolumeID(service, volume)); vol.Exists() {
		return core.VolumeSpec{Name: volume, Source: vol.Source}, false
	}
	return core.VolumeSpec{Name: volume}, false
}

// SourceRestores returns the transfers that bring data for some volumes of a service, or a part of them.
func SourceRestores(r Reader, service string, volumes ...core.VolumeSpec) (transfers []core.BackupTransfer) {
	if len(volumes) == 0 {
		return nil
	}

	for _, t := range BackupTransfers.All(r) {
		isChanged := func(v core.VolumeSpec) bool { return hasFilesOf(r, service, &v, &t.BackupPart) }
		if t.Snapshot == "" || !slices.ContainsFunc(volumes, isChanged) {
			continue
		}
		if job, _ := BackupJobs.Get(r, t.Job); job.Action == core.BackupRestore {
			transfers = append(transfers, t)
		}
	}
	return transfers
}

// ReplacedSource returns a source of some volumes whose files are being replaced; empty: none. Nothing starts with it
// until the whole job has ended, so that no instance sees volumes from different times.
func ReplacedSource(r Reader, service string, volumes ...core.VolumeSpec) string {
	replacing := []core.TransferState{
		core.TransferFetched, core.TransferRestoring, core.TransferDone, core.TransferUndoing,
	}
	for _, t := range SourceRestores(r, service, volumes...) {
		if slices.Contains(replacing, t.State) {
			return t.Source
		}
	}
	return ""
}

// hasFilesOf reports whether a volume may have files of the source of a part. One that stays on no node may be on a
// file server.
func hasFilesOf(r Reader, service string, v *core.VolumeSpec, part *core.BackupPart) bool {
	if !core.SourcesOverlap(v.Source, part.Source) {
		return false
	}
	vol, _ := Volumes.Get(r, v.ID(service))
	return !v.StaysOnNode() || !vol.Exists() || vol.Node == part.Node
}

// SourceUsers returns the instances and tasks that have files of the source of a part, except on nodes that are down.
func SourceUsers(r Reader, part *core.BackupPart) (users []core.Instance) {
	for service := range Services.All(r) {
		for _, inst := range instancesAndTasks(r, service) {
			revision, _ := Revisions.Get(r, core.RevisionID(service, inst.Revision))
			has := func(v core.VolumeSpec) bool {
				return hasFilesOf(r, service, &v, part) && (!inst.RunsBeside() || !v.IsExclusive())
			}
			if slices.ContainsFunc(revision.Spec.Volumes, has) && WhyUnavailable(r, inst.Node, core.NodeDown) == "" {
				users = append(users, inst)
			}
		}
	}
	return users
}
