package volumes

import (
	"slices"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/state"
)

// lateLimit is how long a late member waits for the others. Some engines are ready only with all members.
const lateLimit = time.Minute

// jointRestores returns the restores that belong to the same command as that of a member, with that one.
func (s *step) jointRestores(own *core.VolumeRestore) (all []core.VolumeRestore) {
	for _, r := range state.VolumeRestores.Prefix(s.tx, own.Member.Ensemble+"-") {
		if r.Name == own.Name {
			all = append(all, r)
		}
	}
	return all
}

// undoState returns the state of the snapshot that is taken before a restore; VolumeSaved if it needs none, or
// takes it itself.
func (s *step) undoState(r *core.VolumeRestore) core.VolumeState {
	if r.Saved == "" || r.Renames {
		return core.VolumeSaved
	}
	saved, _ := state.VolumeSnapshots.Get(s.tx, core.VolumeSnapshotID(r.Service, r.Saved))
	return saved.State
}

// freeMembers is freeData for the restore of an ensemble. No member stops before all nodes are prepared.
func (s *step) freeMembers(own *core.VolumeRestore) bool {
	all := s.jointRestores(own)
	var users []state.DataUser
	for _, r := range all {
		undo := s.undoState(&r)
		if r.State != core.VolumeReady || undo == core.VolumeWaiting || undo == core.VolumeFailed {
			return false
		}
		users = append(users, state.Started(state.DataUsers(s.tx, r.Service, r.Has))...)
	}

	s.stopUsers(users, need{why: "ensemble " + own.Member.Ensemble + " is restored"})
	if len(users) > 0 {
		return false
	}
	for _, r := range all {
		s.guardData(r.Service)
	}
	return true
}

// advanceMembers does the steps that the restores of an ensemble take together.
func (s *step) advanceMembers(own *core.VolumeRestore) {
	all := s.jointRestores(own)
	failed := slices.IndexFunc(all, func(r core.VolumeRestore) bool { return r.State == core.VolumeFailed })
	isUnsaved := func(r core.VolumeRestore) bool { return s.undoState(&r) != core.VolumeSaved }

	switch {
	case own.State.Over() && s.mayStart(own, all):
		own.Member.Held = false
		state.VolumeRestores.Put(s.tx, own.Service, *own)
	case own.State != core.VolumeReady:
	case failed >= 0:
		own.State, own.Ended = core.VolumeFailed, s.now
		own.Failure = "the restore of " + all[failed].Service + " has failed: " + all[failed].Failure
		state.VolumeRestores.Put(s.tx, own.Service, *own)
		s.tx.Describe(core.VerbVolumeFailed, own.Failure)
	case !slices.ContainsFunc(all, isUnsaved) && s.freeMembers(own):
		s.replaceData(all)
	}
}

// replaceData lets all members replace their data. They have stopped, and their current data is saved, or will be
// renamed (I15).
func (s *step) replaceData(all []core.VolumeRestore) {
	for _, r := range all {
		r.State = core.VolumeRestoring
		if r.Member.Empty {
			r.State, r.Ended = core.VolumeRestored, s.now
			s.emptyVolumes(&r)
		}
		state.VolumeRestores.Put(s.tx, r.Service, r)
	}
	s.tx.Describe(core.VerbVolumeRestoring, "no member of the ensemble runs")
}

// emptyVolumes removes the volumes of a restore, and creates them again if their node is still there.
func (s *step) emptyVolumes(r *core.VolumeRestore) {
	for id, vol := range state.Volumes.By(s.tx, state.ByService, r.Service) {
		isSaved, isLost := vol.Node == r.Node, state.Nodes.Seq(s.tx, vol.Node) == 0
		switch {
		case !vol.Exists() || !r.Has(vol.Name):
		case isLost:
			vol.Removed = vol.Number
			state.Volumes.Put(s.tx, id, vol)
		case isSaved:
			state.Volumes.Put(s.tx, id, core.Volume{
				Format: core.Format, Service: vol.Service, Name: vol.Name, Node: vol.Node, Path: vol.Path,
				Number: vol.Number + 1, Removed: vol.Number, Created: s.now, Adopts: state.PastAdoption(&vol),
			})
		}
	}
	s.clearBackoff([]string{r.Service})
}

// mayStart reports whether a member whose own restore has ended may start.
//
// The members were saved one after the other. If an older majority elected a leader, it would overwrite what the newest
// member has applied already. So the newest majority starts first, and cannot elect without that member.
func (s *step) mayStart(own *core.VolumeRestore, all []core.VolumeRestore) bool {
	isReplaced := func(r core.VolumeRestore) bool {
		return r.State == core.VolumeRestoring || r.State == core.VolumeRestored
	}
	if own.State == core.VolumeFailed {
		return !slices.ContainsFunc(all, isReplaced) || !s.hasDataFromBefore(own)
	}

	var since time.Time
	isAwaited := false
	for _, r := range all {
		if !r.State.Over() {
			return false
		}
		if r.Ended.After(since) {
			since = r.Ended
		}
		m := state.MembershipOf(s.tx, r.Service)
		isAwaited = isAwaited || m != nil && !m.Ready && !r.Member.Late
	}
	if !own.Member.Late || !isAwaited {
		return true
	}

	// The wait of an ensemble that is scaled to 0 begins with its instances.
	return slices.ContainsFunc(state.DataUsers(s.tx, own.Service, own.Has), func(next state.DataUser) bool {
		return min(s.now.Sub(since).Abs(), s.now.Sub(next.Created).Abs()) > lateLimit
	})
}

// hasDataFromBefore reports whether a member still has a volume that its restore should have replaced.
func (s *step) hasDataFromBefore(r *core.VolumeRestore) bool {
	return slices.ContainsFunc(r.Volumes, func(name string) bool {
		vol, _ := state.Volumes.Get(s.tx, core.VolumeID(r.Service, name))
		return vol.Exists() && !vol.Created.After(r.Created)
	})
}
