package copies

import (
	"slices"
	"strings"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/state"
)

// CleanUp removes what belongs to a copy besides its services, when the copy is deleted.
func CleanUp(tx *state.Tx, is *core.Environment, now time.Time) {
	removeVolumesOfCopy(tx, is, now)
	revokeSecretsOfCopy(tx, is)
}

// revokeSecretsOfCopy removes the access of a copy to secrets, so that later services with the same names do not get
// it. The secrets that were set for the copy alone stay: the next copy with its name uses them.
func revokeSecretsOfCopy(tx *state.Tx, is *core.Environment) {
	isMember := func(service string) bool { return slices.Contains(is.AllServices(), service) }
	for name, secret := range state.Secrets.All(tx) {
		others := slices.DeleteFunc(slices.Clone(secret.Services), isMember)
		isOwn := len(others) == 0 && strings.HasPrefix(name, is.Name+"-")
		if len(others) < len(secret.Services) && !isOwn {
			secret.Services = others
			state.Secrets.Put(tx, name, secret)
		}
	}
}

// removeVolumesOfCopy removes the volumes of a copy with their snapshots, also those of a deleted service that had got
// data of the original. What is older than the copy, or belongs to a service that was added under another name, stays.
func removeVolumesOfCopy(tx *state.Tx, is *core.Environment, now time.Time) {
	isOurs := func(service string, created time.Time) bool {
		original, hasPrefix := strings.CutPrefix(service, is.Name+"-")
		restore, _ := state.VolumeRestores.Get(tx, service)
		svc, exists := state.Services.Get(tx, service)
		isNewer := !created.Before(is.Created) && core.IsFuture(created, now) == core.IsFuture(is.Created, now)
		isGone := !exists || svc.Deleting
		wasMember := restore.FromService == original && isGone
		belongs := slices.Contains(is.AllServices(), service) || wasMember
		return hasPrefix && isNewer && belongs
	}
	for id, volume := range state.Volumes.All(tx) {
		if isOurs(volume.Service, volume.Created) && volume.Exists() {
			volume.Removed = volume.Number
			state.Volumes.Put(tx, id, volume)
		}
	}
	for id, snapshot := range state.VolumeSnapshots.All(tx) {
		if isOurs(snapshot.Service, snapshot.Created) {
			snapshot.State = core.VolumeRemoving
			state.VolumeSnapshots.Put(tx, id, snapshot)
			state.VolumeStatuses.Delete(tx, core.VolumeStatusID(snapshot.Node, snapshot.Service, snapshot.Name))
		}
	}
	for service, restore := range state.VolumeRestores.All(tx) {
		if isOurs(service, restore.Created) && restore.IsActive() {
			restore.State = core.VolumeFailed
			restore.Failure = "the copy was removed"
			restore.Ended = now
			state.VolumeRestores.Put(tx, service, restore)
			state.VolumeStatuses.Delete(tx, core.VolumeStatusID(restore.Node, service, restore.Name))
		}
	}
}
