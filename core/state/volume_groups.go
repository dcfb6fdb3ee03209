package state

import (
	"slices"

	"github.com/instarhq/instar/core"
)

// A service borrows the volume of another one, its owner, with core.VolumeSpec.From. Services that are connected in
// this way are a group: they run on one node, and move together.

// derivedPeers has, for each service, those with which any stored revision connects it, in both directions.
var derivedPeers = Derive(func(r Reader) map[string][]string {
	peers := map[string][]string{}
	for _, rev := range Revisions.All(r) {
		for i := range rev.Spec.Volumes {
			if owner := rev.Spec.Volumes[i].From; owner != "" && !slices.Contains(peers[owner], rev.Service) {
				peers[owner], peers[rev.Service] = append(peers[owner], rev.Service), append(peers[rev.Service], owner)
			}
		}
	}
	return peers
}, core.KindRevision)

// DeclaredVolumes returns the volumes that a service declares in the revisions that run or may start: the active one,
// the desired one, the warm one, and the one to which its rollout may roll back.
func DeclaredVolumes(r Reader, service string) (volumes []core.VolumeSpec) {
	svc, _ := Services.Get(r, service)
	revisions := []int{svc.Active, svc.Revision, svc.Previous}
	if newest, there := Rollouts.Get(r, core.RolloutID(service, svc.Rollouts)); there && !newest.Phase.Done() {
		revisions = append(revisions, newest.From, newest.To)
	}
	for _, number := range slices.Compact(revisions) {
		rev, _ := Revisions.Get(r, core.RevisionID(service, number))
		for _, v := range rev.Spec.Volumes {
			if !slices.Contains(volumes, v) {
				volumes = append(volumes, v)
			}
		}
	}
	return volumes
}

// Borrowers returns the other services that declare one of the selected volumes of an owner.
func Borrowers(r Reader, owner string, selects func(volume string) bool) []string {
	return slices.DeleteFunc(slices.Clone(derivedPeers.Of(r)[owner]), func(peer string) bool {
		return !borrows(r, peer, owner, selects)
	})
}

func borrows(r Reader, service, owner string, selects func(volume string) bool) bool {
	return slices.ContainsFunc(DeclaredVolumes(r, service), func(v core.VolumeSpec) bool {
		return v.From == owner && selects(v.Name)
	})
}

// AnyVolume selects all volumes of a service.
func AnyVolume(string) bool { return true }

// OnlyVolume selects one volume of a service.
func OnlyVolume(name string) func(string) bool {
	return func(volume string) bool { return volume == name }
}

// VolumeGroup returns a service and all that volumes connect with it, sorted.
func VolumeGroup(r Reader, service string) []string {
	group, peers := []string{service}, derivedPeers.Of(r)
	for i := 0; i < len(group); i++ {
		for _, peer := range peers[group[i]] {
			if !slices.Contains(group, peer) &&
				(borrows(r, peer, group[i], AnyVolume) || borrows(r, group[i], peer, AnyVolume)) {
				group = append(group, peer)
			}
		}
	}
	slices.Sort(group)
	return group
}

// DataUser is an instance of a service or of a task that has volumes.
type DataUser struct {
	core.Instance
	Writes bool // not all of them are read-only
	Shares bool // one of them is shared
}

// DataUsers returns the instances that have one of the selected volumes of an owner, until they are gone or their node
// was removed from the cluster. Some may still wait for their start.
func DataUsers(r Reader, owner string, selects func(volume string) bool) (users []DataUser) {
	for _, service := range append([]string{owner}, derivedPeers.Of(r)[owner]...) {
		for _, inst := range instancesAndTasks(r, service) {
			rev, _ := Revisions.Get(r, core.RevisionID(service, inst.Revision))
			user, has := DataUser{Instance: inst}, false
			for _, v := range rev.Spec.Volumes {
				if v.Owner(service) == owner && selects(v.Name) && (!inst.RunsBeside() || !v.IsExclusive()) {
					has, user.Writes, user.Shares = true, user.Writes || !v.ReadOnly, user.Shares || v.Shared
				}
			}
			if has {
				users = append(users, user)
			}
		}
	}
	return users
}

// instancesAndTasks returns the instances of a service that are not gone, and those of its tasks that have not ended.
func instancesAndTasks(r Reader, service string) (all []core.Instance) {
	for _, inst := range Instances.By(r, ByService, service) {
		all = append(all, inst)
	}
	for run := range TaskRuns.By(r, ByService, service) {
		for _, inst := range Instances.By(r, ByParent, run) {
			all = append(all, inst)
		}
	}
	return slices.DeleteFunc(all, func(inst core.Instance) bool {
		status, _ := InstanceStatuses.Get(r, inst.ID)
		return status.Phase == core.InstanceGone || inst.Run != "" && status.Phase.Over() || IsRemoved(r, inst.Node)
	})
}

// Started returns the users that do not wait for their start. One on a node that does not answer may still run.
func Started(users []DataUser) []DataUser {
	return slices.DeleteFunc(slices.Clone(users), func(u DataUser) bool { return u.Waits })
}

// AnyShares reports whether one of the users has a shared volume.
func AnyShares(users []DataUser) bool {
	return slices.ContainsFunc(users, func(u DataUser) bool { return u.Shares })
}
