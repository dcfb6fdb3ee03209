package access

import (
	"fmt"
	"io"
	"os"
	"strings"

	"github.com/urfave/cli/v2"

	"github.com/instarhq/instar/cmd/instar/internal/connect"
	"github.com/instarhq/instar/cmd/instar/internal/ui"
	"github.com/instarhq/instar/cmd/internal/credential"
	"github.com/instarhq/instar/core/api/client"
	"github.com/instarhq/instar/sdk/textfile"
)

func (u commands) loginCommand() *cli.Command {
	return &cli.Command{
		Name: "login", Usage: "log in to a cluster, and make it the default of later commands", ArgsUsage: "ADDRESS",
		Description: "Example:\n  instar login https://n1.example.org:4747 -token-file ci.token -ca-digest sha256:1f3a…\n\n" +
			"instar cluster init prints the digest of the CA. Without -ca-digest, the command shows the digest of " +
			"the server and asks\n" +
			"you to confirm it. The token comes from -token-file, from INSTAR_TOKEN, or from a prompt. With -sso, " +
			"you sign in with\n" +
			"a browser instead.",
		Flags: []cli.Flag{
			&cli.StringFlag{Name: "token-file", Usage: "the `FILE` with the API token; - is standard input"},
			&cli.StringFlag{Name: "ca-digest", Usage: "the `DIGEST` that the CA of the cluster must have, sha256:…"},
			&cli.StringFlag{Name: "cert", Usage: "the `FILE` with a client certificate, instead of a token; needs -key"},
			&cli.StringFlag{Name: "key", Usage: "the `FILE` with the key of the certificate"},
			&cli.BoolFlag{Name: "sso", Usage: "sign in with the identity provider of the cluster, instead of a token"},
			&cli.UintFlag{
				Name: "port", Value: signInPort, Usage: "with -sso: the `PORT` of localhost to which the browser comes back",
			},
			&cli.StringFlag{Name: "name", Usage: "the `NAME` of the saved context (default: that of the cluster)"},
		},
		Action: u.login,
	}
}

func (u commands) login(c *cli.Context) error {
	address, err := ui.OneArgument(c, "address")
	if err != nil {
		return err
	}
	if !strings.Contains(address, "://") && !strings.HasPrefix(address, "/") {
		address = "https://" + address
	}
	s := connect.Login{Address: address}
	if strings.HasPrefix(address, "https://") {
		s.CA, err = u.pin(c, address)
		if err != nil {
			return err
		}
	}
	if err := u.credentials(c, &s); err != nil {
		return err
	}
	api, err := client.Open(s.Options())
	if err != nil {
		return err
	}
	defer api.Close()
	who, err := api.Whoami(c.Context)
	if err != nil {
		return err
	}
	if s.CA != "" && len(who.CA) > 0 {
		s.Learn(&who)
	}
	name := c.String("name")
	if name == "" {
		name, _, _ = strings.Cut(who.Origin, "/")
	}
	store, err := connect.OpenContexts()
	if err != nil {
		return err
	}
	if earlier, err := store.Load(name); err == nil && earlier.Trusts(who.CA) {
		s.SSH, s.Others = earlier.SSH, earlier.Others
	}
	if err := store.Save(name, s); err != nil {
		return err
	}
	if err := store.Use(name); err != nil {
		return err
	}
	u.Say("logged in to %s as %s (%s), saved as context %s\n", address, who.Principal, who.Role, name)
	return nil
}

// pin reads the CA of the server, and returns it if the flag or the user confirms its digest.
func (u commands) pin(c *cli.Context, address string) (string, error) {
	authority, err := client.Inspect(c.Context, address)
	if err != nil {
		return "", err
	}
	want := c.String("ca-digest")
	switch {
	case want == authority.Digest:
		return authority.PEM, nil
	case want != "":
		return "", ui.Denied("the CA of %s has the digest %s, not %s", address, authority.Digest, want).
			WithHint("the address belongs to another cluster, or another machine intercepts the connection")
	case !u.CanPrompt:
		return "", ui.Usage("the CA of %s has the digest %s, which is not confirmed, but the input is not a terminal",
			address, authority.Digest).
			WithHint("compare it with the output of instar cluster init, then repeat the command with -ca-digest %s",
				authority.Digest)
	}
	u.Say("The CA of %s has the digest\n  %s\n", address, authority.Digest)
	yes, err := u.Ask("Did instar cluster init print the same digest? (instar whoami on a node shows it, too)")
	if err != nil {
		return "", err
	}
	if !yes {
		return "", ui.Failed("not logged in")
	}
	return authority.PEM, nil
}

// credentials reads the certificate or token. A socket needs neither: the server gets the user from the kernel.
func (u commands) credentials(c *cli.Context, s *connect.Login) (err error) {
	if c.Bool("sso") {
		s.Token, err = u.signIn(c, s.Options())
		return err
	}
	if c.IsSet("cert") || c.IsSet("key") {
		for flag, into := range map[string]*string{"cert": &s.Certificate, "key": &s.Key} {
			if c.String(flag) == "" {
				return ui.Usage("-cert and -key need each other")
			}
			data, err := textfile.Read(c.String(flag))
			if err != nil {
				return fmt.Errorf("-%s: %w", flag, err)
			}
			*into = string(data)
		}
		return nil
	}
	token, err := u.readToken(c, strings.HasPrefix(s.Address, "https://"))
	if err != nil {
		return err
	}
	s.Token = strings.TrimSpace(token)
	if s.Token == "" && c.IsSet("token-file") {
		return ui.Usage("the token of -token-file is empty")
	}
	return nil
}

func (u commands) readToken(c *cli.Context, needed bool) (string, error) {
	switch file := c.String("token-file"); {
	case file == "-":
		data, err := io.ReadAll(io.LimitReader(u.In, 4096))
		if err == nil {
			data, err = textfile.Decode(data)
		}
		if err != nil {
			return "", fmt.Errorf("read the token: %w", err)
		}
		return string(data), nil
	case file != "":
		data, err := textfile.Read(file)
		if err != nil {
			return "", fmt.Errorf("-token-file: %w", err)
		}
		return string(data), nil
	}
	if token, err := credential.Token(); err != nil || token != "" || !needed {
		return token, err
	}
	f, ok := u.In.(*os.File)
	if !ok || !u.CanPrompt {
		return "", ui.Usage("no token was given").
			WithHint("give -token-file FILE, -token-file - for standard input, or %s", credential.EnvToken)
	}
	data, err := ui.ReadHidden(f, u.Out, "Token: ")
	if err != nil {
		return "", fmt.Errorf("read the token: %w", err)
	}
	return string(data), nil
}

func (u commands) whoamiCommand() *cli.Command {
	return &cli.Command{
		Name: "whoami", Usage: "show your user name, role and permissions in the cluster",
		Description: "Example:\n  instar whoami",
		Action: func(c *cli.Context) error {
			if err := ui.NoArgument(c); err != nil {
				return err
			}
			api, err := connect.Client(c)
			if err != nil {
				return err
			}
			who, err := api.Whoami(c.Context)
			if err != nil {
				return err
			}
			return u.Show(c, who, func() error {
				u.Say("principal  %s\nrole       %s\n", who.Principal, who.Role)
				for _, permission := range who.Permissions {
					u.Say("also       %s\n", permission)
				}
				if len(who.Services) > 0 {
					u.Say("services   %s\n", strings.Join(who.Services, ", "))
				}
				if who.LimitReads {
					u.Say("reads      only these services\n")
				}
				u.Say("node       %s\ncluster    %s\naddress    %s\n", who.Node, who.Origin, api.Address())
				if len(who.CA) > 0 {
					digest, err := client.DigestOf(who.CA[0])
					if err != nil {
						return err
					}
					u.Say("ca         %s\n", digest)
				}
				return nil
			})
		},
	}
}
