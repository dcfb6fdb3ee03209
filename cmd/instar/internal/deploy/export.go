package deploy

import (
	"io"

	"github.com/urfave/cli/v2"

	"github.com/instarhq/instar/cmd/instar/internal/connect"
	"github.com/instarhq/instar/core/api/client"
)

func (u commands) exportCommand() *cli.Command {
	return &cli.Command{
		Name: "export", Usage: "print the declaration of a service as HCL", ArgsUsage: "SERVICE",
		Description: "Prints the service and its configs, without defaults. Secrets are only named. The plan of the " +
			"result is empty, unless the source of the artifact or a secret has changed since the deploy.\n\n" +
			"Example:\n  instar export shop > shop.hcl",
		Flags: []cli.Flag{&cli.IntFlag{
			Name: "revision", Usage: "print revision `N`, with the current count and scaling", DefaultText: "the desired one",
		}},
		Action: connect.OneArgument("service", u.export),
	}
}

func (u commands) export(c *cli.Context, api *client.Client, service string) error {
	exported, err := api.ExportService(c.Context, service, c.Int("revision"))
	if err != nil {
		return err
	}
	return u.Show(c, exported, func() error {
		_, err := io.WriteString(u.Out, exported.HCL)
		for _, warning := range exported.Warnings {
			u.SayErr("warning: %s\n", warning)
		}
		return err
	})
}
