package main

import (
	"github.com/urfave/cli/v2"

	"github.com/instarhq/instar/cmd/instar/internal/connect"
	"github.com/instarhq/instar/cmd/instar/internal/ui"
	"github.com/instarhq/instar/core/api/client"
)

func versionCommand(u *ui.UI) *cli.Command {
	return &cli.Command{
		Name: "version", Usage: "show the versions of the client and the daemon", Description: "Example:\n  instar version -o json",
		Action: func(c *cli.Context) error {
			out := map[string]string{"client": Version}
			api, err := connect.Client(c)
			if err != nil {
				return err
			}
			if h, err := api.Health(c.Context); err == nil {
				out["daemon"], out["address"] = h.Version, api.Address()
			}
			return u.Show(c, out, func() error {
				u.Say("instar  %s\n", Version)
				if out["daemon"] != "" {
					u.Say("instard %s at %s\n", out["daemon"], out["address"])
					return nil
				}
				u.Say("instard does not answer at %s\n", client.Discover(ui.GlobalFlag(c, "address")))
				return nil
			})
		},
	}
}
