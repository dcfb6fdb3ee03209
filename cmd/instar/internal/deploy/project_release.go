package deploy

import (
	"fmt"
	"slices"
	"strings"

	"github.com/urfave/cli/v2"

	"github.com/instarhq/instar/cmd/instar/internal/ui/table"
	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/api/client"
)

// sayVersions ends the release of a project: what each service runs now, and the command that takes the project back.
func (u commands) sayVersions(c *cli.Context, api *client.Client, set *core.Set, plan *core.Plan) {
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
		u.Say("  %s: %s (%s)\n", d.Name, table.Clean(version), describeOutcome(planned, &v.Service))

		if planned.From != 0 && v.Service.Revision != planned.From {
			back = slices.Insert(back, 0, fmt.Sprintf("instar rollback %s -to %d", d.Name, planned.From))
		}
	}

	if len(back) > 0 {
		u.Say("to take the project back (its data stays as it is): %s\n", strings.Join(back, " && "))
	}
}

func describeOutcome(planned *core.ServicePlan, now *core.Service) string {
	switch {
	case now.Revision != now.Active:
		return "its rollout continues"
	case now.Active != planned.To:
		return "NOT released"
	case now.Active == planned.From:
		return "unchanged"
	}
	return "released"
}

// inReleaseOrder returns the services of a set, each after its dependencies; none unless they are one project.
func inReleaseOrder(set *core.Set) (ordered []*core.Declared) {
	seen := map[string]bool{}
	var add func(name string)
	add = func(name string) {
		d := findDeclared(set, name)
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
