package security

import (
	"cmp"
	"context"
	"time"

	"github.com/urfave/cli/v2"

	"github.com/instarhq/instar/cmd/instar/internal/connect"
	"github.com/instarhq/instar/cmd/instar/internal/follow"
	"github.com/instarhq/instar/cmd/instar/internal/ui"
	"github.com/instarhq/instar/cmd/instar/internal/ui/table"
	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/api/client"
)

func (u commands) certificateCommand() *cli.Command {
	return &cli.Command{
		Name: "certificate", Aliases: []string{"cert"}, Usage: "certificates of routes: list, show, renew",
		Subcommands: []*cli.Command{
			{
				Name: "list", Aliases: []string{"ls"}, Usage: "list certificates with their expiry and last error",
				Description: "A route gets one with tls { acme = \"ops@example.com\" }. instar cluster status shows the " +
					"certificates of the nodes.\n\nExample:\n  instar certificate list",
				Action: connect.NoArgument(u.certificateList),
			},
			{
				Name: "show", Usage: "show a certificate", ArgsUsage: "HOST",
				Description: "Example:\n  instar certificate show shop.example.com",
				Action:      connect.OneArgument("host", u.certificateShow),
			},
			{
				Name: "renew", Usage: "order a new certificate now", ArgsUsage: "HOST",
				Description: "instar renews certificates automatically. Use this after you have fixed the reason for a " +
					"failure, or to replace a leaked key.\n" +
					"The old certificate stays in use until the new one is issued.\n\nExample:\n" +
					"  instar certificate renew shop.example.com",
				Flags:  append(follow.WaitFlags("it is issued"), ui.ReasonFlag()),
				Action: connect.OneArgument("host", u.hostCertificateRenew),
			},
		},
	}
}

func (u commands) certificateList(c *cli.Context, api *client.Client) error {
	items, err := connect.All(c.Context, api.HostCertificates, client.List{})
	if err != nil {
		return err
	}
	return u.Show(c, items, func() error {
		if len(items) == 0 {
			u.Say("instar obtains no certificates; a route gets one with tls { acme = \"ops@example.com\" }\n")
			return nil
		}
		return u.certificateTable(items)
	})
}

func (u commands) certificateTable(items []core.HostCertificateView) error {
	t := table.New("HOST", "ISSUER", "VALID UNTIL", "RENEWAL", "ROUTES")
	for i := range items {
		v := &items[i].Certificate
		until, renewal := u.Style.Bad("none yet"), ""
		if v.Value != 0 {
			until = v.Until.Local().Format("2006-01-02 15:04")
			if !v.Valid(time.Now()) {
				until = u.Style.Bad(until)
			}
			renewal = v.Renew.Local().Format(time.DateOnly)
		}
		if len(items[i].Routes) == 0 {
			renewal = "not in use"
		}
		t.Row(v.Host, v.Issuer, until, renewal, table.List(items[i].Routes))
	}
	if err := t.Write(u.Out, u.Style); err != nil {
		return err
	}
	for i := range items {
		if v := &items[i].Certificate; v.Failure != "" {
			next := "within 10 minutes" // the leader does not store an attempt that fails as the one before
			if v.Again.After(time.Now()) {
				next = v.Again.Local().Format("2006-01-02 15:04:05")
			}
			u.Say("%s %s: %s; next attempt %s\n", u.Style.Warn("!"), v.Host, table.Clean(v.Failure), next)
		}
	}
	return nil
}

func (u commands) certificateShow(c *cli.Context, api *client.Client, host string) error {
	v, err := api.HostCertificate(c.Context, host)
	if err != nil {
		return err
	}
	return u.Show(c, v, func() error { return u.certificateTable([]core.HostCertificateView{v}) })
}

func (u commands) hostCertificateRenew(c *cli.Context, api *client.Client, host string) error {
	before, readErr := api.HostCertificate(c.Context, host)
	a, err := api.RenewHostCertificate(c.Context, connect.Write(c), host)
	if err := cmp.Or(err, readErr); err != nil {
		return err
	}
	return follow.Work{
		Begun: "a new certificate for " + host + " is being ordered", Shows: "instar certificate show " + host,
		Done: "a new certificate for " + host + " is issued",
		Left: func(ctx context.Context) (string, error) {
			now, err := api.HostCertificate(ctx, host)
			switch was, is := &before.Certificate, &now.Certificate; {
			case err != nil || is.Value != was.Value:
				return "", err
			case is.FailedAt.After(was.FailedAt):
				return "", ui.Failed("the order for %s has failed: %s", host, table.Clean(is.Failure))
			}
			return "waiting for the certificate authority", nil
		},
	}.FollowApplied(u.UI, c, a)
}
