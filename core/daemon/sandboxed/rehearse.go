package sandboxed

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/api/client"
	"github.com/instarhq/instar/core/deploy"
	"github.com/instarhq/instar/core/feature/backup/drill"
	"github.com/instarhq/instar/core/platform/identity"
	"github.com/instarhq/instar/core/state"
	"github.com/instarhq/instar/sdk/kit/english"
)

// rehearse applies the change to the running services, and rolls it back. It checks them after each step.
func (r *run) rehearse(ctx context.Context, running []string) error {
	if failed := describeFailed(r.plan); failed != "" {
		return errors.New("the backup does not work even without the change" + failed)
	}
	if err := r.checkBackupFits(); err != nil {
		return err
	}

	absent := drill.Plan{}
	for name, s := range r.plan {
		if !slices.Contains(running, name) {
			absent[name] = s
		}
	}
	set := r.tamedSet(absent)
	if err := r.importArtifacts(ctx, &set); err != nil {
		return err
	}

	began := time.Now()
	applied, err := r.Engine.SubmitPinned(asAdmin(ctx), changeOf(set))
	if err != nil {
		return errOldBackup(err.Error())
	}
	for _, d := range set.Services {
		running = append(running, d.Name)
	}
	r.report.Change = &core.RehearsalStep{}
	isGood, err := r.follow(ctx, r.report.Change, "the change: ", began, applied.Rollouts, running)
	if err != nil || !isGood {
		return err
	}

	began, r.changed = time.Now(), drill.Plan{}
	rollbacks, err := r.rollBack(ctx, applied.Rollouts)
	if err != nil {
		return fmt.Errorf("the change works, but there is no way back: %w", err)
	}
	if len(rollbacks)+len(r.changed) == 0 {
		return nil
	}
	running = slices.DeleteFunc(running, func(name string) bool { return r.plan[name] == nil }) // the new ones
	r.report.Rollback = &core.RehearsalStep{}
	_, err = r.follow(ctx, r.report.Rollback, "the rollback: ", began, rollbacks, running)
	return err
}

func errOldBackup(why string) error {
	return core.Errorf(core.CodeConflict, "the change does not fit the backup: %s", why).
		WithHint("if production has changed since: %s", core.Command("backup create"))
}

// checkBackupFits refuses to rehearse another change than production would get.
func (r *run) checkBackupFits() error {
	for _, p := range r.Change.Plan.Services {
		svc, _ := state.Services.Get(r.State.View(), p.Service)
		if svc.Active == 0 && p.From != 0 {
			return errOldBackup("it lacks service " + p.Service)
		}
		if svc.Active != p.From && p.From != p.To {
			return errOldBackup(fmt.Sprintf("it has revision %d of %s, and production has %d", svc.Active, p.Service, p.From))
		}
	}
	return nil
}

// planned returns what the change does to a service in production.
func (r *run) planned(service string) core.ServicePlan {
	all := r.Change.Plan.Services
	return all[slices.IndexFunc(all, func(p core.ServicePlan) bool { return p.Service == service })]
}

// declare chooses the services of a change that the sandbox can run.
func (r *run) declare(v *state.View) error {
	if r.Change == nil {
		return nil
	}

	r.changed = drill.Plan{}
	for _, d := range r.Change.Set.Services {
		if r.Drivers.WhyUntestable(&d.Spec) != "" {
			continue
		}

		planned := r.planned(d.Name)
		switch declared, s := r.Declare(v, d, planned.Count); {
		case s.IsOpen():
			r.declared, r.changed[d.Name] = append(r.declared, declared), s
		case planned.Action != core.ActionNone:
			return core.Errorf(core.CodeUnsupported, "service %q cannot be rehearsed: %s", d.Name, s.Failure.Message).
				WithHint("rehearse the other services without it")
		}
	}
	return nil
}

// tamedSet returns the part of the change that the sandbox can run; for a drill, nothing.
func (r *run) tamedSet(plan drill.Plan) core.Set {
	if r.Change == nil {
		return core.Set{}
	}

	set := r.Change.Set
	set.Services, set.Addresses = nil, nil
	for _, d := range r.declared {
		isAbsent := plan[d.Name] != nil && !plan[d.Name].IsOpen()
		if isAbsent && r.planned(d.Name).Action == core.ActionNone {
			continue
		}

		d.Spec = plan.TameSpec(r.Drivers, d.Spec, r.users[d.Name])
		set.Services = append(set.Services, d)
	}
	return set
}

func asAdmin(ctx context.Context) context.Context {
	return identity.WithCaller(ctx, identity.Caller{Principal: drill.Meta.Principal, Role: core.AccessAdmin})
}

func changeOf(set core.Set) deploy.Change {
	return deploy.Change{Meta: drill.Meta.WithVerb(core.VerbServiceApply), Set: set, Reason: "rehearsal"}
}

func (r *run) importArtifacts(ctx context.Context, set *core.Set) error {
	for _, d := range set.Services {
		file, err := os.Open(r.ArtifactFile(&d.Spec))
		if errors.Is(err, os.ErrNotExist) {
			continue
		}
		if err != nil {
			return err
		}

		r.say("loading the artifact of " + d.Name)
		err = r.Artifacts.ImportPinned(ctx, d.Spec.Compute.Driver, d.Spec.Artifact.Digest, file)
		if err := errors.Join(err, file.Close(), os.Remove(file.Name())); err != nil {
			return fmt.Errorf("the artifact of %s: %w", d.Name, err)
		}
	}
	return nil
}

// follow waits for rollouts, and then checks services. It reports whether none has failed.
func (r *run) follow(
	ctx context.Context, step *core.RehearsalStep, stage string, began time.Time, rollouts, services []string,
) (bool, error) {
	err := until(ctx, func() bool {
		var doing []string
		doing, step.Services = inspectRollouts(r.State.View(), rollouts)
		if len(doing) > 0 {
			r.say(stage + english.Some(doing, 3))
		}
		return len(doing) == 0 || len(step.Services) > 0
	})
	step.Took = since(began)
	for i, failed := range step.Services { // a remark may name the cause
		step.Services[i].Notes = r.described(failed.Service).Notes
	}
	if err != nil || len(step.Services) > 0 {
		return false, err
	}

	plan := r.currentPlan(services)
	_, err = r.examine(ctx, plan, "after "+stage, func(all []core.ServiceDrill) {
		for i := range all {
			all[i].ServedAfter = 0 // the step has the time
		}
		step.Services = all
	})
	return describeFailed(plan) == "", err
}

func inspectRollouts(v *state.View, ids []string) (doing []string, failed []core.ServiceDrill) {
	var crashing []core.ServiceDrill
	for _, id := range ids {
		rollout, _ := state.Rollouts.Get(v, id)
		asFailed := core.ServiceDrill{
			Service: rollout.Service, Revision: rollout.To, Outcome: core.DrillFailed,
			Failure: cmp.Or(rollout.Failure, &core.Failure{Message: cmp.Or(rollout.AbortAsked, rollout.Phase.String())}),
		}

		switch task := failedRollbackTask(v, id); {
		case task != nil && rollout.Kind == core.RolloutRollback:
			asFailed.Failure = task
			failed = append(failed, asFailed)
		case rollout.AbortAsked != "" || rollout.Phase > core.RolloutSucceeded:
			failed = append(failed, asFailed)
		case rollout.Phase != core.RolloutSucceeded:
			doing = append(doing, rollout.Service+" is "+rollout.Phase.String())
			if rollout.Repeats != nil && rollout.Repeats.Count >= maxFailures {
				crashing = append(crashing, asFailed)
			}
		}
	}

	// The planner would try for minutes, which is of use only if another rollout can be the cause.
	if len(crashing) == len(ids) {
		return doing, crashing
	}
	return doing, failed
}

// failedRollbackTask returns the failure of a task on_rollback, or nil. Its rollout succeeds all the same.
func failedRollbackTask(v *state.View, rollout string) *core.Failure {
	for _, run := range state.TaskRuns.All(v) {
		hasFailed := run.State.Over() && run.State != core.TaskSucceeded
		if hasFailed && run.Rollout == rollout && run.When == core.TaskOnRollback {
			result := run.Result()
			return &core.Failure{Message: "task " + run.Task + ": " + result.Message, Logs: result.Logs}
		}
	}
	return nil
}

// described returns a service with the remarks of the current step.
func (r *run) described(name string) *drill.Service {
	return cmp.Or(r.changed[name], r.plan[name], &drill.Service{})
}

// currentPlan returns a plan with the revisions that serve now. The other services of the drill stay untested.
func (r *run) currentPlan(services []string) drill.Plan {
	plan, v := drill.Plan{}, r.State.View()
	for name, s := range r.plan {
		plan[name] = s
	}
	for _, name := range services {
		svc, _ := state.Services.Get(v, name)
		revision, _ := state.Revisions.Get(v, core.RevisionID(name, svc.Active))
		s := &drill.Service{ServiceDrill: core.ServiceDrill{Service: name, Revision: svc.Active}, Spec: revision.Spec}
		s.IsEmpty = r.plan[name] != nil && r.plan[name].IsEmpty
		described := r.described(name)
		s.Notes, s.Borrowed = slices.Clone(described.Notes), described.Borrowed
		if svc.Count == 0 {
			s.Skip("it is scaled to 0")
		}
		plan[name] = s
	}
	return plan
}

// rollBack undoes the rollouts of the change that have replaced a revision. The data stays as it is.
func (r *run) rollBack(ctx context.Context, rollouts []string) (begun []string, err error) {
	for _, id := range rollouts {
		rollout, _ := state.Rollouts.Get(r.State.View(), id)
		isBegun := slices.ContainsFunc(begun, func(id string) bool { return strings.HasPrefix(id, rollout.Service+"/") })
		onlyCatchesUp := slices.ContainsFunc(r.Change.Plan.Services, func(p core.ServicePlan) bool {
			return p.Service == rollout.Service && p.From == p.To
		})
		if rollout.From == 0 || isBegun || onlyCatchesUp {
			continue
		}

		var applied core.Applied
		switch old, hasAdopted := r.withAdoptedVolumes(&rollout, rollouts); {
		case hasAdopted:
			applied, err = r.Engine.SubmitPinned(asAdmin(ctx), changeOf(old))
		case rollout.Environment != nil:
			applied, err = r.api.RollbackEnvironment(ctx, client.Write{}, rollout.Environment.Name)
		default:
			applied, err = r.api.Rollback(ctx, client.Write{}, rollout.Service, rollout.From)
		}
		if err != nil {
			return nil, err
		}
		begun = append(begun, applied.Rollouts...)
	}
	return begun, nil
}

// withAdoptedVolumes returns the revisions that a rollout and those of its environment have replaced, and whether one
// had a source that is now adopted. Then a rollback is refused, and an operator applies them with the adopted volumes.
func (r *run) withAdoptedVolumes(first *core.Rollout, rollouts []string) (old core.Set, hasAdopted bool) {
	v := r.State.View()
	for _, id := range rollouts {
		rollout, _ := state.Rollouts.Get(v, id)
		a, b := first.Environment, rollout.Environment
		isTogether := id == first.ID() || a != nil && b != nil && a.Name == b.Name
		if !isTogether || rollout.From == 0 {
			continue
		}

		revision, _ := state.Revisions.Get(v, core.RevisionID(rollout.Service, rollout.From))
		d := core.Declared{Name: rollout.Service, KeepCount: true, Spec: revision.Spec}
		d.Spec.Volumes = slices.Clone(d.Spec.Volumes)
		for i, volume := range d.Spec.Volumes {
			successor, isAdopted := state.SuccessorOf(v, d.Name, &volume)
			if !isAdopted {
				continue
			}

			hasAdopted, d.Spec.Volumes[i].Name, d.Spec.Volumes[i].Source = true, successor.Name, ""
			if successor.Service != d.Name {
				d.Spec.Volumes[i].From = successor.Service
			}
			s := *r.plan[d.Name]
			s.Note("`instar rollback` is refused after an adoption, so the old version was applied with adopt")
			r.changed[d.Name] = &s
		}
		old.Services = append(old.Services, d)
	}
	return old, hasAdopted
}
