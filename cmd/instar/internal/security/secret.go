package security

import (
	"bytes"
	"fmt"
	"io"
	"os"
	"strings"

	"github.com/urfave/cli/v2"
	"golang.org/x/term"

	"github.com/instarhq/instar/cmd/instar/internal/connect"
	"github.com/instarhq/instar/cmd/instar/internal/follow"
	"github.com/instarhq/instar/cmd/instar/internal/secretsource"
	"github.com/instarhq/instar/cmd/instar/internal/ui"
	"github.com/instarhq/instar/cmd/instar/internal/ui/table"
	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/api/client"
)

func (u commands) secretCommand() *cli.Command {
	reason := ui.ReasonFlag()
	yes := ui.YesFlag()
	return &cli.Command{
		Name:  "secret",
		Usage: "passwords and keys for services: set, list, history, remove, rotate-key, recovery-key, recover",
		Subcommands: []*cli.Command{
			{
				Name: "set", Usage: "set the value of a secret, and roll it out to the services that use it",
				ArgsUsage: "NAME < FILE",
				Description: "Reads the value from standard input or from a prompt, never from the command line, which " +
					"other users can see. If the value is a\n" +
					"single line of text, the newline at its end is removed; -exact keeps it.\n" +
					"Every service that uses the secret gets a new revision. The command follows the rollouts. The " +
					"same value again\n" +
					"is rolled out to the services that still have an older one.\n" +
					"If another deployer has chosen the services of the secret, the command asks, unless -service names them.\n\n" +
					"Examples:\n  instar secret set db -service web < ~/secrets/db\n" +
					"  openssl rand -hex 32 | instar secret set session-key",
				Flags: append([]cli.Flag{
					&cli.StringSliceFlag{
						Name:  "service",
						Usage: "a `SERVICE` that may use the secret; the list replaces the current one (may be repeated)",
					},
					&cli.BoolFlag{Name: "later", Usage: "only store the value; services get it at their next apply"},
					&cli.BoolFlag{Name: "exact", Usage: "keep the newline at the end"},
					yes, reason,
				}, follow.RolloutFlags()...),
				Action: connect.OneArgument("secret", u.secretSet),
			},
			{
				Name: "list", Aliases: []string{"ls"},
				Usage:       "list secrets, and the services that use them; values are never shown",
				Description: "Example:\n  instar secret list", Action: connect.NoArgument(u.secretList),
			},
			{
				Name: "history", Usage: "list the versions of a secret, without the values", ArgsUsage: "NAME",
				Description: "Example:\n  instar secret history db", Action: connect.OneArgument("secret", u.secretHistory),
			},
			{
				Name: "remove", Aliases: []string{"rm"}, Usage: "delete a secret, or one version of it", ArgsUsage: "NAME",
				Description: "Deletes the encryption keys on every voter. The encrypted values in the audit log and in " +
					"snapshots can then never be read again.\n\n" +
					"Examples:\n  instar secret remove old-token\n  instar secret remove db -value 2",
				Flags: []cli.Flag{
					&cli.IntFlag{Name: "value", Usage: "only the version `N`; instar secret history shows the numbers"}, yes, reason,
				}, Action: connect.OneArgument("secret", u.secretRemove),
			},
			{
				Name: "rotate-key", Usage: "encrypt all values with new keys, and delete the old keys",
				Description: "Services are not affected. If a voter was stolen, its old keys still decrypt old copies of " +
					"the data: then also set new values.\n\nExample:\n  instar secret rotate-key",
				Flags: []cli.Flag{reason}, Action: connect.NoArgument(u.secretRotate),
			},
			u.recoveryKeyCommand(), u.recoverCommand(),
		},
	}
}

func (u commands) secretSet(c *cli.Context, api *client.Client, name string) error {
	// a new secret has no services; the daemon checks again, and reports other errors
	known, _ := api.Secret(c.Context, name)
	services, err := u.secretServices(c, &known)
	if err != nil {
		return err
	}
	value, err := u.secretValue(c, name)
	if err != nil {
		return err
	}
	set := core.NewSecretValue{Value: value, Services: services, Later: c.Bool("later")}
	applied, err := api.SetSecret(c.Context, connect.Write(c), name, set)
	if err != nil {
		return err
	}
	if !ui.ForPrograms(c) && applied.Note == "" {
		u.printRecipients(&applied, known.Sources)
		u.printSecretSet(name, &applied, set.Later, len(known.UsedBy) > 0)
	}
	return follow.Applied(u.UI, c, api, applied, "secret "+name+" is set", nil)
}

// secretServices returns the services that the user has named or confirmed; nil: they need no confirmation, and stay.
func (u commands) secretServices(c *cli.Context, known *core.SecretView) ([]string, error) {
	if c.IsSet("service") {
		return ui.ListFlag(c, "service"), nil
	}
	if !known.Unconfirmed {
		return nil, nil
	}
	s, who := &known.Secret, "a deployer"
	if s.ServicesBy != "" {
		who = "the deployer " + table.Clean(s.ServicesBy)
	}
	question := fmt.Sprintf("The value of %s will be open to the services %s, which %s has chosen. Set it?",
		s.Name, strings.Join(s.Services, ", "), who)
	return s.Services, u.Confirm(c, question)
}

// printRecipients shows who may read the value of a secret.
func (u commands) printRecipients(a *core.Applied, sources []string) {
	if len(sources) > 0 {
		u.Say("sources that get the value: %s\n", strings.Join(sources, ", "))
	}
	if a.Plan != nil && len(a.Plan.Secrets) > 0 && len(a.Plan.Secrets[0].Services) > 0 {
		u.Say("services that may read the value: %s\n", strings.Join(a.Plan.Secrets[0].Services, ", "))
	}
}

// printSecretSet shows which services get a new revision.
func (u commands) printSecretSet(name string, a *core.Applied, later, isUsed bool) {
	switch {
	case later:
		u.Say("services get the new value of %s at their next apply\n", name)
	case a.Plan == nil, len(a.Plan.Services) == 0 && len(a.Rollouts) > 0:
		// the request is repeated, or the rollouts have begun before
	case len(a.Plan.Services) == 0 && isUsed:
		u.Say("no service needs a new revision\n")
	case len(a.Plan.Services) == 0:
		u.Say("no service uses %s yet\n", name)
	default:
		for i := range a.Plan.Services {
			u.PrintServicePlan(&a.Plan.Services[i])
		}
	}
}

// secretValue reads the value from standard input, or asks for it.
func (u commands) secretValue(c *cli.Context, name string) ([]byte, error) {
	if f, ok := u.In.(*os.File); ok && term.IsTerminal(int(f.Fd())) {
		value, err := ui.ReadHidden(f, u.Err, "Value of "+name+" (hidden): ")
		if err != nil {
			return nil, fmt.Errorf("read the value: %w", err)
		}
		if bytes.ContainsRune(value, '\n') { // its end is not known, so a slow paste would be cut
			return nil, ui.Usage("the value has several lines, and was not stored").
				WithHint("give it as a file: instar secret set %s < FILE", name)
		}
		return value, nil
	}
	value, err := io.ReadAll(io.LimitReader(u.In, core.MaxSecretBytes+1))
	if err != nil {
		return nil, fmt.Errorf("read the value: %w", err)
	}
	if c.Bool("exact") {
		return value, nil
	}
	text, note := secretsource.Text(value)
	if note != "" {
		u.SayErr("%s; -exact keeps the value unchanged\n", note)
	}
	return text, nil
}

func (u commands) secretList(c *cli.Context, api *client.Client) error {
	items, err := connect.All(c.Context, api.Secrets, client.List{})
	if err != nil {
		return err
	}
	return u.Show(c, items, func() error {
		if len(items) == 0 {
			u.Say("no secrets; set one with: instar secret set NAME < FILE\n")
			return nil
		}
		t := table.New("NAME", "VALUE", "SET", "BY", "SERVICES", "USED BY")
		for i := range items {
			s := &items[i]
			value, set, by := u.Style.Warn("none"), "–", "–"
			if len(s.Values) > 0 {
				v := &s.Values[0]
				value, set, by = table.Number(v.Number), table.Ago(v.Created), v.By
				if v.Lost {
					value = u.Style.Bad("lost")
				}
			}
			t.Row(s.Secret.Name, value, set, by, strings.Join(s.Secret.Services, ", "), strings.Join(s.UsedBy, ", "))
		}
		if err := t.Write(u.Out, u.Style); err != nil {
			return err
		}
		for i := range items {
			for _, use := range items[i].Outdated {
				u.Say("%s service %s serves value %d of %s, but the newest is value %d\n",
					u.Style.Warn("!"), use.Service, use.Value, use.Secret, use.Newest)
			}
		}
		return nil
	})
}

func (u commands) secretHistory(c *cli.Context, api *client.Client, name string) error {
	s, err := api.Secret(c.Context, name)
	if err != nil {
		return err
	}
	return u.Show(c, s, func() error {
		t := table.New("VALUE", "SET", "BY", "STATE")
		for i := range s.Values {
			v := &s.Values[i]
			state := "kept"
			switch {
			case !v.Destroyed.IsZero():
				state = u.Style.Faint("deleted " + table.Ago(v.Destroyed))
			case v.Lost:
				state = u.Style.Bad("the key is lost: set the secret again")
			case len(v.UsedBy) > 0:
				state = u.Style.Good("used by " + strings.Join(v.UsedBy, ", "))
			}
			t.Row(table.Number(v.Number), table.Ago(v.Created), v.By, state)
		}
		return t.Write(u.Out, u.Style)
	})
}

func (u commands) secretRemove(c *cli.Context, api *client.Client, name string) error {
	what := "secret " + name + " with all versions"
	if n := c.Int("value"); n != 0 {
		what = fmt.Sprintf("version %d of secret %s", n, name)
	}
	if err := u.Confirm(c, "Delete "+what+"? This cannot be undone."); err != nil {
		return err
	}
	receipt, err := api.RemoveSecret(c.Context, connect.Write(c), name, c.Int("value"))
	if err != nil {
		return err
	}
	return u.Done(c, receipt, "%s is deleted (record %d)", what, receipt.Seq)
}

func (u commands) secretRotate(c *cli.Context, api *client.Client) error {
	out, err := api.RotateSecretKeys(c.Context, connect.Write(c))
	if err != nil {
		return err
	}
	return u.Show(c, out, func() error {
		u.SayDone("encrypted %d values with new keys; the old keys are deleted\n", out.Values)
		for _, id := range out.Lost {
			u.Say("  %s the key of %s is lost: set the secret again\n", u.Style.Warn("!"), id)
		}
		return nil
	})
}
