package main

import (
	"context"
	"os"
	"strings"

	"github.com/hashicorp/hcl/v2"
	"github.com/urfave/cli/v2"

	"github.com/instarhq/instar/cmd/instar/table"
	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/api/client"
	"github.com/instarhq/instar/core/spec"
)

// specFlags are the flags of commands that read declarations.
func specFlags() []cli.Flag {
	return []cli.Flag{
		&cli.StringSliceFlag{Name: "var", Usage: "set a variable: -var version=2 (may be repeated)"},
		&cli.StringSliceFlag{Name: "var-file", Usage: "read variables from a file (may be repeated)"},
	}
}

func (u *ui) applyCommand() *cli.Command {
	return &cli.Command{
		Name: "apply", Usage: "declare services, and wait for their rollouts", ArgsUsage: "FILE|DIR…",
		Description: "Shows the changes, asks for confirmation, and follows the rollouts until the new revisions serve. If a rollout fails,\n" +
			"the exit code is 1 and the previous revision keeps serving.\n\n" +
			"Example:\n  instar apply shop.hcl -var version=2",
		Flags: append(specFlags(), append(waitFlags(),
			&cli.BoolFlag{Name: "yes", Aliases: []string{"y", "auto-approve"}, Usage: "do not ask"},
			reasonFlag())...),
		Action: connected(u.apply),
	}
}

func (u *ui) planCommand() *cli.Command {
	return &cli.Command{
		Name: "plan", Usage: "show what apply would change, and why", ArgsUsage: "FILE|DIR…",
		Description: "Exit code 0: no change, 2: changes, 1: error. A service keeps its number of instances if its declaration has no count.\n" +
			"-o markdown prints the plan, or its error, for a comment on a merge request.\n\nExample:\n  instar plan shop.hcl -var version=2",
		Flags: append(specFlags(), &cli.StringFlag{Name: "reason", Usage: "the reason that apply will have: policies may require one"}), Action: connected(u.plan),
	}
}

func (u *ui) validateCommand() *cli.Command {
	return &cli.Command{
		Name: "validate", Usage: "check declarations without applying them", ArgsUsage: "FILE|DIR…",
		Description: "Without a reachable daemon, it does not check the attributes of driver blocks, and says so.\n\n" +
			"Example:\n  instar validate shop.hcl",
		Flags: specFlags(), Action: u.validate,
	}
}

// published finds driver descriptions that the cluster has published.
type published []core.DriverView

// Driver implements spec.Schemas.
func (p published) Driver(kind core.DriverKind, name string) (core.Driver, bool) {
	for i := range p {
		if p[i].Driver.Kind == kind && p[i].Driver.Name == name {
			return p[i].Driver, true
		}
	}
	return core.Driver{}, false
}

// fetchDrivers reads every page of the published drivers.
func fetchDrivers(ctx context.Context, c *client.Client) (published, error) {
	return fetchAll(ctx, c.Drivers, client.List{})
}

// evaluate reads the declarations that the command line names. Without schemas, driver blocks are not checked.
func (u *ui) evaluate(c *cli.Context, schemas spec.Schemas) (core.Set, error) {
	if !c.Args().Present() {
		return core.Set{}, usage("expected a file or directory with declarations").withHint("instar %s shop.hcl", c.Command.Name)
	}
	variables, err := variablesOf(c)
	if err != nil {
		return core.Set{}, err
	}
	sources, diags := spec.Load(c.Args().Slice())
	var set core.Set
	if !diags.HasErrors() {
		var more hcl.Diagnostics
		set, more = sources.Evaluate(spec.Options{
			Variables: variables, VarFiles: c.StringSlice("var-file"), Environ: os.Environ(), Schemas: schemas,
		})
		diags = append(diags, more...)
	}
	if len(diags) > 0 {
		if err := u.diagnose(c, sources, diags); err != nil {
			return set, err
		}
	}
	if diags.HasErrors() {
		return set, &exitError{code: exitFailed}
	}
	return set, nil
}

// variablesOf reads the flags -var.
func variablesOf(c *cli.Context) (map[string]string, error) {
	variables := map[string]string{}
	for _, v := range c.StringSlice("var") {
		name, value, ok := strings.Cut(v, "=")
		if !ok {
			return nil, usage("-var %q has no value", v).withHint("write -var NAME=VALUE")
		}
		variables[name] = value
	}
	return variables, nil
}

// diagnose prints diagnostics with file, line and caret, or as JSON.
func (u *ui) diagnose(c *cli.Context, sources *spec.Sources, diags hcl.Diagnostics) error {
	var text strings.Builder
	color, width := u.style.Color, terminalWidth()
	if machine(c) {
		color, width = false, 0
	}
	if err := spec.Format(&text, diags, sources.Files(), color, width); err != nil {
		return err
	}
	switch {
	case !machine(c):
	case !diags.HasErrors():
		u.result.warnings = append(u.result.warnings, spec.Diagnostics(diags)...)
	case isMarkdown(c):
		u.printMarkdown(spec.ErrorMarkdown(text.String()))
	default:
		u.result.warnings = nil
		return u.emit(map[string]any{"diagnostics": spec.Diagnostics(diags)})
	}
	say(u.err, "%s", u.style.Own(text.String())) // Format has replaced the control characters of the files
	return nil
}

// printMarkdown prints the only text of instar plan -o markdown.
func (u *ui) printMarkdown(text string) {
	u.result.isTaken = true
	say(u.out, "%s", text)
}

func (u *ui) validate(c *cli.Context) error {
	schemas, reached := spec.Schemas(nil), error(nil)
	if api, err := connect(c); err == nil {
		drivers, err := fetchDrivers(c.Context, api)
		if err == nil {
			schemas = drivers
		}
		reached = err
	}
	set, err := u.evaluate(c, schemas)
	if err != nil {
		return err
	}
	return u.show(c, set, func() error {
		say(u.out, "%s %s, %s\n", u.style.Good("valid:"), count(len(set.Services), "service"), count(len(set.Configs), "config"))
		if schemas == nil {
			say(u.out, "%s the attributes of driver blocks were not checked: %v\n", u.style.Warn("but:"), reached)
		}
		return nil
	})
}

// isMarkdown reports whether the command is instar plan -o markdown.
func isMarkdown(c *cli.Context) bool { return flag(c, "o") == "markdown" && c.Command.Name == "plan" }

func (u *ui) plan(c *cli.Context, api *client.Client) error {
	_, plan, err := u.planned(c, api)
	if err != nil {
		return err
	}
	if isMarkdown(c) {
		u.printMarkdown(spec.PlanMarkdown(&plan, nil))
	} else if err := u.show(c, plan, func() error { return u.printPlan(&plan) }); err != nil {
		return err
	}
	if err := refusedPlan(&plan); err != nil {
		return err
	}
	if plan.Changes() {
		return errChanges
	}
	return nil
}

// refusedPlan returns the error of a plan that a policy refuses.
func refusedPlan(plan *core.Plan) error {
	for i := range plan.Services {
		for j := range plan.Services[i].Policies {
			if v := &plan.Services[i].Policies[j]; v.Refuses() {
				return core.Errorf(core.CodeRefused, "service %q: %s", v.Service, v.Sentence()).WithHint(
					"`instar policy show %s` shows the policy; to allow an exception: `instar policy except %s %s -for 24h -reason TEXT`", v.Policy, v.Policy, v.Service)
			}
		}
	}
	return nil
}

func (u *ui) planned(c *cli.Context, api *client.Client) (core.Set, core.Plan, error) {
	drivers, err := fetchDrivers(c.Context, api)
	if err != nil {
		return core.Set{}, core.Plan{}, err
	}
	set, err := u.evaluate(c, drivers)
	if err == nil {
		err = readSecrets(c.Context, &set)
	}
	if err != nil {
		return set, core.Plan{}, err
	}
	stop := u.explainDelay(&set)
	plan, err := api.PlanFor(c.Context, c.String("reason"), set)
	stop()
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
	plan, err = api.PlanFor(c.Context, c.String("reason"), set)
	return set, plan, err
}

func (u *ui) apply(c *cli.Context, api *client.Client) error {
	set, plan, err := u.planned(c, api)
	if err != nil {
		return err
	}
	if !machine(c) {
		if err := u.printPlan(&plan); err != nil {
			return err
		}
	}
	if plan.Changes() && refusedPlan(&plan) == nil { // otherwise the daemon refuses, and records that
		if err := u.agreed(c, "Apply?"); err != nil {
			return err
		}
	}
	expect := map[string]uint64{}
	for i := range plan.Services {
		expect[plan.Services[i].Service] = plan.Services[i].Seq
	}
	write := writeOptions(c)
	stop := u.explainDelay(&set)
	applied, err := api.Apply(c.Context, write, set, expect)
	stop()
	if core.IsConflict(err) {
		waited, waitErr := u.untilRolledBack(c, api, &plan)
		switch {
		case waitErr != nil:
			return waitErr
		case waited:
			applied, err = api.Apply(c.Context, write, set, expect)
		}
	}
	if err != nil {
		return err
	}
	return u.applied(c, api, applied, "applied", asPlanned(&plan))
}

// asPlanned expects the revisions of a plan to serve.
func asPlanned(plan *core.Plan) expectation {
	revisions := map[string]int{}
	for i := range plan.Services {
		revisions[plan.Services[i].Service] = plan.Services[i].To
	}
	return func(r *core.Rollout) int {
		if revision, ok := revisions[r.Service]; ok {
			return revision
		}
		return r.To
	}
}

// applied prints the result of a change and follows its rollouts. done is what to print if there are none. want is nil if every
// rollout must succeed.
func (u *ui) applied(c *cli.Context, api *client.Client, a core.Applied, done string, want expectation) error {
	switch {
	case machine(c):
		if err := u.show(c, a, nil); err != nil {
			return err
		}
	case a.Note != "":
		say(u.out, "nothing to change: %s\n", a.Note)
	case a.Receipt.Seq == 0 && len(a.Rollouts) > 0:
		say(u.out, "nothing to change: rollout %s is already in progress\n", strings.Join(a.Rollouts, ", "))
	case a.Receipt.Seq == 0:
		say(u.out, "nothing to change\n")
	case len(a.Rollouts) == 0:
		say(u.out, "%s %s (record %d)\n", u.style.Good("✔"), done, a.Receipt.Seq)
	case c.Bool("detach"):
		for _, id := range a.Rollouts {
			say(u.out, "rollout %s has started (record %d); follow it with: instar rollout watch %s\n", id, a.Receipt.Seq, id)
		}
	}
	for i := range a.Policies {
		if v := &a.Policies[i]; v.Level != core.PolicyObserves && !machine(c) {
			say(u.out, "%s %s\n", u.style.Warn("!"), table.Clean(v.Sentence()))
		}
	}
	if len(a.Rollouts) == 0 || c.Bool("detach") {
		return nil
	}
	if want == nil {
		want = toSucceed
	}
	return u.wait(c.Context, api, a.Rollouts, want, c.Duration("timeout"), machine(c))
}
