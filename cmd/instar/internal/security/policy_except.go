package security

import (
	"errors"
	"io/fs"
	"os"
	"time"

	"github.com/urfave/cli/v2"

	"github.com/instarhq/instar/cmd/instar/internal/connect"
	"github.com/instarhq/instar/cmd/instar/internal/ui"
	"github.com/instarhq/instar/cmd/instar/internal/ui/table"
	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/api/client"
	"github.com/instarhq/instar/sdk/kit/english"
)

func (u commands) policyViolations(c *cli.Context, api *client.Client) error {
	items, err := connect.All(c.Context, api.Violations, client.List{Service: c.String("service")})
	if err != nil {
		return err
	}
	shown, denied := []core.PolicyViolation{}, false
	for i := range items {
		if v := &items[i]; c.String("policy") == "" || c.String("policy") == v.Policy {
			shown = append(shown, *v)
			denied = denied || v.Level == core.PolicyDenies && v.Exception == ""
		}
	}
	err = u.Show(c, shown, func() error {
		if len(shown) == 0 {
			u.Say("no service violates a policy\n")
			return nil
		}
		return u.PrintViolations(shown)
	})
	if err == nil && denied {
		return ui.ErrReported
	}
	return err
}

func (u commands) policyExcept(c *cli.Context, api *client.Client) error {
	if c.NArg() != 2 {
		return ui.Usage("expected two arguments (policy and service), got %d", c.NArg()).
			WithHint("instar policy except POLICY SERVICE -for 24h -reason TEXT")
	}
	if c.Duration("for") <= 0 {
		return ui.Usage("the flag -for is missing: how long the exception is valid").
			WithHint("instar policy except %s %s -for 24h -reason TEXT", c.Args().Get(0), c.Args().Get(1))
	}
	if c.String("reason") == "" {
		return ui.Usage("the flag -reason is missing").
			WithHint("the reason is kept in the audit log, and shown with the exception")
	}
	made, err := api.Except(c.Context, connect.Write(c), c.Args().Get(0), c.Args().Get(1), c.Duration("for"))
	if err != nil {
		return err
	}
	return u.Show(c, made, func() error {
		e := &made.Exception
		u.SayDone("service %s may violate policy %s until %s (record %d); to end that earlier: instar policy revoke %s\n",
			e.Service, e.Policy, table.Clock(e.Until), made.Receipt.Seq, e.ID)
		return nil
	})
}

func (u commands) policyExceptions(c *cli.Context, api *client.Client) error {
	items, err := connect.All(c.Context, api.Exceptions, client.List{})
	if err != nil {
		return err
	}
	return u.Show(c, items, func() error {
		if len(items) == 0 {
			u.Say("no exceptions\n")
			return nil
		}
		return u.exceptionTable(items)
	})
}

func (u commands) exceptionTable(items []core.PolicyException) error {
	t := table.New("ID", "POLICY", "SERVICE", "UNTIL", "BY", "REASON")
	for i := range items {
		e := &items[i]
		t.Row(e.ID, e.Policy, e.Service, table.Clock(e.Until), e.By, table.Clean(e.Reason))
	}
	return t.Write(u.Out, u.Style)
}

func (u commands) policyRevoke(c *cli.Context, api *client.Client, id string) error {
	receipt, err := api.RevokeException(c.Context, connect.Write(c), id)
	if err != nil {
		return err
	}
	return u.Done(c, receipt, "exception %s is revoked (record %d)", id, receipt.Seq)
}

func (u commands) policyReplay(c *cli.Context, api *client.Client) error {
	if c.NArg() > 1 {
		return ui.Usage("expected at most one policy, file or directory, got %d", c.NArg())
	}
	request, err := u.replayRequest(c)
	if err != nil {
		return err
	}
	r, err := api.ReplayPolicies(c.Context, request)
	if err != nil {
		return err
	}
	return u.Show(c, r, func() error { return u.printReplay(&r) })
}

// replayRequest reads the argument: a file if one with that name exists, else the name of a policy.
func (u commands) replayRequest(c *cli.Context) (core.ReplayRequest, error) {
	request := core.ReplayRequest{Since: core.Duration(c.Duration("since"))}
	if !c.Args().Present() {
		return request, nil
	}
	name := c.Args().First()
	if _, err := os.Stat(name); errors.Is(err, fs.ErrNotExist) && core.CheckName("policy", name) == nil {
		request.Name = name
		return request, nil
	}
	var err error
	request.Policies, err = u.policies(c, []string{name})
	if err == nil && len(request.Policies) == 0 {
		return request, ui.Usage("%s declares no policy", name)
	}
	return request, err
}

func (u commands) printReplay(r *core.PolicyReplay) error {
	if r.Changes == 0 {
		u.Say("no service was changed in that time (%d records)\n", r.Records)
		return nil
	}
	u.Say("%d of %s since %s would have been refused\n",
		r.Refused, english.Count(r.Changes, "change"), r.Since.Local().Format(time.DateTime))
	if len(r.Found) == 0 {
		return nil
	}
	u.Say("\n")
	t := table.New("TIME", "SERVICE", "CHANGE", "BY", "POLICY", "", "REASON", "RECORD")
	for i := range r.Found {
		f := &r.Found[i]
		what := u.Style.Warn("warned")
		if f.Verdict.Refuses() {
			what = u.Style.Bad("refused")
		} else if f.Verdict.Level == core.PolicyObserves || f.Verdict.Standing {
			what = u.Style.Faint("recorded")
		}
		why := f.Verdict.Message
		if f.Verdict.Failure != "" {
			why = f.Verdict.Failure
		}
		// a record's number
		t.Row(f.Time.Local().Format(time.DateTime), f.Verdict.Service, f.Verb, f.By, f.Verdict.Policy, what,
			table.Clean(why), table.Number(int(f.Seq)))
	}
	if err := t.Write(u.Out, u.Style); err != nil {
		return err
	}
	if r.More > 0 {
		u.Say("and %d more\n", r.More)
	}
	return nil
}
