package main

import (
	"time"

	"github.com/urfave/cli/v2"

	"github.com/instarhq/instar/cmd/instar/table"
	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/api/client"
)

func (u *ui) certificateCommand() *cli.Command {
	return &cli.Command{Name: "certificate", Aliases: []string{"cert"}, Usage: "certificates of routes: list, show, renew", Subcommands: []*cli.Command{
		{
			Name: "list", Aliases: []string{"ls"}, Usage: "list certificates with their expiry and last error",
			Description: "A route gets one with tls { acme = \"ops@example.com\" }. instar cluster status shows the certificates of the nodes.\n\nExample:\n  instar certificate list",
			Action:      noArgument(u.certificateList),
		},
		{
			Name: "show", Usage: "show a certificate", ArgsUsage: "HOST", Description: "Example:\n  instar certificate show shop.example.com", Action: oneArgument("host", u.certificateShow),
		},
		{
			Name: "renew", Usage: "order a new certificate now", ArgsUsage: "HOST",
			Description: "instar renews certificates automatically. Use this after you have fixed the reason for a failure, or to replace a leaked key.\n" +
				"The old certificate stays in use until the new one is issued.\n\nExample:\n  instar certificate renew shop.example.com",
			Flags:  []cli.Flag{reasonFlag()},
			Action: oneArgument("host", u.hostCertificateRenew),
		},
	}}
}

func (u *ui) certificateList(c *cli.Context, api *client.Client) error {
	items, err := fetchAll(c.Context, api.HostCertificates, client.List{})
	if err != nil {
		return err
	}
	return u.show(c, items, func() error {
		if len(items) == 0 {
			say(u.out, "instar obtains no certificates; a route gets one with tls { acme = \"ops@example.com\" }\n")
			return nil
		}
		return u.certificateTable(items)
	})
}

func (u *ui) certificateTable(items []core.HostCertificateView) error {
	t := table.New("HOST", "ISSUER", "VALID UNTIL", "RENEWAL", "ROUTES")
	for i := range items {
		v := &items[i].Certificate
		until, renewal := u.style.Bad("none yet"), ""
		if v.Value != 0 {
			if until = v.Until.Local().Format("2006-01-02 15:04"); !v.Valid(time.Now()) {
				until = u.style.Bad(until)
			}
			renewal = v.Renew.Local().Format(time.DateOnly)
		}
		if len(items[i].Routes) == 0 {
			renewal = "not in use"
		}
		t.Row(v.Host, v.Issuer, until, renewal, list(items[i].Routes))
	}
	if err := t.Write(u.out, u.style); err != nil {
		return err
	}
	for i := range items {
		if v := &items[i].Certificate; v.Failure != "" {
			next := "within 10 minutes" // the leader does not store an attempt that fails as the one before
			if v.Again.After(time.Now()) {
				next = v.Again.Local().Format("2006-01-02 15:04:05")
			}
			say(u.out, "%s %s: %s; next attempt %s\n", u.style.Warn("!"), v.Host, table.Clean(v.Failure), next)
		}
	}
	return nil
}

func (u *ui) certificateShow(c *cli.Context, api *client.Client, host string) error {
	v, err := api.HostCertificate(c.Context, host)
	if err != nil {
		return err
	}
	return u.show(c, v, func() error { return u.certificateTable([]core.HostCertificateView{v}) })
}

func (u *ui) hostCertificateRenew(c *cli.Context, api *client.Client, host string) error {
	a, err := api.RenewHostCertificate(c.Context, client.Write{Reason: c.String("reason")}, host)
	if err != nil {
		return err
	}
	return u.applied(c, api, a, "a new certificate for "+host+" is being ordered; instar certificate show "+host+" shows the result", nil)
}
