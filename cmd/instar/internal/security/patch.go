package security

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/urfave/cli/v2"

	"github.com/instarhq/instar/cmd/instar/internal/connect"
	"github.com/instarhq/instar/cmd/instar/internal/follow"
	"github.com/instarhq/instar/cmd/instar/internal/ui"
	"github.com/instarhq/instar/cmd/instar/internal/ui/table"
	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/api/client"
	"github.com/instarhq/instar/sdk/kit/english"
)

func (u commands) patchCommand() *cli.Command {
	return &cli.Command{
		Name: "patch", Usage: "replace vulnerable artifacts and patch machines: plan, run, list, show, cancel, report",
		Subcommands: []*cli.Command{
			u.patchReportCommand(),
			u.patchPlanCommand(), u.patchRunCommand(), u.patchListCommand(), u.patchShowCommand(), u.patchCancelCommand(),
		},
	}
}

func (u commands) patchPlanCommand() *cli.Command {
	return &cli.Command{
		Name: "plan", Usage: "find and scan replacements for vulnerable artifacts",
		ArgsUsage: "[SERVICE|CVE…] | -nodes [NODE|CVE…]",
		Description: "Without arguments: for all services. Rolls nothing out.\n\n" +
			"Example:\n  instar patch plan\n  instar patch plan CVE-2021-44228\n  instar patch plan shop\n" +
			"  instar patch plan -nodes",
		Flags: []cli.Flag{
			nodesFlag(), deriveFlag(),
			&cli.DurationFlag{Name: "timeout", Usage: "how long to wait for the scans", Value: 30 * time.Minute},
		},
		Action: func(c *cli.Context) error {
			request, err := patchRequest(c)
			if err != nil {
				return err
			}
			return u.startPatch(c, request, func(s core.PatchStepState) bool { return s != core.StepScanning })
		},
	}
}

func (u commands) patchRunCommand() *cli.Command {
	return &cli.Command{
		Name: "run", Usage: "roll out replacements for vulnerable artifacts, or patch machines",
		ArgsUsage: "[ID|SERVICE|CVE…] | -nodes [NODE|CVE…]",
		Description: "Begins with one service, then patches two at a time, then four, and so on. If new instances " +
			"fail, the service is rolled back.\n" +
			"With -nodes, it patches machines, one after the other: each node is drained, runs the maintenance " +
			"command of its configuration, and\n" +
			"gets instances again when it is healthy. With the ID of a running patch, it adds the flags to that patch.\n" +
			"The exit code is 1 if a service or node was not patched.\n\n" +
			"Example:\n  instar patch run CVE-2021-44228 -reason SEC-17\n  instar patch run 3f2a9c1e\n" +
			"  instar patch run -nodes\n  instar patch run -nodes n2",
		Flags: []cli.Flag{
			nodesFlag(), deriveFlag(),
			&cli.BoolFlag{
				Name: "interrupt",
				Usage: "with -nodes: also patch a node that is the only one with a route or with the data of a " +
					"service; that service is down meanwhile",
			},
			ui.YesFlag(),
			&cli.BoolFlag{Name: "any-time", Usage: "ignore the maintenance windows of services"},
			&cli.IntFlag{Name: "at-once", Usage: "the maximum number of services to patch at the same time", Value: 8},
			&cli.BoolFlag{Name: "detach", Usage: "do not wait for the patch"},
			&cli.DurationFlag{Name: "timeout", Usage: "how long to wait (exit code 3)", Value: 24 * time.Hour},
			ui.ReasonFlag(),
		},
		Action: u.patchRun,
	}
}

func (u commands) patchRun(c *cli.Context) error {
	api, err := connect.Client(c)
	if err != nil {
		return err
	}
	over := core.PatchStepState.Over
	if c.NArg() == 1 {
		switch p, err := api.Patch(c.Context, c.Args().First()); {
		case err == nil:
			if c.Bool("derive") && slices.ContainsFunc(p.Steps, func(s core.PatchStep) bool { return !s.Derive }) {
				return ui.Usage("patch %s was planned without -derive: name its services or its vulnerability instead", p.ID)
			}
			if err := u.Confirm(c, fmt.Sprintf("Run patch %s?", p.ID)); err != nil {
				return err
			}
			options := core.PatchOptions{AnyTime: c.Bool("any-time"), Interrupt: c.Bool("interrupt")}
			if c.IsSet("at-once") {
				options.AtOnce = c.Int("at-once")
			}
			p, err = api.RunPatchWith(c.Context, connect.Write(c), p.ID, options)
			if err != nil {
				return err
			}
			return u.followPatch(c, api, p, over)
		case !core.IsNotFound(err):
			return err
		}
	}
	request, err := patchRequest(c)
	if err != nil {
		return err
	}
	what := strings.Join(c.Args().Slice(), ", ")
	switch {
	case c.Bool("nodes") && what == "":
		what = "the machines of all nodes that need it"
	case c.Bool("nodes"):
		what = "the machines of nodes: " + what
	case c.Bool("interrupt"):
		return ui.Usage("-interrupt works only with -nodes")
	case what == "":
		what = "all vulnerable services"
	}
	if err := u.Confirm(c, fmt.Sprintf("Patch %s?", what)); err != nil {
		return err
	}
	request.Run, request.AnyTime, request.AtOnce, request.Interrupt = true, c.Bool("any-time"), c.Int("at-once"),
		c.Bool("interrupt")
	return u.startPatch(c, request, over)
}

func nodesFlag() cli.Flag {
	return &cli.BoolFlag{
		Name: "nodes", Usage: "patch the machines of nodes instead of services: the named ones, or all that need it",
	}
}

func deriveFlag() cli.Flag {
	return &cli.BoolFlag{
		Name: "derive", Usage: "if the source has no better artifact, upgrade the vulnerable packages in the current one",
	}
}

// patchRequest reads the arguments. Names of services and nodes have no capital letters, and do not begin like the id
// of an advisory.
func patchRequest(c *cli.Context) (core.PatchRequest, error) {
	out := core.PatchRequest{Derive: c.Bool("derive")}
	for _, arg := range c.Args().Slice() {
		lower := strings.ToLower(arg)
		if arg == lower && !strings.HasPrefix(lower, "cve-") && !strings.HasPrefix(lower, "ghsa-") {
			if c.Bool("nodes") {
				out.Nodes = append(out.Nodes, arg)
			} else {
				out.Services = append(out.Services, arg)
			}
			continue
		}
		if out.Vulnerability != "" {
			return out, ui.Usage("a patch is for one vulnerability or for all, not for %s and %s", out.Vulnerability, arg)
		}
		out.Vulnerability = arg
	}
	out.AllNodes = c.Bool("nodes") && len(out.Nodes) == 0
	return out, nil
}

func (u commands) startPatch(c *cli.Context, request core.PatchRequest, settled func(core.PatchStepState) bool) error {
	api, err := connect.Client(c)
	if err != nil {
		return err
	}

	deadline := time.Now().Add(c.Duration("timeout"))
	p, err := api.StartPatch(c.Context, connect.Write(c), request)
	for said := ""; awaitsComparison(err) && time.Now().Before(deadline); {
		if err.Error() != said {
			said = err.Error()
			u.TellErr("waiting: %s\n", table.Clean(said))
		}
		p, err = api.StartPatch(c.Context, connect.Write(c), request)
	}
	if err != nil {
		return err
	}
	return u.followPatch(c, api, p, settled)
}

// awaitsComparison reports whether the leader has waited in vain for a scan, or a comparison with advisories.
func awaitsComparison(err error) bool {
	e, ok := core.AsError(err)
	return ok && e.Object == string(core.KindMatching)+"/"+core.MatchingObject
}

// followPatch prints each change of a step until all steps are settled, then shows the patch.
func (u commands) followPatch(
	c *cli.Context, api *client.Client, p core.Patch, settled func(core.PatchStepState) bool,
) error {
	ctx, cancel := context.WithTimeout(c.Context, c.Duration("timeout"))
	defer cancel()
	tick := time.NewTicker(follow.Redraw)
	defer tick.Stop()
	printed := map[string]string{}
	for !c.Bool("detach") {
		left := 0
		for i := range p.Steps {
			s := &p.Steps[i]
			if !settled(s.State) && !p.State.Over() {
				left++
			}
			if now := stepText(s.State, s.Note); !ui.ForPrograms(c) && printed[s.Service] != now {
				printed[s.Service] = now
				u.Tell("%s   %s\n", s.Service, table.Clean(now))
			}
		}
		for i := range p.Nodes {
			n := &p.Nodes[i]
			if !settled(n.State) && !p.State.Over() {
				left++
			}
			if now := stepText(n.State, n.Note); !ui.ForPrograms(c) && printed[n.Node] != now {
				printed[n.Node] = now
				u.Tell("node %s   %s\n", n.Node, table.Clean(now))
			}
		}
		if left == 0 {
			break
		}
		select {
		case <-tick.C:
		case <-ctx.Done():
			return ui.StoppedWaiting("no longer waiting; the patch goes on").WithHint("instar patch show %s", p.ID)
		}
		next, err := api.Patch(ctx, p.ID)
		if err == nil {
			p = next
		} else if !core.Retryable(err) && ctx.Err() == nil {
			return err
		}
	}
	if err := u.Show(c, p, func() error { return u.printPatch(&p) }); err != nil {
		return err
	}
	hasRun := c.Command.Name == "run" && !c.Bool("detach")
	if err := patchFailure(&p, hasRun); err != nil || !hasRun || ui.ForPrograms(c) {
		return err
	}
	u.sayPatched(&p)
	return nil
}

// sayPatched ends the output of a patch of services that has succeeded.
func (u commands) sayPatched(p *core.Patch) {
	var services []string
	fixed := p.Vulnerability
	for i := range p.Steps {
		switch s := &p.Steps[i]; {
		case s.State != core.StepPatched:
		case s.Result == core.ResultDoubtful:
			u.SayWarnings([]string{"service " + s.Service + " has its new artifact, but " + s.Note})
		case len(s.Fixes) > 0:
			services, fixed = append(services, s.Service), cmp.Or(fixed, s.Fixes[0])
		}
	}

	if len(services) > 0 {
		u.SayDone("%s %s patched; for the proof: instar patch report %s\n",
			english.Some(services, 5), english.Plural(len(services), "is", "are"), table.Clean(fixed))
	}
}

// patchFailure returns an error if a step has failed. After a run, it also does if a step was refused, because the
// vulnerability remains.
func patchFailure(p *core.Patch, hasRun bool) error {
	var refused []string
	for i := range p.Steps {
		switch s := &p.Steps[i]; s.State {
		case core.StepFailed:
			return stepFailure(s)
		case core.StepRefused:
			refused = append(refused, "service "+s.Service)
		}
	}
	for i := range p.Nodes {
		switch n := &p.Nodes[i]; n.State {
		case core.StepFailed:
			return ui.Failed("the machine of node %s is not up to date", n.Node).
				WithHint("instar node show %s", n.Node)
		case core.StepRefused:
			refused = append(refused, "node "+n.Node)
		}
	}
	if !hasRun || len(refused) == 0 {
		return nil
	}

	hint := "remove the cause, and repeat this command"
	if len(p.Steps) > 0 {
		hint = "if no fixed artifact is at the source yet, build or push one, and repeat this command"
	}
	return ui.Failed("not patched: %s", strings.Join(english.Shorten(refused, 5), ", ")).
		WithHint("%s; the reasons: instar patch show %s", hint, p.ID)
}

// stepFailure says what a service runs after its step has failed, and what to do.
func stepFailure(s *core.PatchStep) error {
	switch {
	case s.Result == core.ResultBroken:
		return ui.Failed("service %s has its new artifact, and fails with it", s.Service).WithHint("%s", table.Clean(s.Note))
	case s.Retry:
		return ui.Failed("service %s was rolled back to its vulnerable artifact, which fails, too", s.Service).
			WithHint("repeat this command when the service works again; the details: instar rollout show %s", s.Rollout)
	}
	return ui.Failed("service %s was rolled back to its vulnerable artifact", s.Service).
		WithHint("its vulnerabilities count as accepted for now, see `instar vulnerabilities decisions`; "+
			"the cause: instar rollout show %s", s.Rollout)
}

func stepText(state core.PatchStepState, note string) string {
	text := strings.ReplaceAll(string(state), "_", " ")
	if note != "" {
		text += ": " + note
	}
	return text
}

// printPatchNodes shows a patch of machines.
func (u commands) printPatchNodes(p *core.Patch) error {
	t := table.New("NODE", "RESTART", "FIXES", "LEFT", "STATE")
	ready := false
	for i := range p.Nodes {
		n := &p.Nodes[i]
		ready = ready || n.State == core.StepReady
		t.Row(n.Node, table.Clean(cmp.Or(strings.Join(n.Restart, "; "), "not needed")), table.Some(n.Fixes),
			table.Clean(table.List(english.Shorten(n.Left, 3))), table.Clean(stepText(n.State, n.Note)))
	}
	if err := t.Write(u.Out, u.Style); err != nil {
		return err
	}
	if p.State == core.PatchPlanned && ready {
		u.Tell("this is only a plan; to patch one node after the other: instar patch run %s\n", p.ID)
	}
	return nil
}

func (u commands) printPatch(p *core.Patch) error {
	u.Tell("\n%s   %s   started %s by %s\n", u.Style.Bold("patch "+p.ID), p.State, table.Ago(p.Started), p.By)
	if len(p.Nodes) > 0 {
		return u.printPatchNodes(p)
	}
	t := table.New("SERVICE", "ARTIFACT", "REPLACEMENT", "FIXES", "STATE")
	ready := false
	for i := range p.Steps {
		s := &p.Steps[i]
		to := "none"
		if s.To.Digest != "" {
			to = artifactText(&s.To)
		}
		ready = ready || s.State == core.StepReady
		t.Row(s.Service, artifactText(&s.From), to, table.Some(s.Fixes), table.Clean(stepText(s.State, s.Note)))
	}
	if err := t.Write(u.Out, u.Style); err != nil {
		return err
	}
	for i := range p.Steps {
		u.printReplacement(&p.Steps[i])
	}
	if p.State == core.PatchPlanned && ready {
		u.Tell("this is only a plan; to roll it out: instar patch run %s\n", p.ID)
	}
	return nil
}

// printReplacement shows in what a derived replacement differs from its parent, and what a replacement does not fix.
func (u commands) printReplacement(s *core.PatchStep) {
	switch {
	case s.To.IsDerived():
		u.Tell("%s: derived from %s\n", s.Service, s.To.Parent)
	case len(s.Left) > 0:
		u.Tell("%s: the replacement has other vulnerabilities\n", s.Service)
	}

	for _, change := range s.Packages {
		u.Tell("  %s\n", table.Clean(change.String()))
	}
	for _, reason := range s.Left {
		u.Tell("  not fixed: %s\n", table.Clean(reason))
	}
}

// artifactText names an artifact by its source and the beginning of its digest.
func artifactText(a *core.Artifact) string {
	const digits = 8
	digest := strings.TrimPrefix(string(a.Digest), "sha256:")
	text := table.Clean(a.Source) + " " + digest[:min(digits, len(digest))]
	if a.IsDerived() {
		text += " (derived)"
	}
	return text
}

func (u commands) patchListCommand() *cli.Command {
	return &cli.Command{
		Name: "list", Aliases: []string{"ls"}, Usage: "list patches, newest first",
		Description: "Example:\n  instar patch list",
		Action: func(c *cli.Context) error {
			api, err := connect.Client(c)
			if err != nil {
				return err
			}
			items, err := connect.All(c.Context, api.Patches, client.List{})
			if err != nil {
				return err
			}
			slices.SortStableFunc(items, func(a, b core.Patch) int { return b.Started.Compare(a.Started) })
			return u.Show(c, items, func() error {
				if len(items) == 0 {
					u.Tell("no patches; to look for replacements: instar patch plan\n")
					return nil
				}
				t := table.New("PATCH", "STATE", "VULNERABILITY", "SCOPE", "PATCHED", "STARTED", "BY")
				for i := range items {
					p, patched := &items[i], 0
					for j := range p.Steps {
						if p.Steps[j].State == core.StepPatched {
							patched++
						}
					}
					for j := range p.Nodes {
						if p.Nodes[j].State == core.StepPatched {
							patched++
						}
					}
					of := english.Count(len(p.Steps), "service")
					if len(p.Nodes) > 0 {
						of = english.Count(len(p.Nodes), "node")
					}
					t.Row(p.ID, string(p.State), cmp.Or(p.Vulnerability, "all"), of, fmt.Sprint(patched), table.Ago(p.Started), p.By)
				}
				return t.Write(u.Out, u.Style)
			})
		},
	}
}

func (u commands) patchShowCommand() *cli.Command {
	return &cli.Command{
		Name: "show", Usage: "show the state of a patch for each service or node", ArgsUsage: "ID",
		Description: "Example:\n  instar patch show 3f2a9c1e",
		Action: func(c *cli.Context) error {
			return u.onePatch(c, func(api *client.Client, id string) (core.Patch, error) { return api.Patch(c.Context, id) })
		},
	}
}

func (u commands) patchCancelCommand() *cli.Command {
	return &cli.Command{
		Name: "cancel", Usage: "cancel a patch; rollouts in progress continue", ArgsUsage: "ID",
		Description: "Example:\n  instar patch cancel 3f2a9c1e",
		Flags:       []cli.Flag{ui.ReasonFlag()},
		Action: func(c *cli.Context) error {
			return u.onePatch(c, func(api *client.Client, id string) (core.Patch, error) {
				return api.CancelPatch(c.Context, connect.Write(c), id)
			})
		},
	}
}

func (u commands) onePatch(c *cli.Context, do func(*client.Client, string) (core.Patch, error)) error {
	id, err := ui.OneArgument(c, "patch")
	if err != nil {
		return err
	}
	api, err := connect.Client(c)
	if err != nil {
		return err
	}
	p, err := do(api, id)
	if err != nil {
		return err
	}
	return u.Show(c, p, func() error { return u.printPatch(&p) })
}
