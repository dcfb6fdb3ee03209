package deploy

import (
	"cmp"
	"context"
	"slices"
	"strings"

	"github.com/urfave/cli/v2"

	"github.com/instarhq/instar/cmd/instar/internal/ui"
	"github.com/instarhq/instar/cmd/instar/internal/ui/table"
	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/api/client"
	"github.com/instarhq/instar/sdk/kit/english"
)

// problemsOf returns the problems that affect a service which exists.
func problemsOf(ctx context.Context, api *client.Client, service string) ([]core.Risk, error) {
	page, err := api.Problems(ctx, service)
	if !lacksProblems(err) {
		return page.Items, err
	}
	status, err := statusWithProblems(ctx, api)
	return slices.DeleteFunc(status.Risks, func(r core.Risk) bool { return r.Service != service }), err
}

// check prints a verdict in one line and then the problems that count. It fails if there are any.
func (u commands) check(c *cli.Context, risks []core.Risk) error {
	counted := []core.Risk{}
	var codes []string
	for _, r := range risks {
		if r.Code == core.ProblemSingleVoter {
			r.Severity = core.SeverityNotice // that is a choice of the operator, so it must not keep monitoring red
		}
		if r.Severity.Compare(core.Severity(c.String("severity"))) < 0 || isIgnored(c, r.Code) {
			continue
		}
		counted = append(counted, r)
		code := cmp.Or(string(r.Code), "other") // an older instard has no codes
		if !slices.Contains(codes, code) {
			codes = append(codes, code)
		}
	}
	err := u.Show(c, counted, func() error {
		if len(counted) == 0 {
			u.Say("ok: no problems\n")
			return nil
		}
		u.Say("%s: %s: %s\n", counted[0].Severity, english.Count(len(counted), "problem"), strings.Join(codes, ", "))
		u.PrintRisks(counted)
		return nil
	})
	if err == nil && len(counted) > 0 {
		return ui.ErrReported
	}
	return err
}

func isIgnored(c *cli.Context, code core.ProblemCode) bool {
	return slices.ContainsFunc(c.StringSlice("ignore"), func(list string) bool {
		return slices.Contains(strings.Split(list, ","), string(code))
	})
}

// reportUnwell prints the problems of the services that an apply has left as they were, if they do not work.
func (u commands) reportUnwell(c *cli.Context, api *client.Client, plan *core.Plan) {
	unchanged := map[string]bool{}
	for i := range plan.Services {
		if s := &plan.Services[i]; s.Action == core.ActionNone {
			unchanged[s.Service] = true
		}
	}
	if len(unchanged) == 0 {
		return
	}
	page, _ := api.Problems(c.Context, "") // the apply has succeeded, even if this fails
	unwell := []core.ProblemCode{
		core.ProblemCrashLoop, core.ProblemOutOfMemory, core.ProblemUnhealthy, core.ProblemInstanceUnreachable,
		core.ProblemNotServing, core.ProblemWaitsForNode, core.ProblemServiceWaiting, core.ProblemNoRoom,
	}
	for _, r := range page.Items {
		switch {
		case !unchanged[r.Service], r.Severity != core.SeverityCritical && !slices.Contains(unwell, r.Code):
		case ui.ForPrograms(c):
			u.SayErr("warning: %s\n", table.Clean(r.Message))
		default:
			u.PrintRisk(&r)
		}
	}
}
