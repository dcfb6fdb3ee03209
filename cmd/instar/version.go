package main

import (
	"github.com/urfave/cli/v2"

	"github.com/instarhq/instar/core/api/client"
)

func (u *ui) versionCommand() *cli.Command {
	return &cli.Command{
		Name: "version", Usage: "show the versions of the client and the daemon", Description: "Example:\n  instar version -o json",
		Action: func(c *cli.Context) error {
			out := map[string]string{"client": version}
			api, err := connect(c)
			if err != nil {
				return err
			}
			if h, err := api.Health(c.Context); err == nil {
				out["daemon"], out["address"] = h.Version, api.Address()
			}
			return u.show(c, out, func() error {
				say(u.out, "instar  %s\n", version)
				if out["daemon"] != "" {
					say(u.out, "instard %s at %s\n", out["daemon"], out["address"])
					return nil
				}
				say(u.out, "instard does not answer at %s\n", client.Discover(flag(c, "address")))
				return nil
			})
		},
	}
}
