package main

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"os"
	"strings"

	"github.com/urfave/cli/v2"
	"golang.org/x/term"

	"github.com/instarhq/instar/cmd/instar/secretsource"
	"github.com/instarhq/instar/cmd/instar/table"
	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/api/client"
)

func (u *ui) secretCommand() *cli.Command {
	reason := reasonFlag()
	yes := yesFlag()
	return &cli.Command{Name: "secret", Usage: "passwords and keys for services: set, list, history, remove, rotate-key, recovery-key, recover", Subcommands: []*cli.Command{
		{
			Name: "set", Usage: "set the value of a secret, and roll it out to the services that use it", ArgsUsage: "NAME < FILE",
			Description: "Reads the value from standard input or from a prompt, never from the command line, which other users can see. If the value is a\n" +
				"single line of text, the newline at its end is removed; -exact keeps it.\n" +
				"Every service that uses the secret gets a new revision. The command follows the rollouts. The same value again\n" +
				"is rolled out to the services that still have an older one.\n" +
				"If another deployer has chosen the services of the secret, the command asks, unless -service names them.\n\n" +
				"Examples:\n  instar secret set db -service web < db.password\n  openssl rand -hex 32 | instar secret set session-key",
			Flags: append([]cli.Flag{
				&cli.StringSliceFlag{Name: "service", Usage: "a `SERVICE` that may use the secret; the list replaces the current one (may be repeated)"},
				&cli.BoolFlag{Name: "later", Usage: "only store the value; services get it at their next apply"},
				&cli.BoolFlag{Name: "exact", Usage: "keep the newline at the end"},
				yes, reason,
			}, waitFlags()...),
			Action: oneArgument("secret", u.secretSet),
		},
		{Name: "list", Aliases: []string{"ls"}, Usage: "list secrets, and the services that use them; values are never shown", Description: "Example:\n  instar secret list", Action: noArgument(u.secretList)},
		{Name: "history", Usage: "list the versions of a secret, without the values", ArgsUsage: "NAME", Description: "Example:\n  instar secret history db", Action: oneArgument("secret", u.secretHistory)},
		{
			Name: "remove", Aliases: []string{"rm"}, Usage: "delete a secret, or one version of it", ArgsUsage: "NAME",
			Description: "Deletes the encryption keys on every voter. The encrypted values in the audit log and in snapshots can then never be read again.\n\n" +
				"Examples:\n  instar secret remove old-token\n  instar secret remove db -value 2",
			Flags: []cli.Flag{&cli.IntFlag{Name: "value", Usage: "only the version `N`; instar secret history shows the numbers"}, yes, reason}, Action: oneArgument("secret", u.secretRemove),
		},
		{
			Name: "rotate-key", Usage: "encrypt all values with new keys, and delete the old keys",
			Description: "Services are not affected. If a voter was stolen, its old keys still decrypt old copies of the data: then also set new values.\n\nExample:\n  instar secret rotate-key",
			Flags:       []cli.Flag{reason}, Action: noArgument(u.secretRotate),
		},
		u.recoveryKeyCommand(), u.recoverCommand(),
	}}
}

func (u *ui) secretSet(c *cli.Context, api *client.Client, name string) error {
	known, _ := api.Secret(c.Context, name) // a new secret has no services; the daemon checks again, and reports other errors
	services, err := u.secretServices(c, &known)
	if err != nil {
		return err
	}
	value, err := u.secretValue(c, name)
	if err != nil {
		return err
	}
	set := core.NewSecretValue{Value: value, Services: services, Later: c.Bool("later")}
	applied, err := api.SetSecret(c.Context, writeOptions(c), name, set)
	if err != nil {
		return err
	}
	if !machine(c) && applied.Note == "" {
		u.printRecipients(&applied, known.Sources)
		u.printSecretSet(name, &applied, set.Later, len(known.UsedBy) > 0)
	}
	return u.applied(c, api, applied, "secret "+name+" is set", nil)
}

// secretServices returns the services that the user has named or confirmed; nil: they need no confirmation, and stay.
func (u *ui) secretServices(c *cli.Context, known *core.SecretView) ([]string, error) {
	if c.IsSet("service") {
		return listed(c, "service"), nil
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
	return s.Services, u.agreed(c, question)
}

// printRecipients shows who may read the value of a secret.
func (u *ui) printRecipients(a *core.Applied, sources []string) {
	if len(sources) > 0 {
		say(u.out, "sources that get the value: %s\n", strings.Join(sources, ", "))
	}
	if a.Plan != nil && len(a.Plan.Secrets) > 0 && len(a.Plan.Secrets[0].Services) > 0 {
		say(u.out, "services that may read the value: %s\n", strings.Join(a.Plan.Secrets[0].Services, ", "))
	}
}

// printSecretSet shows which services get a new revision.
func (u *ui) printSecretSet(name string, a *core.Applied, later, isUsed bool) {
	switch {
	case later:
		say(u.out, "services get the new value of %s at their next apply\n", name)
	case a.Plan == nil, len(a.Plan.Services) == 0 && len(a.Rollouts) > 0: // the request is repeated, or the rollouts have begun before
	case len(a.Plan.Services) == 0 && isUsed:
		say(u.out, "no service needs a new revision\n")
	case len(a.Plan.Services) == 0:
		say(u.out, "no service uses %s yet\n", name)
	default:
		for i := range a.Plan.Services {
			u.printServicePlan(&a.Plan.Services[i])
		}
	}
}

// secretValue reads the value from standard input, or asks for it.
func (u *ui) secretValue(c *cli.Context, name string) ([]byte, error) {
	if f, ok := u.in.(*os.File); ok && term.IsTerminal(int(f.Fd())) {
		value, err := readHidden(f, u.err, "Value of "+name+" (hidden): ")
		if err != nil {
			return nil, fmt.Errorf("read the value: %w", err)
		}
		if bytes.ContainsRune(value, '\n') { // its end is not known, so a slow paste would be cut
			return nil, usage("the value has several lines, and was not stored").withHint("give it as a file: instar secret set %s < FILE", name)
		}
		return value, nil
	}
	value, err := io.ReadAll(io.LimitReader(u.in, core.MaxSecretBytes+1))
	if err != nil {
		return nil, fmt.Errorf("read the value: %w", err)
	}
	if c.Bool("exact") {
		return value, nil
	}
	text, note := secretsource.Text(value)
	if note != "" {
		say(u.err, "%s; -exact keeps the value unchanged\n", note)
	}
	return text, nil
}

// readSecrets reads the values of secrets that a set takes from files, commands or Vault.
func readSecrets(ctx context.Context, set *core.Set) error {
	for i := range set.Secrets {
		d := &set.Secrets[i]
		if d.From == nil {
			continue
		}
		var err error
		if d.Value, err = secretsource.Read(ctx, d.From); err != nil {
			return &exitError{code: exitFailed, message: fmt.Sprintf("secret %q: %v", d.Name, err)}
		}
		if len(d.Value) == 0 {
			return &exitError{code: exitFailed, message: fmt.Sprintf("secret %q: its value is empty", d.Name)}
		}
	}
	return nil
}

func (u *ui) secretList(c *cli.Context, api *client.Client) error {
	items, err := fetchAll(c.Context, api.Secrets, client.List{})
	if err != nil {
		return err
	}
	return u.show(c, items, func() error {
		if len(items) == 0 {
			say(u.out, "no secrets; set one with: instar secret set NAME < FILE\n")
			return nil
		}
		t := table.New("NAME", "VALUE", "SET", "BY", "SERVICES", "USED BY")
		for i := range items {
			s := &items[i]
			value, set, by := u.style.Warn("none"), "–", "–"
			if len(s.Values) > 0 {
				v := &s.Values[0]
				value, set, by = number(v.Number), ago(v.Created), v.By
				if v.Lost {
					value = u.style.Bad("lost")
				}
			}
			t.Row(s.Secret.Name, value, set, by, strings.Join(s.Secret.Services, ", "), strings.Join(s.UsedBy, ", "))
		}
		if err := t.Write(u.out, u.style); err != nil {
			return err
		}
		for i := range items {
			for _, use := range items[i].Outdated {
				say(u.out, "%s service %s serves value %d of %s, but the newest is value %d\n",
					u.style.Warn("!"), use.Service, use.Value, use.Secret, use.Newest)
			}
		}
		return nil
	})
}

func (u *ui) secretHistory(c *cli.Context, api *client.Client, name string) error {
	s, err := api.Secret(c.Context, name)
	if err != nil {
		return err
	}
	return u.show(c, s, func() error {
		t := table.New("VALUE", "SET", "BY", "STATE")
		for i := range s.Values {
			v := &s.Values[i]
			state := "kept"
			switch {
			case !v.Destroyed.IsZero():
				state = u.style.Faint("deleted " + ago(v.Destroyed))
			case v.Lost:
				state = u.style.Bad("the key is lost: set the secret again")
			case len(v.UsedBy) > 0:
				state = u.style.Good("used by " + strings.Join(v.UsedBy, ", "))
			}
			t.Row(number(v.Number), ago(v.Created), v.By, state)
		}
		return t.Write(u.out, u.style)
	})
}

func (u *ui) secretRemove(c *cli.Context, api *client.Client, name string) error {
	what := "secret " + name + " with all versions"
	if n := c.Int("value"); n != 0 {
		what = fmt.Sprintf("version %d of secret %s", n, name)
	}
	if err := u.agreed(c, "Delete "+what+"? This cannot be undone."); err != nil {
		return err
	}
	receipt, err := api.RemoveSecret(c.Context, writeOptions(c), name, c.Int("value"))
	if err != nil {
		return err
	}
	return u.done(c, receipt, "%s is deleted (record %d)", what, receipt.Seq)
}

func (u *ui) secretRotate(c *cli.Context, api *client.Client) error {
	out, err := api.RotateSecretKeys(c.Context, writeOptions(c))
	if err != nil {
		return err
	}
	return u.show(c, out, func() error {
		say(u.out, "%s encrypted %d values with new keys; the old keys are deleted\n", u.style.Good("✔"), out.Values)
		for _, id := range out.Lost {
			say(u.out, "  %s the key of %s is lost: set the secret again\n", u.style.Warn("!"), id)
		}
		return nil
	})
}
