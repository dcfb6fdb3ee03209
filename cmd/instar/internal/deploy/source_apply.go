package deploy

import (
	"cmp"
	"fmt"
	"os"
	"slices"

	"github.com/urfave/cli/v2"

	"github.com/instarhq/instar/cmd/instar/internal/connect"
	"github.com/instarhq/instar/cmd/instar/internal/declaration"
	"github.com/instarhq/instar/cmd/instar/internal/ui"
	"github.com/instarhq/instar/cmd/instar/internal/ui/table"
	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/api/client"
	"github.com/instarhq/instar/core/spec"
)

// readSources evaluates the source blocks in the files that the command line names.
func (u commands) readSources(c *cli.Context) (declared []core.DeclaredSource, _ error) {
	if !c.Args().Present() {
		return nil, ui.Usage("expected a file or directory with declarations").WithHint("%s source.hcl", c.Command.HelpName)
	}
	variables, err := declaration.Variables(c)
	if err != nil {
		return nil, err
	}
	files, diags := spec.Load(c.Args().Slice())
	if !diags.HasErrors() {
		declared, diags = files.GitSources(spec.Options{
			Variables: variables, VarFiles: c.StringSlice("var-file"), Environ: os.Environ(),
		})
	}
	if len(diags) > 0 {
		if err := u.Diagnose(c, files, diags); err != nil {
			return nil, err
		}
	}
	switch {
	case diags.HasErrors():
		return nil, ui.ErrReported
	case len(declared) == 0:
		return nil, ui.Usage("the files declare no source").WithHint(`source "git" "prod" { url = "https://…" }`)
	}
	return declared, nil
}

// planSources returns the declared sources and their plans. It prints the plans for people.
func (u commands) planSources(c *cli.Context, api *client.Client) ([]core.DeclaredSource, []core.SourcePlan, error) {
	declared, err := u.readSources(c)
	if err != nil {
		return nil, nil, err
	}
	plans := make([]core.SourcePlan, len(declared))
	for i := range declared {
		plans[i], err = api.PlanSource(c.Context, declared[i])
		if err == nil && !ui.ForPrograms(c) {
			err = u.printSourcePlan(&plans[i])
		}
		if err != nil {
			return nil, nil, err
		}
	}
	return declared, plans, nil
}

func (u commands) printSourcePlan(p *core.SourcePlan) error {
	actions := map[core.Action]string{core.ActionNone: "no change", core.ActionCreate: "new", core.ActionUpdate: "changed"}
	u.Say("%s   %s\n", u.Style.Bold(fmt.Sprintf("source %q", p.Source)), actions[p.Action])
	u.PrintDiff(p.Diff)
	if p.Commit != nil {
		u.Say("the branch is at commit %s: %s\n", p.Commit.Short(), table.Clean(p.Commit.Subject))
	}
	if p.Plan == nil {
		u.Say("%s the branch cannot be applied now:\n", u.Style.Bad("!"))
		u.printIndented(p.Error)
		return nil
	}
	for _, note := range p.Notes {
		u.Say("%s %s\n", u.Style.Warn("!"), table.Clean(note))
	}
	for _, service := range p.Prunes {
		u.Say("%s   %s\n", u.Style.Bold(fmt.Sprintf("service %q", service)), u.Style.Bad("will be deleted"))
	}
	if len(p.Prunes) > 0 {
		u.Say("a deleted service loses its instances and routes; its volumes stay\n")
	}
	if p.Action == core.ActionNone && p.Plan.Changes() {
		u.Say("the cluster differs from the branch; `instar source sync %s` makes these changes:\n", p.Source)
	}
	return u.PrintPlan(p.Plan)
}

func (u commands) sourcePlan(c *cli.Context, api *client.Client) error {
	_, plans, err := u.planSources(c, api)
	if err != nil {
		return err
	}
	if err := u.Show(c, plans, func() error { return nil }); err != nil {
		return err
	}
	switch {
	case slices.ContainsFunc(plans, func(p core.SourcePlan) bool { return p.Plan == nil || p.Plan.Refused() }):
		return ui.ErrReported
	case slices.ContainsFunc(plans, func(p core.SourcePlan) bool {
		return p.Action != core.ActionNone || p.Plan.Changes() || len(p.Prunes) > 0
	}):
		return ui.ErrChanges
	}
	return nil
}

func (u commands) sourceApply(c *cli.Context, api *client.Client) error {
	declared, plans, err := u.planSources(c, api)
	if err != nil {
		return err
	}
	if slices.ContainsFunc(plans, func(p core.SourcePlan) bool { return p.Action != core.ActionNone }) {
		if err := u.Confirm(c, "Apply?"); err != nil {
			return err
		}
	}
	for _, d := range declared {
		if _, err := api.PutSource(c.Context, connect.Write(c), d); err != nil {
			return err
		}
	}
	for _, d := range declared {
		err = cmp.Or(err, u.followSource(c, api, d.Name))
	}
	return err
}
