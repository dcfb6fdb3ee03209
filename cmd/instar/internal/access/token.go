package access

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/urfave/cli/v2"

	"github.com/instarhq/instar/cmd/instar/internal/connect"
	"github.com/instarhq/instar/cmd/instar/internal/ui"
	"github.com/instarhq/instar/cmd/instar/internal/ui/table"
	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/api/client"
)

func (u commands) tokenCommand() *cli.Command {
	reason := ui.ReasonFlag()
	return &cli.Command{
		Name: "token", Usage: "tokens and client certificates for the API: create, list, revoke", Subcommands: []*cli.Command{
			{
				Name: "create", Usage: "create a token or a client certificate for a user or a pipeline", ArgsUsage: "NAME",
				Description: "Example:\n  instar token create ci -role deployer -service shop -service 'web-*' -expires 2160h\n\n" +
					"The token is shown once. The audit log names its user as token:NAME or cert:NAME.\n" +
					"docs/operation/security.md describes the roles. A deployer may change only the services of -service.\n" +
					"With -limit-reads, a deployer or a viewer also reads only what belongs to them.",
				Flags: []cli.Flag{
					&cli.StringFlag{Name: "role", Usage: "admin, operator, deployer, auditor or viewer"},
					&cli.StringSliceFlag{
						Name: "service", Usage: "a `SERVICE` that a deployer may change, or a prefix with * (may be repeated)",
					},
					&cli.BoolFlag{
						Name: "limit-reads", Usage: "read only the output, revisions, events and measurements of the token's services",
					},
					&cli.StringSliceFlag{
						Name: "allow", Usage: "an additional `PERMISSION`: policy-exceptions, vulnerability-triage, sessions, exec",
					},
					&cli.DurationFlag{
						Name: "expires", Usage: "how long it is valid (default: a token without limit, a certificate 720h)",
					},
					&cli.BoolFlag{Name: "certificate", Usage: "create a client certificate instead of a token: NAME.crt and NAME.key"},
					&cli.StringFlag{Name: "out", Value: ".", Usage: "the `DIR` for the certificate and its key"},
					&cli.BoolFlag{Name: "q", Usage: "print only the token"},
					reason,
				},
				Action: connect.OneArgument("name", u.apiTokenCreate),
			},
			{
				Name: "list", Aliases: []string{"ls"}, Usage: "list tokens and client certificates",
				Description: "Example:\n  instar token list", Action: connect.NoArgument(u.apiTokenList),
			},
			{
				Name: "revoke", Usage: "revoke a token or a client certificate; it stops working at once", ArgsUsage: "NAME|ID",
				Description: "Example:\n  instar token revoke ci", Flags: []cli.Flag{reason},
				Action: connect.OneArgument("token", u.apiTokenRevoke),
			},
		},
	}
}

func (u commands) apiTokenCreate(c *cli.Context, api *client.Client, name string) error {
	if c.String("role") == "" {
		return ui.Usage("the flag -role is missing").
			WithHint("admin, operator, deployer, auditor or viewer; choose the one with the fewest rights that suffices")
	}
	want := client.NewToken{
		Name: name, Role: core.AccessRole(c.String("role")), Services: ui.ListFlag(c, "service"),
		Expires:    core.Duration(c.Duration("expires")),
		LimitReads: c.Bool("limit-reads"),
	}
	for _, permission := range ui.ListFlag(c, "allow") {
		want.Permissions = append(want.Permissions, core.Permission(permission))
	}
	files := certificateFiles{dir: c.String("out"), name: name}
	if c.Bool("certificate") {
		var err error
		want.CSR, err = files.request()
		if err != nil {
			return err
		}
	}
	made, err := api.CreateToken(c.Context, connect.Write(c), want)
	if err != nil {
		if want.CSR != "" {
			err = errors.Join(err, files.abandon())
		}
		return err
	}
	if want.CSR != "" {
		if err := files.complete(made.Certificate); err != nil {
			return err
		}
	}
	return u.Show(c, made, func() error {
		switch {
		case want.CSR != "":
			u.Say("%s and %s: client certificate and key of %s (%s), valid until %s\n", files.path("crt"), files.path("key"),
				made.Token.Principal, made.Token.Role, made.Token.Expires.Format(time.RFC3339))
			u.SayErr("use it: instar login ADDRESS -cert %s -key %s\n", files.path("crt"), files.path("key"))
		case c.Bool("q"):
			u.Say("%s\n", made.Text)
		default:
			u.Say("%s\n", made.Text)
			u.TellErr("the token of %s (%s); it is not shown again. Use it with `instar login ADDRESS`, or in INSTAR_TOKEN\n",
				made.Token.Principal, made.Token.Role)
		}
		return nil
	})
}

// certificateFiles are the files of a client certificate and its key. The key never leaves this machine.
type certificateFiles struct{ dir, name string }

func (f certificateFiles) path(kind string) string { return filepath.Join(f.dir, f.name+"."+kind) }

// request creates the key and a certificate request for it. It never overwrites a file.
func (f certificateFiles) request() (string, error) {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return "", fmt.Errorf("make a key: %w", err)
	}
	der, err := x509.MarshalPKCS8PrivateKey(key)
	if err != nil {
		return "", fmt.Errorf("encode the key: %w", err)
	}
	csr, err := x509.CreateCertificateRequest(rand.Reader, &x509.CertificateRequest{}, key)
	if err != nil {
		return "", fmt.Errorf("make a certificate request: %w", err)
	}
	file, err := os.OpenFile(f.path("key"), os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
	if errors.Is(err, os.ErrExist) {
		return "", ui.Usage("%s exists", f.path("key")).
			WithHint("remove it if it is not in use, or choose another directory: -out DIR")
	}
	if err != nil {
		return "", fmt.Errorf("the key: %w", err)
	}
	if err := errors.Join(pem.Encode(file, &pem.Block{Type: "PRIVATE KEY", Bytes: der}), file.Sync(),
		file.Close()); err != nil {
		return "", fmt.Errorf("the key: %w", err)
	}
	return string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE REQUEST", Bytes: csr})), nil
}

func (f certificateFiles) complete(certificate string) error {
	if err := os.WriteFile(f.path("crt"), []byte(certificate), 0o600); err != nil {
		return fmt.Errorf("the certificate: %w", err)
	}
	return nil
}

// abandon removes the key of a certificate that was not issued.
func (f certificateFiles) abandon() error {
	if err := os.Remove(f.path("key")); err != nil && !errors.Is(err, os.ErrNotExist) {
		return fmt.Errorf("the key: %w", err)
	}
	return nil
}

func (u commands) apiTokenList(c *cli.Context, api *client.Client) error {
	items, err := connect.All(c.Context, api.Tokens, client.List{})
	if err != nil {
		return err
	}
	return u.Show(c, items, func() error {
		t := table.New("PRINCIPAL", "ROLE", "SERVICES", "CREATED", "BY", "EXPIRES", "ID")
		for i := range items {
			k := &items[i]
			expires := "never"
			if !k.Expires.IsZero() {
				expires = k.Expires.Format(time.RFC3339)
				if k.Expires.Before(time.Now()) {
					expires = u.Style.Bad("expired")
				}
			}
			role := string(k.Role)
			for _, permission := range k.Permissions {
				role += " + " + string(permission)
			}
			services := strings.Join(k.Services, ",")
			if k.LimitReads {
				services += " (limited reads)"
			}
			t.Row(k.Principal, role, services, table.Ago(k.Created), k.CreatedBy, expires, u.Style.Faint(k.ID))
		}
		return t.Write(u.Out, u.Style)
	})
}

func (u commands) apiTokenRevoke(c *cli.Context, api *client.Client, name string) error {
	items, err := connect.All(c.Context, api.Tokens, client.List{})
	if err != nil {
		return err
	}
	var found []client.Token
	for _, k := range items {
		if k.ID == name || k.Principal == name || k.Principal == "token:"+name || k.Principal == "cert:"+name ||
			k.Principal == "sso:"+name {
			found = append(found, k)
		}
	}
	if len(found) == 0 {
		return ui.Failed("no token named %q", name).WithHint("`instar token list` shows them")
	}
	for _, k := range found {
		if k.Principal != found[0].Principal {
			return ui.Usage("%q matches %s and %s", name, found[0].Principal, k.Principal).
				WithHint("give the id or the full name")
		}
	}
	for _, k := range found { // a user has a token for each sign-in
		if _, err := api.RevokeToken(c.Context, connect.Write(c), k.ID); err != nil {
			return err
		}
	}
	u.Say("%s is revoked\n", found[0].Principal)
	return nil
}
