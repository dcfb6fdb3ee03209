package volumes

import (
	"slices"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/state"
)

// runningTask returns a run of a task that is among the users; empty: none. One that has joined an instance does not
// count, because it ends with that.
func runningTask(users []state.DataUser) string {
	for i := range users {
		if users[i].Run != "" && users[i].Joins == "" {
			return users[i].Run
		}
	}
	return ""
}

// need says what needs the data without its users.
type need struct {
	job string // for Instance.AskedBy; empty: the request is never taken back
	why string
}

// mark asks for the replacement of an instance.
func (n need) mark(inst *core.Instance) {
	inst.Reason = n.why
	inst.AskedBy = n.job
}

// stopUsers stops the next of the started users of some data. Callers end before the services that they call, because
// their last requests need those. Tasks are not interrupted, and no instance stops before they have ended.
func (s *step) stopUsers(users []state.DataUser, n need) {
	if len(users) == 0 || runningTask(users) != "" {
		return
	}
	calls := state.CallsOf(s.tx)
	for _, user := range users {
		if user.Desired != core.DesiredRun || user.Interrupted || user.Joins != "" {
			continue
		}
		isCaller := func(other state.DataUser) bool {
			return calls.Reached(other.Service)[user.Service] && !calls.Reached(user.Service)[other.Service]
		}
		if !slices.ContainsFunc(users, isCaller) {
			user.Interrupted = true
			n.mark(&user.Instance)
			state.Instances.Put(s.tx, user.ID, user.Instance)
			s.tx.Describe(core.VerbInstanceReplace, n.why)
		}
	}
}

// freeData reports whether no instance uses the selected volumes. Otherwise it requests the replacement of their users;
// the new instances wait for the snapshot or restore.
func (s *step) freeData(selects func(volume string) bool, n need) bool {
	if restore, _ := state.VolumeRestores.Get(s.tx, s.service); restore.Member.Held && restore.IsActive() {
		return s.freeMembers(&restore)
	}

	users := state.Started(state.DataUsers(s.tx, s.service, selects))
	svc, exists := state.Services.Get(s.tx, s.service)
	switch {
	case len(users) == 0:
		s.guardData(s.service)
		return true
	case state.AnyShares(users), state.IsBeingFilled(s.tx, s.service), isRollingBack(s.tx, s.service),
		s.waitsForSource(users):
		s.stopUsers(users, n)
	case exists && !svc.Deleting && state.CurrentRollout(s.tx, s.service) == "": // else they end without a request
		s.replaceUsers(users, n)
	}
	return false
}

// waitsForSource reports whether a user cannot get a successor, because a restore replaces one of its sources.
func (s *step) waitsForSource(users []state.DataUser) bool {
	return slices.ContainsFunc(users, func(user state.DataUser) bool {
		revision, _ := state.Revisions.Get(s.tx, core.RevisionID(user.Service, user.Revision))
		return state.ReplacedSource(s.tx, user.Service, revision.Spec.Volumes...) != ""
	})
}

// replaceUsers lets the planner prepare the successors of instances.
func (s *step) replaceUsers(users []state.DataUser, n need) {
	for _, user := range users {
		if user.Run == "" && user.Desired == core.DesiredRun && user.Reason == "" {
			n.mark(&user.Instance)
			state.Instances.Put(s.tx, user.ID, user.Instance)
			s.tx.Describe(core.VerbInstanceReplace, n.why)
		}
	}
}

// guardData writes the services of a group and their volumes unchanged. That causes a conflict with a concurrent
// transaction that starts an instance or a task.
func (s *step) guardData(service string) {
	for _, name := range state.VolumeGroup(s.tx, service) {
		if svc, exists := state.Services.Get(s.tx, name); exists {
			state.Services.Put(s.tx, name, svc)
		} else {
			state.Services.RequireAbsent(s.tx, name)
		}
		for id, vol := range state.Volumes.By(s.tx, state.ByService, name) {
			if state.IsSharedVolume(s.tx, &vol) {
				state.Volumes.Put(s.tx, id, vol)
			}
		}
	}
}

// clearBackoff lets services start instances at once, because the cause of their failures may be gone.
func (s *step) clearBackoff(services []string) {
	for _, name := range services {
		if svc, _ := state.Services.Get(s.tx, name); svc.Backoff != nil {
			svc.Backoff = nil
			state.Services.Put(s.tx, name, svc)
		}
	}
}

// checkUsersCanStop refuses a restore while a task has the volumes, or another service that has them rolls out.
func checkUsersCanStop(r state.Reader, restore *core.VolumeRestore) error {
	if run := runningTask(state.DataUsers(r, restore.Service, restore.Has)); run != "" {
		return core.Errorf(core.CodeConflict, "task %s uses the volumes of %s", run, restore.Service).
			WithObject(core.KindTaskRun, run).WithHint("wait for its end, or cancel it with `instar task cancel SERVICE TASK`")
	}
	for _, service := range state.Borrowers(r, restore.Service, restore.Has) {
		if state.CurrentRollout(r, service) != "" {
			return checkVolumesIdle(r, service)
		}
	}
	return nil
}
