package security

import (
	"fmt"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/hashicorp/hcl/v2"
	"github.com/urfave/cli/v2"

	"github.com/instarhq/instar/cmd/instar/internal/declaration"
	"github.com/instarhq/instar/cmd/instar/internal/ui"
	"github.com/instarhq/instar/cmd/instar/internal/ui/table"
	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/policy"
	"github.com/instarhq/instar/core/spec"
)

func (u commands) policyTestCommand() *cli.Command {
	return &cli.Command{
		Name: "test", Usage: "run the tests of policies, without a daemon", ArgsUsage: "[FILE|DIR…]",
		Description: "Reads policies and test blocks, by default from the current directory. The exit code is 1 if a " +
			"test fails.\n\n" +
			"Example:\n  instar policy test policies/",
		Flags: declaration.Flags(), Action: u.policyTest,
	}
}

func (u commands) policyEvalCommand() *cli.Command {
	return &cli.Command{
		Name: "eval", Usage: "evaluate policies for declared services, without a daemon", ArgsUsage: "FILE|DIR…",
		Description: "Reads policies and services, and shows which policies the services would violate. The exit " +
			"code is 1 if a policy refuses one.\n\n" +
			"Example:\n  instar policy eval policies/ shop.hcl",
		Flags: append(declaration.Flags(),
			&cli.StringFlag{Name: "at", Usage: "evaluate at this `TIME`, for example 2026-12-19T18:00:00+01:00 (default: now)"},
			&cli.StringFlag{Name: "reason", Usage: "the `REASON` of the change"},
			&cli.StringFlag{
				Name: "principal", Usage: "the `PRINCIPAL` that makes the change, for example token:ci",
				Value: "user:" + os.Getenv("USER"),
			},
			&cli.StringFlag{Name: "role", Usage: "the `ROLE` of the principal", Value: string(core.AccessOperator)},
		),
		Action: u.policyEval,
	}
}

func (u commands) policyDocsCommand() *cli.Command {
	return &cli.Command{
		Name: "docs", Usage: "print the reference of conditions and built-in rules",
		Description: "Example:\n  instar policy docs",
		Action: func(c *cli.Context) error {
			if err := ui.NoArgument(c); err != nil {
				return err
			}
			text := policy.Reference()
			return u.Show(c, map[string]string{"text": text}, func() error { u.Say("%s", text); return nil })
		},
	}
}

// tried is the result of one test.
type tried struct {
	Name     string   `json:"name"`
	Passed   bool     `json:"passed"`
	Problems []string `json:"problems,omitempty"`
}

func (u commands) policyTest(c *cli.Context) error {
	paths := c.Args().Slice()
	if len(paths) == 0 {
		paths = []string{"."}
	}
	var cases []policy.Case
	policies, err := u.readPolicies(c, paths, func(sources *spec.Sources, opts spec.Options) (diags hcl.Diagnostics) {
		cases, diags = sources.PolicyCases(opts)
		return diags
	})
	if err != nil {
		return err
	}
	if len(cases) == 0 {
		return ui.Usage("no tests in %s", strings.Join(paths, ", ")).
			WithHint("a test is a block in a file with policies: test \"a foreign image\" { … }; " +
				"docs/operation/policies.md shows one")
	}
	set := policy.Compile(policies)
	results, failed, untried := make([]tried, len(cases)), 0, names(policies)
	for i := range cases {
		one := &cases[i]
		results[i] = tried{Name: one.Name, Problems: unknownPolicies(one, names(policies))}
		if results[i].Problems == nil {
			results[i].Problems = set.Try(one)
		}
		results[i].Passed = len(results[i].Problems) == 0
		if !results[i].Passed {
			failed++
		}
		untried = slices.DeleteFunc(untried, func(name string) bool { return slices.Contains(one.Breaks, name) })
	}
	err = u.Show(c, map[string]any{"tests": results, "untried": untried}, func() error {
		for _, r := range results {
			if r.Passed {
				u.Say("%s %s\n", u.Style.Good("ok  "), r.Name)
				continue
			}
			u.Say("%s %s\n", u.Style.Bad("FAIL"), r.Name)
			for _, p := range r.Problems {
				u.Say("       %s\n", p)
			}
		}
		u.Say("\n%d of %d tests passed\n", len(results)-failed, len(results))
		if len(untried) > 0 {
			u.Say("%s no test covers a violation of %s\n", u.Style.Warn("but:"), strings.Join(untried, ", "))
		}
		return nil
	})
	if err != nil || failed == 0 {
		return err
	}
	return ui.ErrReported
}

func names(policies []core.Policy) []string {
	out := make([]string, len(policies))
	for i := range policies {
		out[i] = policies[i].Name
	}
	return out
}

// unknownPolicies are those that a test names and that the files do not declare.
func unknownPolicies(c *policy.Case, declared []string) (problems []string) {
	for _, name := range slices.Concat(c.Breaks, c.Keeps) {
		if !slices.Contains(declared, name) {
			problems = append(problems, fmt.Sprintf("no policy named %q in these files", name))
		}
	}
	return problems
}

// readPolicies reads the policies of files. more reads other blocks from them.
func (u commands) readPolicies(
	c *cli.Context, paths []string, more func(*spec.Sources, spec.Options) hcl.Diagnostics,
) ([]core.Policy, error) {
	variables, err := declaration.Variables(c)
	if err != nil {
		return nil, err
	}
	opts := spec.Options{
		Variables: variables, VarFiles: c.StringSlice("var-file"), Environ: os.Environ(),
		Beside: []string{"service", "config", "policy", "test"},
	}
	u.warnOfSubdirectories(paths)
	sources, diags := spec.Load(paths)
	var declared []core.DeclaredPolicy
	if !diags.HasErrors() {
		var found hcl.Diagnostics
		declared, found = sources.Policies(opts)
		diags = append(diags, found...)
	}
	if !diags.HasErrors() {
		diags = append(diags, more(sources, opts)...)
	}
	if len(diags) > 0 {
		if err := u.Diagnose(c, sources, diags); err != nil {
			return nil, err
		}
	}
	if diags.HasErrors() {
		return nil, ui.ErrReported
	}
	if len(declared) == 0 {
		return nil, ui.Usage("no policies in %s", strings.Join(paths, ", ")).WithHint("also name the files with policies")
	}
	policies := make([]core.Policy, len(declared))
	for i, d := range declared {
		policies[i] = core.Policy{Format: core.Format, Name: d.Name, Version: 1, Spec: d.Spec}
	}
	return policies, nil
}

func (u commands) policyEval(c *cli.Context) error {
	if !c.Args().Present() {
		return ui.Usage("expected files with policies and services").WithHint("instar policy eval policies/ shop.hcl")
	}
	now := time.Now()
	if at := c.String("at"); at != "" {
		var err error
		now, err = ui.ParseTime(at, time.Local)
		if err != nil {
			return err
		}
	}
	var set core.Set
	policies, err := u.readPolicies(c, c.Args().Slice(),
		func(sources *spec.Sources, opts spec.Options) (diags hcl.Diagnostics) {
			set, diags = sources.Evaluate(opts)
			return diags
		})
	if err != nil {
		return err
	}
	if len(set.Services) == 0 {
		return ui.Usage("no services in %s", strings.Join(c.Args().Slice(), ", ")).
			WithHint("also name the files with services")
	}
	question := &policy.Question{Now: now, Change: &policy.Change{
		Verb: "apply", Principal: c.String("principal"), Role: core.AccessRole(c.String("role")), Reason: c.String("reason"),
	}}
	for i := range set.Services {
		question.Services = append(question.Services, policy.Service{
			Name: set.Services[i].Name, Declared: *spec.Pinned(&set.Services[i]),
		})
	}
	verdicts := policy.Compile(policies).Evaluate(question)
	err = u.Show(c, map[string]any{"verdicts": slices.Concat([]core.PolicyVerdict{}, verdicts)}, func() error {
		t := table.New("SERVICE", "POLICY", "LEVEL", "REASON")
		for _, v := range verdicts {
			why := v.Message
			if v.Failure != "" {
				why = "cannot be evaluated: " + v.Failure
			}
			t.Row(v.Service, v.Policy, string(v.Level), why)
		}
		if len(verdicts) > 0 {
			return t.Write(u.Out, u.Style)
		}
		u.Say("%s no service violates a policy\n", u.Style.Good("ok:"))
		return nil
	})
	if err != nil || len(policy.Denied(verdicts)) == 0 {
		return err
	}
	return ui.ErrReported
}
