package access

import (
	"strings"

	"github.com/urfave/cli/v2"

	"github.com/instarhq/instar/cmd/instar/internal/connect"
	"github.com/instarhq/instar/cmd/instar/internal/ui"
	"github.com/instarhq/instar/cmd/instar/internal/ui/table"
	"github.com/instarhq/instar/core/api/client"
)

func (u commands) contextCommand() *cli.Command {
	return &cli.Command{
		Name: "context", Usage: "saved logins, one for each cluster: list, use, show, remove", Subcommands: []*cli.Command{
			{
				Name: "list", Aliases: []string{"ls"}, Usage: "list contexts",
				Description: "Example:\n  instar context list", Action: u.contextList,
			},
			{
				Name: "use", Usage: "make a context the current one", ArgsUsage: "NAME",
				Description: "Example:\n  instar context use prod\n\n-context, INSTAR_CONTEXT, -address and INSTAR_ADDR " +
					"take precedence over it.", Action: u.contextUse,
			},
			{
				Name: "show", Usage: "show a context, without its secrets", ArgsUsage: "[NAME]",
				Description: "Example:\n  instar context show prod", Action: u.contextShow,
			},
			{
				Name: "remove", Aliases: []string{"rm"}, Usage: "delete a context from this machine", ArgsUsage: "NAME",
				Description: "Example:\n  instar context remove prod\n\n" +
					"Its token stays valid until you revoke it: instar token revoke.", Action: u.contextRemove,
			},
		},
	}
}

// contextView is what users see of a context.
type contextView struct {
	Name        string `json:"name"`
	Address     string `json:"address"`
	Current     bool   `json:"current"`
	CA          bool   `json:"ca"` // the cluster's CA is pinned
	Token       bool   `json:"token"`
	Certificate bool   `json:"certificate"`

	Voters []client.Voter `json:"voters,omitempty"`
}

func viewContext(s connect.Contexts, name string) (contextView, error) {
	c, err := s.Load(name)
	if err != nil {
		return contextView{}, err
	}
	current, err := s.Current()
	return contextView{
		Name: name, Address: c.Address, Current: name == current, CA: c.CA != "", Token: c.Token != "",
		Certificate: c.Certificate != "", Voters: c.Voters,
	}, err
}

// credential is what a context authenticates with.
func (v contextView) credential() string {
	switch {
	case v.Certificate:
		return "certificate"
	case v.Token:
		return "token"
	}
	return ""
}

func (u commands) contextList(c *cli.Context) error {
	if err := ui.NoArgument(c); err != nil {
		return err
	}
	store, err := connect.OpenContexts()
	if err != nil {
		return err
	}
	names, err := store.List()
	if err != nil {
		return err
	}
	views := []contextView{}
	for _, name := range names {
		v, err := viewContext(store, name)
		if err != nil {
			return err
		}
		views = append(views, v)
	}
	return u.Show(c, views, func() error {
		t := table.New("", "CONTEXT", "ADDRESS", "LOGIN BY")
		for _, v := range views {
			mark := ""
			if v.Current {
				mark = "*"
			}
			t.Row(mark, v.Name, v.Address, v.credential())
		}
		return t.Write(u.Out, u.Style)
	})
}

func (u commands) contextUse(c *cli.Context) error {
	name, err := ui.OneArgument(c, "context")
	if err != nil {
		return err
	}
	store, err := connect.OpenContexts()
	if err != nil {
		return err
	}
	s, err := store.Load(name)
	if err != nil {
		return err
	}
	if err := store.Use(name); err != nil {
		return err
	}
	u.Say("the current context is now %s (%s)\n", name, s.Address)
	return nil
}

func (u commands) contextShow(c *cli.Context) error {
	store, err := connect.OpenContexts()
	if err != nil {
		return err
	}
	name := c.Args().First()
	if name == "" {
		name, err = store.Current()
		if err != nil {
			return err
		}
	}
	if name == "" {
		return ui.Usage("no context is selected").WithHint("instar login ADDRESS, or instar context use NAME")
	}
	v, err := viewContext(store, name)
	if err != nil {
		return err
	}
	return u.Show(c, v, func() error {
		u.Say("context   %s\naddress   %s\n", v.Name, v.Address)
		for _, voter := range v.Voters {
			u.Say("voter     %s  %s\n", voter.Node, strings.Join(voter.Addresses, " "))
		}
		if credential := v.credential(); credential != "" {
			u.Say("login by  %s\n", credential)
		}
		return nil
	})
}

func (u commands) contextRemove(c *cli.Context) error {
	name, err := ui.OneArgument(c, "context")
	if err != nil {
		return err
	}
	store, err := connect.OpenContexts()
	if err != nil {
		return err
	}
	if err := store.Remove(name); err != nil {
		return err
	}
	u.Say("context %s is deleted\n", name)
	return nil
}
