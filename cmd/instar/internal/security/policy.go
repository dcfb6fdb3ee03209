package security

import (
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"time"

	"github.com/hashicorp/hcl/v2"
	"github.com/urfave/cli/v2"

	"github.com/instarhq/instar/cmd/instar/internal/connect"
	"github.com/instarhq/instar/cmd/instar/internal/declaration"
	"github.com/instarhq/instar/cmd/instar/internal/ui"
	"github.com/instarhq/instar/cmd/instar/internal/ui/table"
	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/api/client"
	"github.com/instarhq/instar/core/spec"
	"github.com/instarhq/instar/sdk/kit/english"
)

func (u commands) policyCommand() *cli.Command {
	reason := ui.ReasonFlag()
	return &cli.Command{
		Name: "policy", Usage: "rules for services: apply, test, list, violations, except, replay, …",
		Subcommands: []*cli.Command{
			{
				Name: "apply", Usage: "create or change policies", ArgsUsage: "FILE|DIR…",
				Description: "Shows the changes and which running services violate the new policies, and asks for " +
					"confirmation. These services keep\n" +
					"running. Policies that are not in the files stay in force.\n\nExample:\n  instar policy apply policies/",
				Flags: append(declaration.Flags(), ui.YesFlag(),
					&cli.BoolFlag{Name: "plan", Usage: "only show the changes"}, reason),
				Action: connect.Action(u.policyApply),
			},
			u.policyTestCommand(), u.policyEvalCommand(), u.policyDocsCommand(),
			{
				Name: "list", Aliases: []string{"ls"}, Usage: "list policies, with the number of services that violate each",
				Description: "Example:\n  instar policy list", Action: connect.NoArgument(u.policyList),
			},
			{
				Name: "show", Usage: "show a policy, its violations, and the changes it has refused", ArgsUsage: "NAME",
				Description: "Example:\n  instar policy show own-images", Action: connect.OneArgument("policy", u.policyShow),
			},
			{
				Name: "history", Usage: "list the versions of a policy, with author and reason", ArgsUsage: "NAME",
				Description: "Example:\n  instar policy history own-images", Action: connect.OneArgument("policy", u.policyHistory),
			},
			{
				Name: "delete", Usage: "delete a policy and its exceptions", ArgsUsage: "NAME",
				Description: "Example:\n  instar policy delete own-images",
				Flags:       []cli.Flag{reason}, Action: connect.OneArgument("policy", u.policyDelete),
			},
			{
				Name: "violations", Usage: "list running services that violate a policy",
				Description: "The exit code is 1 if a service violates a policy of the level deny without an " +
					"exception.\n\nExample:\n  instar policy violations",
				Flags: []cli.Flag{
					&cli.StringFlag{Name: "policy", Usage: "only of this `POLICY`"},
					&cli.StringFlag{Name: "service", Usage: "only of this `SERVICE`"},
				}, Action: connect.NoArgument(u.policyViolations),
			},
			{
				Name: "except", Usage: "allow a service to violate a policy for a while", ArgsUsage: "POLICY SERVICE",
				Description: "Requires the role admin, or a token with -allow policy-exceptions.\n\nExample:\n" +
					"  instar policy except own-images web -for 24h -reason \"hotfix of the vendor\"",
				Flags:  []cli.Flag{&cli.DurationFlag{Name: "for", Usage: "how long the exception is valid"}, reason},
				Action: connect.Action(u.policyExcept),
			},
			{
				Name: "exceptions", Usage: "list valid exceptions", Description: "Example:\n  instar policy exceptions",
				Action: connect.NoArgument(u.policyExceptions),
			},
			{
				Name: "revoke", Usage: "revoke an exception", ArgsUsage: "ID",
				Description: "Example:\n  instar policy revoke 3f9a1c07",
				Flags:       []cli.Flag{reason}, Action: connect.OneArgument("exception", u.policyRevoke),
			},
			{
				Name: "replay", Usage: "show which past changes a policy would have refused", ArgsUsage: "NAME|FILE|DIR",
				Description: "Reads the changes from the audit log. A FILE contains policies that need not be in force. " +
					"Without an argument, all policies in\n" +
					"force are evaluated.\n\nExamples:\n  instar policy replay own-images -since 90d\n" +
					"  instar policy replay policies/new.hcl -since 90d",
				Flags: append(declaration.Flags(), &cli.DurationFlag{
					Name: "since", Usage: "how far back", Value: 30 * 24 * time.Hour,
				}), Action: connect.Action(u.policyReplay),
			},
		},
	}
}

// policies reads the policies that files or directories declare.
func (u commands) policies(c *cli.Context, paths []string) ([]core.DeclaredPolicy, error) {
	variables, err := declaration.Variables(c)
	if err != nil {
		return nil, err
	}
	u.warnOfSubdirectories(paths)
	sources, diags := spec.Load(paths)
	var declared []core.DeclaredPolicy
	if !diags.HasErrors() {
		var more hcl.Diagnostics
		declared, more = sources.Policies(spec.Options{
			Variables: variables, VarFiles: c.StringSlice("var-file"), Environ: os.Environ(),
		})
		diags = append(diags, more...)
	}
	if len(diags) > 0 {
		if err := u.Diagnose(c, sources, diags); err != nil {
			return nil, err
		}
	}
	if diags.HasErrors() {
		return nil, ui.ErrReported
	}
	return declared, nil
}

// warnOfSubdirectories names the directories with files that are not read. A policy that is missing would go unnoticed.
func (u commands) warnOfSubdirectories(paths []string) {
	var told []string
	for _, path := range paths {
		files, _ := fs.Glob(os.DirFS(path), "[^.]*/*.hcl") // the pattern is valid
		for _, file := range files {
			file = filepath.Join(path, file)
			dir := filepath.Dir(file)
			if named := slices.ContainsFunc(paths, func(p string) bool {
				return filepath.Clean(p) == dir || filepath.Clean(p) == file
			}); !named && !slices.Contains(told, dir) {
				told = append(told, dir)
				u.SayErr("%s\n",
					u.Style.Warn("not read: the subdirectory "+table.Clean(dir)+"; add it to the arguments if it has policies"))
			}
		}
	}
}

func (u commands) policyApply(c *cli.Context, api *client.Client) error {
	if !c.Args().Present() {
		return ui.Usage("expected a file or directory with declarations").WithHint("instar policy apply policies/")
	}
	declared, err := u.policies(c, c.Args().Slice())
	if err != nil {
		return err
	}
	plan, err := api.PlanPolicies(c.Context, declared)
	if err != nil {
		return err
	}
	if c.Bool("plan") {
		return u.Show(c, plan, func() error { u.printPolicyPlan(&plan); return nil })
	}
	if !ui.ForPrograms(c) {
		u.printPolicyPlan(&plan)
	}
	if plan.Changes() {
		if err := u.Confirm(c, "Apply these policies?"); err != nil {
			return err
		}
	}
	expect := map[string]uint64{}
	for i := range plan.Policies {
		expect[plan.Policies[i].Name] = plan.Policies[i].Seq
	}
	applied, err := api.ApplyPolicies(c.Context, connect.Write(c), declared, expect)
	if err != nil {
		return err
	}
	return u.Show(c, applied, func() error {
		if applied.Receipt.Seq == 0 {
			u.Say("nothing to change\n")
			return nil
		}
		u.SayDone("in force (record %d)\n", applied.Receipt.Seq)
		return nil
	})
}

func (u commands) printPolicyPlan(plan *core.PolicyPlan) {
	if len(plan.Policies) == 0 {
		u.Say("no policies are declared\n")
	}
	for i := range plan.Policies {
		p := &plan.Policies[i]
		name := u.Style.Bold(fmt.Sprintf("policy %q", p.Name))
		switch p.Action {
		case core.ActionNone:
			u.Say("%s   no change   version %d\n", name, p.To)
			continue
		case core.ActionCreate:
			u.Say("%s   new, version %d\n", name, p.To)
		default:
			u.Say("%s   version %d → %d\n", name, p.From, p.To)
		}
		for _, d := range p.Diff { // in full, because a shortened condition cannot be checked
			if d.Old != "" {
				u.Say("  %s %s  %s\n", u.Style.Bad("-"), d.Path, table.Clean(d.Old))
			}
			if d.New != "" {
				u.Say("  %s %s  %s\n", u.Style.Good("+"), d.Path, table.Clean(d.New))
			}
		}
		if len(p.Broken) == 0 {
			u.Say("    no running service violates it\n")
			continue
		}
		u.Say("  %s %s, and will keep running:\n",
			u.Style.Warn("!"), english.CountOf(len(p.Broken), "service violates it", "services violate it"))
		for j := range p.Broken {
			u.Say("      %s\n", u.broken(&p.Broken[j]))
		}
	}
}

// broken says why a service violates a policy.
func (u commands) broken(v *core.PolicyVerdict) string {
	why := v.Message
	if v.Failure != "" {
		why = "cannot be evaluated: " + v.Failure
	}
	if v.Exception != "" {
		why += " (exception " + v.Exception + ")"
	}
	return v.Service + ": " + table.Clean(why)
}

func (u commands) policyList(c *cli.Context, api *client.Client) error {
	items, err := connect.All(c.Context, api.Policies, client.List{})
	if err != nil {
		return err
	}
	return u.Show(c, items, func() error {
		if len(items) == 0 {
			u.Say("no policies; declare one and run: instar policy apply FILE\n")
			return nil
		}
		t := table.New("POLICY", "VERSION", "LEVEL", "VIOLATED BY", "EXCEPTIONS", "DECLARED", "BY")
		for i := range items {
			p := &items[i].Policy
			by := ""
			if n := len(items[i].Violations); n > 0 {
				by = u.Style.Warn(english.Count(n, "service"))
			}
			t.Row(p.Name, strconv.Itoa(p.Version), string(p.Spec.Level), by, table.Number(len(items[i].Exceptions)),
				table.Ago(p.Declared), p.By)
		}
		return t.Write(u.Out, u.Style)
	})
}

func (u commands) policyShow(c *cli.Context, api *client.Client, name string) error {
	v, err := api.Policy(c.Context, name, 0)
	if err != nil {
		return err
	}
	return u.Show(c, v, func() error {
		u.Say("%s   version %d   %s   declared %s by %s\n\n", u.Style.Bold("policy "+v.Policy.Name), v.Policy.Version,
			v.Policy.Spec.Level, table.Ago(v.Policy.Declared), v.Policy.By)
		if err := u.PrintYAML(v.Policy.Spec); err != nil {
			return err
		}
		if len(v.Violations) > 0 {
			u.Say("\nviolated by\n")
			if err := u.PrintViolations(v.Violations); err != nil {
				return err
			}
		}
		if len(v.Exceptions) > 0 {
			u.Say("\nexceptions\n")
			if err := u.exceptionTable(v.Exceptions); err != nil {
				return err
			}
		}
		if len(v.Refusals) == 0 {
			return nil
		}
		u.Say("\nlatest refusals\n")
		t := table.New("SERVICE", "TIME", "BY", "CHANGE", "REASON")
		for i := range v.Refusals {
			r := &v.Refusals[i]
			t.Row(r.Service, table.Ago(r.At), r.By, r.Verb, table.Clean(r.Message))
		}
		return t.Write(u.Out, u.Style)
	})
}

func (u commands) policyHistory(c *cli.Context, api *client.Client, name string) error {
	p, err := api.PolicyHistory(c.Context, name)
	if err != nil {
		return err
	}
	return u.Show(c, p.Items, func() error {
		t := table.New("VERSION", "LEVEL", "WHEN", "BY", "RECORD", "REASON")
		for i := range p.Items {
			v := &p.Items[i]
			if at := v.Policy.Deleted; !at.IsZero() {
				t.Row(strconv.Itoa(v.Policy.Version), u.Style.Faint("deleted"), at.Local().Format(time.DateTime), "",
					strconv.FormatUint(v.Seq, 10), table.Clean(v.Reason))
				continue
			}
			t.Row(strconv.Itoa(v.Policy.Version), string(v.Policy.Spec.Level),
				v.Policy.Declared.Local().Format(time.DateTime), v.Policy.By, strconv.FormatUint(v.Seq, 10), table.Clean(v.Reason))
		}
		return t.Write(u.Out, u.Style)
	})
}

func (u commands) policyDelete(c *cli.Context, api *client.Client, name string) error {
	receipt, err := api.DeletePolicy(c.Context, connect.Write(c), name)
	if err != nil {
		return err
	}
	return u.Done(c, receipt, "policy %s is deleted (record %d)", name, receipt.Seq)
}
