package main

import (
	"cmp"
	"fmt"
	"os"
	"slices"

	"github.com/urfave/cli/v2"

	"github.com/instarhq/instar/cmd/instar/table"
	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/api/client"
	"github.com/instarhq/instar/core/spec"
)

// readSources evaluates the source blocks in the files that the command line names.
func (u *ui) readSources(c *cli.Context) (declared []core.DeclaredSource, _ error) {
	if !c.Args().Present() {
		return nil, usage("expected a file or directory with declarations").withHint("%s source.hcl", c.Command.HelpName)
	}
	variables, err := variablesOf(c)
	if err != nil {
		return nil, err
	}
	files, diags := spec.Load(c.Args().Slice())
	if !diags.HasErrors() {
		declared, diags = files.GitSources(spec.Options{Variables: variables, VarFiles: c.StringSlice("var-file"), Environ: os.Environ()})
	}
	if len(diags) > 0 {
		if err := u.diagnose(c, files, diags); err != nil {
			return nil, err
		}
	}
	switch {
	case diags.HasErrors():
		return nil, &exitError{code: exitFailed}
	case len(declared) == 0:
		return nil, usage("the files declare no source").withHint(`source "git" "prod" { url = "https://…" }`)
	}
	return declared, nil
}

// planSources returns the declared sources and their plans. It prints the plans for people.
func (u *ui) planSources(c *cli.Context, api *client.Client) ([]core.DeclaredSource, []core.SourcePlan, error) {
	declared, err := u.readSources(c)
	if err != nil {
		return nil, nil, err
	}
	plans := make([]core.SourcePlan, len(declared))
	for i := range declared {
		if plans[i], err = api.PlanSource(c.Context, declared[i]); err == nil && !machine(c) {
			err = u.printSourcePlan(&plans[i])
		}
		if err != nil {
			return nil, nil, err
		}
	}
	return declared, plans, nil
}

func (u *ui) printSourcePlan(p *core.SourcePlan) error {
	actions := map[core.Action]string{core.ActionNone: "no change", core.ActionCreate: "new", core.ActionUpdate: "changed"}
	say(u.out, "%s   %s\n", u.style.Bold(fmt.Sprintf("source %q", p.Source)), actions[p.Action])
	u.printDiff(p.Diff)
	if p.Commit != nil {
		say(u.out, "the branch is at commit %s: %s\n", p.Commit.Short(), table.Clean(p.Commit.Subject))
	}
	if p.Plan == nil {
		say(u.out, "%s the branch cannot be applied now:\n", u.style.Bad("!"))
		u.printIndented(p.Error)
		return nil
	}
	for _, service := range p.Prunes {
		say(u.out, "%s   %s\n", u.style.Bold(fmt.Sprintf("service %q", service)), u.style.Bad("will be deleted"))
	}
	if p.Action == core.ActionNone && p.Plan.Changes() {
		say(u.out, "the cluster differs from the branch; `instar source sync %s` makes these changes:\n", p.Source)
	}
	return u.printPlan(p.Plan)
}

func (u *ui) sourcePlan(c *cli.Context, api *client.Client) error {
	_, plans, err := u.planSources(c, api)
	if err != nil {
		return err
	}
	if err := u.show(c, plans, func() error { return nil }); err != nil {
		return err
	}
	switch {
	case slices.ContainsFunc(plans, func(p core.SourcePlan) bool { return p.Plan == nil || p.Plan.Refused() }):
		return &exitError{code: exitFailed}
	case slices.ContainsFunc(plans, func(p core.SourcePlan) bool {
		return p.Action != core.ActionNone || p.Plan.Changes() || len(p.Prunes) > 0
	}):
		return errChanges
	}
	return nil
}

func (u *ui) sourceApply(c *cli.Context, api *client.Client) error {
	declared, plans, err := u.planSources(c, api)
	if err != nil {
		return err
	}
	if slices.ContainsFunc(plans, func(p core.SourcePlan) bool { return p.Action != core.ActionNone }) {
		if err := u.agreed(c, "Apply?"); err != nil {
			return err
		}
	}
	for _, d := range declared {
		if _, err := api.PutSource(c.Context, client.Write{Reason: c.String("reason")}, d); err != nil {
			return err
		}
	}
	for _, d := range declared {
		err = cmp.Or(err, u.followSource(c, api, d.Name))
	}
	return err
}
