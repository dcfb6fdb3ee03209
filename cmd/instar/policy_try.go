package main

import (
	"fmt"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/hashicorp/hcl/v2"
	"github.com/urfave/cli/v2"

	"github.com/instarhq/instar/cmd/instar/table"
	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/policy"
	"github.com/instarhq/instar/core/spec"
)

// The commands of this file evaluate policies from files, without a daemon.

func (u *ui) policyTestCommand() *cli.Command {
	return &cli.Command{
		Name: "test", Usage: "run the tests of policies, without a daemon", ArgsUsage: "[FILE|DIR…]",
		Description: "Reads policies and test blocks, by default from the current directory. The exit code is 1 if a test fails.\n\n" +
			"Example:\n  instar policy test policies/",
		Flags: specFlags(), Action: u.policyTest,
	}
}

func (u *ui) policyEvalCommand() *cli.Command {
	return &cli.Command{
		Name: "eval", Usage: "evaluate policies for declared services, without a daemon", ArgsUsage: "FILE|DIR…",
		Description: "Reads policies and services, and shows which policies the services would violate. The exit code is 1 if a policy refuses one.\n\n" +
			"Example:\n  instar policy eval policies/ shop.hcl",
		Flags: append(specFlags(),
			&cli.StringFlag{Name: "at", Usage: "evaluate at this `TIME`, for example 2026-12-19T18:00:00+01:00 (default: now)"},
			&cli.StringFlag{Name: "reason", Usage: "the `REASON` of the change"},
			&cli.StringFlag{Name: "principal", Usage: "the `PRINCIPAL` that makes the change, for example token:ci", Value: "user:" + os.Getenv("USER")},
			&cli.StringFlag{Name: "role", Usage: "the `ROLE` of the principal", Value: string(core.AccessOperator)},
		),
		Action: u.policyEval,
	}
}

func (u *ui) policyDocsCommand() *cli.Command {
	return &cli.Command{
		Name: "docs", Usage: "print the reference of conditions and built-in rules", Description: "Example:\n  instar policy docs",
		Action: func(c *cli.Context) error {
			if err := none(c); err != nil {
				return err
			}
			text := policy.Reference()
			return u.show(c, map[string]string{"text": text}, func() error { say(u.out, "%s", text); return nil })
		},
	}
}

// tried is the result of one test.
type tried struct {
	Name     string   `json:"name"`
	Passed   bool     `json:"passed"`
	Problems []string `json:"problems,omitempty"`
}

func (u *ui) policyTest(c *cli.Context) error {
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
		return usage("no tests in %s", strings.Join(paths, ", ")).withHint("a test is a block in a file with policies: test \"a foreign image\" { … }; docs/policies.md shows one")
	}
	set := policy.Compile(policies)
	results, failed, untried := make([]tried, len(cases)), 0, names(policies)
	for i := range cases {
		one := &cases[i]
		results[i] = tried{Name: one.Name, Problems: unknownPolicies(one, names(policies))}
		if results[i].Problems == nil {
			results[i].Problems = set.Try(one)
		}
		if results[i].Passed = len(results[i].Problems) == 0; !results[i].Passed {
			failed++
		}
		untried = slices.DeleteFunc(untried, func(name string) bool { return slices.Contains(one.Breaks, name) })
	}
	err = u.show(c, map[string]any{"tests": results, "untried": untried}, func() error {
		for _, r := range results {
			if r.Passed {
				say(u.out, "%s %s\n", u.style.Good("ok  "), r.Name)
				continue
			}
			say(u.out, "%s %s\n", u.style.Bad("FAIL"), r.Name)
			for _, p := range r.Problems {
				say(u.out, "       %s\n", p)
			}
		}
		say(u.out, "\n%d of %d tests passed\n", len(results)-failed, len(results))
		if len(untried) > 0 {
			say(u.out, "%s no test covers a violation of %s\n", u.style.Warn("but:"), strings.Join(untried, ", "))
		}
		return nil
	})
	if err != nil || failed == 0 {
		return err
	}
	return &exitError{code: exitFailed}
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
func (u *ui) readPolicies(c *cli.Context, paths []string, more func(*spec.Sources, spec.Options) hcl.Diagnostics) ([]core.Policy, error) {
	variables, err := variablesOf(c)
	if err != nil {
		return nil, err
	}
	opts := spec.Options{Variables: variables, VarFiles: c.StringSlice("var-file"), Environ: os.Environ(), Beside: []string{"service", "config", "policy", "test"}}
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
		if err := u.diagnose(c, sources, diags); err != nil {
			return nil, err
		}
	}
	if diags.HasErrors() {
		return nil, &exitError{code: exitFailed}
	}
	if len(declared) == 0 {
		return nil, usage("no policies in %s", strings.Join(paths, ", ")).withHint("also name the files with policies")
	}
	policies := make([]core.Policy, len(declared))
	for i, d := range declared {
		policies[i] = core.Policy{Format: core.Format, Name: d.Name, Version: 1, Spec: d.Spec}
	}
	return policies, nil
}

func (u *ui) policyEval(c *cli.Context) error {
	if !c.Args().Present() {
		return usage("expected files with policies and services").withHint("instar policy eval policies/ shop.hcl")
	}
	now := time.Now()
	if at := c.String("at"); at != "" {
		var err error
		if now, err = time.Parse(time.RFC3339, at); err != nil {
			return usage("%q is not a valid time", at).withHint("example: 2026-12-19T18:00:00+01:00")
		}
	}
	var set core.Set
	policies, err := u.readPolicies(c, c.Args().Slice(), func(sources *spec.Sources, opts spec.Options) (diags hcl.Diagnostics) {
		set, diags = sources.Evaluate(opts)
		return diags
	})
	if err != nil {
		return err
	}
	if len(set.Services) == 0 {
		return usage("no services in %s", strings.Join(c.Args().Slice(), ", ")).withHint("also name the files with services")
	}
	question := &policy.Question{Now: now, Change: &policy.Change{
		Verb: "apply", Principal: c.String("principal"), Role: core.AccessRole(c.String("role")), Reason: c.String("reason"),
	}}
	for i := range set.Services {
		question.Services = append(question.Services, policy.Service{Name: set.Services[i].Name, Declared: *spec.Pinned(&set.Services[i])})
	}
	verdicts := policy.Compile(policies).Evaluate(question)
	err = u.show(c, map[string]any{"verdicts": slices.Concat([]core.PolicyVerdict{}, verdicts)}, func() error {
		t := table.New("SERVICE", "POLICY", "LEVEL", "REASON")
		for _, v := range verdicts {
			why := v.Message
			if v.Failure != "" {
				why = "cannot be evaluated: " + v.Failure
			}
			t.Row(v.Service, v.Policy, string(v.Level), why)
		}
		if len(verdicts) > 0 {
			return t.Write(u.out, u.style)
		}
		say(u.out, "%s no service violates a policy\n", u.style.Good("ok:"))
		return nil
	})
	if err != nil || len(policy.Denied(verdicts)) == 0 {
		return err
	}
	return &exitError{code: exitFailed}
}
