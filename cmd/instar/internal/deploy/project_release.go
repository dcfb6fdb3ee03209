package deploy

import (
	"fmt"
	"slices"
	"strings"

	"github.com/urfave/cli/v2"

	"github.com/instarhq/instar/cmd/instar/internal/ui/table"
	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/api/client"
	"github.com/instarhq/instar/core/decide/undo"
	"github.com/instarhq/instar/core/platform/compose"
)

// sayVersions ends the release of a project: what each service runs now, and the command that takes the project back.
func (u commands) sayVersions(c *cli.Context, api *client.Client, set *core.Set, plan *core.Plan, rollouts []string) {
	members := inReleaseOrder(set)
	if len(members) == 0 || c.Err() != nil {
		return
	}

	u.Say("\nproject %s has now:\n", members[0].Spec.Project)
	var back []string
	for _, d := range members {
		i := slices.IndexFunc(plan.Services, func(sp core.ServicePlan) bool { return sp.Service == d.Name })
		v, err := api.Service(c.Context, d.Name, 0)
		if err != nil || i < 0 {
			u.Say("  %s: unknown: %v\n", d.Name, err)
			continue
		}

		planned, active := &plan.Services[i], v.Service.Active
		version := "no revision"
		if active != 0 {
			revision, _ := api.Revision(c.Context, d.Name, active) // without it, the number must do
			version = fmt.Sprintf("revision %d, %s", active, revision.Spec.Artifact.Source)
		}
		r := findRollout(rollouts, &v)
		u.Say("  %s: %s (%s)\n", d.Name, table.Clean(version), describeOutcome(planned, &v.Service, r))

		if r != nil && undo.Goal(r) != 0 && v.Service.Revision != r.From {
			back = slices.Insert(back, 0, undo.CommandWithGoal(r))
		}
	}

	if len(back) > 0 {
		u.Say("to take the project back (its data stays as it is): %s\n", strings.Join(back, " && "))
	}
}

// findRollout returns the newest rollout of a service if it is a part of this release, and otherwise nil.
func findRollout(ids []string, v *core.ServiceView) *core.Rollout {
	if v.Rollout == nil || !slices.Contains(ids, v.Rollout.Rollout.ID()) {
		return nil
	}
	return &v.Rollout.Rollout
}

// describeOutcome compares a service with its plan. r is the result of findRollout.
func describeOutcome(planned *core.ServicePlan, now *core.Service, r *core.Rollout) string {
	switch {
	case r != nil && !r.Phase.Done():
		return "its rollout continues"
	case r == nil && now.Revision != planned.To:
		return "changed by another command"
	case now.Active != planned.To:
		return "NOT released"
	case r == nil, r.To != planned.To:
		return "unchanged"
	case r.Phase == core.RolloutFailed:
		return "its rollout has FAILED"
	case r.Result() == core.ResultBroken:
		return "released, and FAILS most requests"
	case r.Result() == core.ResultDoubtful:
		return "released, with a warning"
	}
	return "released"
}

// inReleaseOrder returns the services of a set, each after its dependencies; none unless they are one project.
func inReleaseOrder(set *core.Set) (ordered []*core.Declared) {
	seen := map[string]bool{}
	var add func(name string)
	add = func(name string) {
		d := compose.FindDeclared(set, name)
		if d == nil || seen[name] {
			return
		}
		seen[name] = true
		for _, dependency := range d.Spec.DependsOn {
			add(dependency)
		}
		ordered = append(ordered, d)
	}

	for _, d := range set.Services {
		if d.Spec.Project != "" {
			add(d.Name)
		}
	}
	ordered = slices.DeleteFunc(ordered, func(d *core.Declared) bool { return d.Spec.Project == "" })
	if slices.ContainsFunc(ordered, func(d *core.Declared) bool { return d.Spec.Project != ordered[0].Spec.Project }) {
		return nil
	}
	return ordered
}
