package state

import (
	"time"

	"github.com/instarhq/instar/core"
)

// BackupRepository returns the repository for backups, or an error that says how to get one.
func BackupRepository(r Reader) (core.BackupRepository, error) {
	repository, there := BackupRepositories.Get(r, core.BackupRepositoryObject)
	if !there {
		return repository, core.Errorf(core.CodeNotFound, "the cluster has no repository for backups").
			WithHint("create or open one: instar backup init ADDRESS")
	}
	return repository, nil
}

// RestoreCommand returns the command that restores the newest saved data of a volume; empty: there is none.
func RestoreCommand(r Reader, vol *core.Volume) string {
	command, newest := "", time.Time{}
	if s, there := NewestVolumeSnapshot(r, vol.Service); there && s.Has(vol.Name) {
		command = "instar volume restore " + vol.Service + " " + s.Name
		if !s.PrecedesRestore() {
			newest = s.Taken
		}
	}
	if repository, _ := BackupRepository(r); repository.Saved[vol.ID()].After(newest) {
		return "instar backup restore " + vol.Service
	}
	return command
}
