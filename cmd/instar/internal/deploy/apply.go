package deploy

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"github.com/urfave/cli/v2"

	"github.com/instarhq/instar/cmd/instar/internal/connect"
	"github.com/instarhq/instar/cmd/instar/internal/declaration"
	"github.com/instarhq/instar/cmd/instar/internal/follow"
	"github.com/instarhq/instar/cmd/instar/internal/secretsource"
	"github.com/instarhq/instar/cmd/instar/internal/ui"
	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/api/client"
	"github.com/instarhq/instar/core/spec"
	"github.com/instarhq/instar/sdk/kit/english"
)

func sourceFlags() []cli.Flag { return slices.Concat(declaration.Flags(), composeFlags()) }

func (u commands) applyCommand() *cli.Command {
	return &cli.Command{
		Name: "apply", Usage: "declare services, and wait for their rollouts", ArgsUsage: "FILE|DIR…",
		Description: "Shows the changes, asks for confirmation, and follows the rollouts until the new revisions " +
			"serve. If a rollout fails,\n" +
			"the exit code is 1 and the previous revision keeps serving.\n\n" +
			"It also reads the files of Docker Compose, with compose.instar.hcl beside them. " +
			"Your Docker or Podman builds the images\nthat have a build, and only their changes are uploaded.\n\n" +
			"Example:\n  instar apply shop.hcl -var version=2\n  instar apply compose.yaml -prune",
		Flags: append(sourceFlags(), append(follow.RolloutFlags(),
			&cli.BoolFlag{Name: "yes", Aliases: []string{"y", "auto-approve"}, Usage: "do not ask"},
			uploadFlag(), noBuildFlag(), rehearseFlag(), pruneFlag(), ui.ReasonFlag())...),
		Action: connect.Action(u.apply),
	}
}

func (u commands) planCommand() *cli.Command {
	return &cli.Command{
		Name: "plan", Usage: "show what apply would change, and why", ArgsUsage: "FILE|DIR…",
		Description: "Exit code 0: no change, 2: changes, 1: error. A service keeps its number of instances if its " +
			"declaration has no count.\n" +
			"It builds the same images as apply, because a plan compares their digests.\n" +
			"-o markdown prints the plan, or its error, for a comment on a merge request.\n\nExample:\n" +
			"  instar plan shop.hcl -var version=2",
		Flags: append(sourceFlags(), uploadFlag(), noBuildFlag(), pruneFlag(), &cli.StringFlag{
			Name: "reason", Usage: "the reason that apply will have: policies may require one",
		}), Action: connect.Action(u.plan),
	}
}

func (u commands) validateCommand() *cli.Command {
	return &cli.Command{
		Name: "validate", Usage: "check declarations without applying them", ArgsUsage: "FILE|DIR…",
		Description: "Without a reachable daemon, it does not check the attributes of driver blocks, and says so.\n\n" +
			"Example:\n  instar validate shop.hcl",
		Flags: sourceFlags(), Action: u.validate,
	}
}

func (u commands) validate(c *cli.Context) error {
	schemas, reached := spec.Schemas(nil), error(nil)
	if api, err := connect.Client(c); err == nil {
		drivers, err := declaration.FetchDrivers(c.Context, api)
		if err == nil {
			schemas = drivers
		}
		reached = err
	}
	project, err := u.findCompose(c)
	if err != nil {
		return err
	}

	var set core.Set
	if project != nil {
		set, err = project.validate(c, schemas)
	} else {
		set, err = declaration.Evaluate(u.UI, c, schemas)
	}
	if err != nil {
		return err
	}
	return u.Show(c, set, func() error {
		u.Say("%s %s, %s\n", u.Style.Good("valid:"), english.Count(len(set.Services), "service"),
			english.Count(len(set.Configs), "config"))
		if schemas == nil {
			u.Say("%s the attributes of driver blocks were not checked: %v\n", u.Style.Warn("but:"), reached)
		}
		return nil
	})
}

func (u commands) plan(c *cli.Context, api *client.Client) error {
	set, plan, err := u.planned(c, api, u.newUploader(api))
	if err != nil {
		return err
	}
	if ui.IsMarkdown(c) {
		u.PrintMarkdown(spec.PlanMarkdown(&plan, nil))
	} else if err := u.Show(c, plan, func() error { return u.PrintPlan(&plan) }); err != nil {
		return err
	}
	if err := ui.RefusedPlan(&plan); err != nil {
		return err
	}
	if plan.Changes() || len(set.Drops) > 0 {
		return ui.ErrChanges
	}
	return nil
}

func (u commands) planned(c *cli.Context, api *client.Client, uploads *uploader) (core.Set, core.Plan, error) {
	drivers, err := declaration.FetchDrivers(c.Context, api)
	if err != nil {
		return core.Set{}, core.Plan{}, err
	}
	project, err := u.findCompose(c)
	if err != nil {
		return core.Set{}, core.Plan{}, err
	}

	if project != nil {
		set, err := project.read(c, drivers, uploads)
		if err != nil {
			return set, core.Plan{}, err
		}
		set, plan, err := u.planSet(c, api, uploads, set)
		if err == nil && project.RepeatOneShots(&set, &plan) != nil {
			set, plan, err = u.planSet(c, api, uploads, set)
		}
		project.explainRefusal(c, err)
		project.addWarnings(c, &set, &plan)
		return set, plan, err
	}

	set, err := declaration.Evaluate(u.UI, c, drivers)
	if err != nil {
		return set, core.Plan{}, err
	}
	if err := uploads.buildAll(c, &set, nil); err != nil {
		return set, core.Plan{}, err
	}
	return u.planSet(c, api, uploads, set)
}

// planSet gives a set its secrets and uploads, and returns it with its plan.
func (u commands) planSet(
	c *cli.Context, api *client.Client, uploads *uploader, set core.Set,
) (core.Set, core.Plan, error) {
	if err := readSecrets(c.Context, &set); err != nil {
		return set, core.Plan{}, err
	}
	if c.Bool("upload") {
		if err := uploads.uploadAll(c.Context, &set); err != nil {
			return set, core.Plan{}, err
		}
	}

	var plan core.Plan
	send := func() (err error) {
		plan, err = api.PlanFor(c.Context, c.String("reason"), set)
		for i := range plan.Services {
			plan.Services[i].Origin = cmp.Or(uploads.origins[plan.Services[i].Service], plan.Services[i].Origin)
		}
		return err
	}
	err := uploads.request(c.Context, &set, false, send)
	if !core.IsConflict(err) {
		return set, plan, err
	}
	waited, waitErr := u.untilDeleted(c, api, &set)
	switch {
	case waitErr != nil:
		return set, plan, waitErr
	case !waited:
		return set, plan, err
	}
	err = uploads.request(c.Context, &set, false, send)
	return set, plan, err
}

func (u commands) apply(c *cli.Context, api *client.Client) error {
	if c.Bool("prune") && c.Bool("detach") {
		return ui.Usage("-prune waits for the rollouts, so it cannot be used with -detach")
	}

	uploads := u.newUploader(api)
	set, plan, err := u.planned(c, api, uploads)
	if err != nil {
		return err
	}
	if !ui.ForPrograms(c) {
		if err := u.PrintPlan(&plan); err != nil {
			return err
		}
	}
	if c.Bool("rehearse") {
		return u.rehearse(c, api, uploads, set, &plan)
	}
	hasChanges := plan.Changes() || len(set.Drops) > 0
	if hasChanges && ui.RefusedPlan(&plan) == nil { // otherwise the daemon refuses, and records that
		if err := u.Confirm(c, "Apply?"); err != nil {
			return err
		}
	}
	expect := map[string]uint64{}
	for i := range plan.Services {
		expect[plan.Services[i].Service] = plan.Services[i].Seq
	}
	write := connect.Write(c)
	var applied core.Applied
	send := func() (err error) {
		applied, err = api.Apply(c.Context, write, set, expect)
		return err
	}
	err = uploads.request(c.Context, &set, true, send)
	if core.IsConflict(err) {
		waited, waitErr := u.untilRolledBack(c, api, &plan)
		switch {
		case waitErr != nil:
			return waitErr
		case waited:
			err = uploads.request(c.Context, &set, true, send)
		}
	}
	if err != nil {
		return err
	}
	err = follow.Applied(u.UI, c, api, applied, "applied", follow.AsPlanned(&plan))
	u.reportUnwell(c, api, &plan)
	if len(applied.Rollouts) > 0 && !c.Bool("detach") && !ui.ForPrograms(c) {
		defer u.sayVersions(c, api, &set, &plan, applied.Rollouts)
	}
	if err != nil || c.Bool("detach") {
		return err
	}
	if err := u.prune(c, api, &set); err != nil {
		return err
	}
	return u.awaitHolders(c, api, &plan)
}

// readSecrets reads the values of secrets that a set takes from files, commands or Vault.
func readSecrets(ctx context.Context, set *core.Set) error {
	for i := range set.Secrets {
		d := &set.Secrets[i]
		if d.From == nil {
			continue
		}
		var err error
		d.Value, err = secretsource.Read(ctx, d.From)
		if err != nil {
			return ui.Failed("secret %q: %v", d.Name, err)
		}
		if len(d.Value) == 0 {
			return ui.Failed("secret %q: its value is empty", d.Name)
		}
	}
	return nil
}

// untilRolledBack waits for rollouts of the plan's services that are rolling back, because no other rollout can start
// before. waited reports whether there were any.
func (u commands) untilRolledBack(c *cli.Context, api *client.Client, plan *core.Plan) (waited bool, err error) {
	for i := range plan.Services {
		v, err := api.Service(c.Context, plan.Services[i].Service, 0)
		switch {
		case core.IsNotFound(err), err == nil && (v.Rollout == nil || v.Rollout.Rollout.Phase != core.RolloutRollingBack):
			continue
		case err != nil:
			return waited, err
		}
		waited = true
		r := v.Rollout.Rollout
		err = follow.Until(u.UI, c, func(ctx context.Context) (string, error) {
			now, err := api.Rollout(ctx, r.ID())
			if err != nil || now.Rollout.Phase.Over() {
				return "", err
			}
			return fmt.Sprintf("rollout %s is rolling back to revision %d: waiting until it is over", r.ID(), r.From), nil
		})
		if err != nil {
			return waited, err
		}
	}
	return waited, nil
}

// untilDeleted waits for services of the set that are being deleted, because they are created again. waited reports
// whether there were any.
func (u commands) untilDeleted(c *cli.Context, api *client.Client, set *core.Set) (waited bool, err error) {
	for i := range set.Services {
		name := set.Services[i].Name
		v, err := api.Service(c.Context, name, 0)
		switch {
		case core.IsNotFound(err), err == nil && !v.Service.Deleting:
			continue
		case err != nil:
			return waited, err
		}
		waited = true
		if err := follow.Until(u.UI, c, follow.Deleted(api, name)); err != nil {
			return waited, err
		}
	}
	return waited, nil
}
