// Package undo names the command that undoes a rollout, for all that offer one.
package undo

import (
	"cmp"
	"fmt"
	"strconv"

	"github.com/instarhq/instar/core"
)

// Goal returns the revision that a hint may offer in place of that of a rollout; 0: none. It is the one that had the
// traffic before. A revision that was only desired, as that of a superseded rollout, is no goal.
//
// If the one before was never good, the last good one takes its place as soon as either of the two is known to fail.
func Goal(r *core.Rollout) int {
	keepsFailing := r.IsFailing() && r.LeadsTo() == r.To
	hasOther := r.LastGood != 0 && r.LastGood != r.To
	switch {
	case hasOther && r.FromFailed, hasOther && keepsFailing:
		return r.LastGood
	case r.FromFailed:
		return 0
	}
	return r.From
}

// Command returns the command that undoes the newest rollout of a service; empty: there is none.
func Command(r *core.Rollout) string {
	if command, exists := remedy(r); exists {
		return command.String()
	}
	return ""
}

func remedy(r *core.Rollout) (command core.Remedy, exists bool) {
	switch {
	case Goal(r) == 0:
		return core.Remedy{}, false
	case r.Environment != nil && r.Kind == core.RolloutRollback:
		return core.Remedy{}, false // only an apply returns all services to the newer revisions
	case r.Environment != nil:
		return core.Command("rollback", "-environment", r.Environment.Name), true
	case r.Kind == core.RolloutRollback: // without -to, the command would change nothing
		return remedyWithGoal(r), true
	}
	return core.Command("rollback", r.Service), true
}

// CommandWithGoal returns a command that names the goal, so that later rollouts do not change its meaning.
func CommandWithGoal(r *core.Rollout) string { return remedyWithGoal(r).String() }

func remedyWithGoal(r *core.Rollout) core.Remedy {
	return core.Command("rollback", r.Service, "-to", strconv.Itoa(Goal(r)))
}

// AdvisedCommand returns the command for a warning that is stored. ensemble is the name of the one to which the service
// belongs, if any. Its members may number their revisions differently.
func AdvisedCommand(r *core.Rollout, ensemble string) string {
	switch {
	case r.Environment != nil:
		return Command(r)
	case ensemble != "":
		return "instar rollback " + ensemble
	}
	return CommandWithGoal(r)
}

// Obstacle is what would refuse a rollback.
type Obstacle struct {
	Reason string
	Remedy string // the command that removes it; empty: there is none
}

// Advise returns the advice in place of a command that would be refused.
func (o *Obstacle) Advise(goal int, command string) string {
	text := fmt.Sprintf("Revision %d cannot return as it is: %s", goal, o.Reason)
	if o.Remedy == "" {
		return text
	}
	return fmt.Sprintf("%s. To roll back anyway: %s && %s", text, o.Remedy, command)
}

// Hint offers the command while the revision of the rollout is the active one; zero: there is none.
func Hint(r *core.Rollout, svc *core.Service) core.Hint {
	command, exists := remedy(r)
	if !exists || r.To != svc.Active {
		return core.Hint{}
	}

	// Without a goal, the command would undo the later rollout. That of an environment takes no goal.
	if r.Number != svc.Rollouts {
		if r.Environment != nil {
			return core.Hint{}
		}
		command = remedyWithGoal(r)
	}
	return core.Hintf("`%s` returns to revision %d", command, Goal(r))
}

// Advice is Hint for a refusal, which must always say what to do.
func Advice(r *core.Rollout, svc *core.Service) core.Hint {
	return cmp.Or(Hint(r, svc), core.Hintf("`%s` lists the revisions", core.Command("service history", r.Service)))
}
