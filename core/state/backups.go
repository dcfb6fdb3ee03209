package state

import (
	"cmp"
	"slices"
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

// LastBackup returns the time of the newest backup that is known to have a volume; zero: there is none.
func LastBackup(r Reader, vol *core.Volume) time.Time {
	repository, _ := BackupRepository(r) // without one, nothing is saved
	saved := repository.Saved[vol.ID()]
	if vol.Source != "" && !repository.Excludes(vol.ID()) {
		saved = cmp.Or(repository.RestoredSources[vol.ID()], repository.Complete)
	}

	isMisdated := vol.Removed == 0 && core.IsFuture(vol.Created, time.Now())
	if saved.Before(vol.Created) && !vol.Restored && !isMisdated { // it is that of an earlier volume with this name
		return time.Time{}
	}
	return saved
}

// FirstBackupHint says how a volume gets its first backup. It is empty if the volume has one, or if the operator saves
// it in another way.
func FirstBackupHint(r Reader, vol *core.Volume) core.Hint {
	for _, s := range Schedules.All(r) {
		isAccepted := s.Accepted != nil && slices.Contains(s.Accepted.Volumes, vol.ID())
		if s.Volumes && (vol.Source == "" || isAccepted) {
			return core.Hint{}
		}
	}

	switch repository, err := BackupRepository(r); {
	case err != nil:
		return core.Hintf("%s, then %s", core.Command("backup init", "ADDRESS"),
			core.Command("backup schedule", "NAME", "-at", "@daily"))
	case repository.Excludes(vol.ID()) || !LastBackup(r, vol).IsZero():
		return core.Hint{}
	case repository.Paused:
		return core.Hintf("%s, then %s", core.Command("backup resume"), core.Command("backup create"))
	}
	return core.Command("backup create").Hint()
}

// LastDrill returns what the drills have found out about a service that exists.
func LastDrill(r Reader, service string) (core.LastDrill, bool) {
	repository, _ := BackupRepository(r) // without one, there was no drill
	last, isKnown := repository.Drills[service]
	if !isKnown || Services.Seq(r, service) == 0 {
		return core.LastDrill{}, false
	}

	first, _ := Revisions.Get(r, core.RevisionID(service, 1))
	if first.Created.After(last.At) && !core.IsFuture(first.Created, time.Now()) {
		return core.LastDrill{}, false // it is about an earlier service with this name
	}
	return last, true
}
