package main

import (
	"fmt"
	"io"
	"os"
	"strings"

	"github.com/urfave/cli/v2"

	"github.com/instarhq/instar/core/api/client"
	"github.com/instarhq/instar/sdk/textfile"
)

func (u *ui) loginCommand() *cli.Command {
	return &cli.Command{
		Name: "login", Usage: "log in to a cluster, and make it the default of later commands", ArgsUsage: "ADDRESS",
		Description: "Example:\n  instar login https://n1.example.org:4747 -token-file ci.token -ca-digest sha256:1f3a…\n\n" +
			"instar cluster init prints the digest of the CA. Without -ca-digest, the command shows the digest of the server and asks\n" +
			"you to confirm it. The token comes from -token-file, from INSTAR_TOKEN, or from a prompt. With -sso, you sign in with\n" +
			"a browser instead.",
		Flags: []cli.Flag{
			&cli.StringFlag{Name: "token-file", Usage: "the `FILE` with the API token; - is standard input"},
			&cli.StringFlag{Name: "ca-digest", Usage: "the `DIGEST` that the CA of the cluster must have, sha256:…"},
			&cli.StringFlag{Name: "cert", Usage: "the `FILE` with a client certificate, instead of a token; needs -key"},
			&cli.StringFlag{Name: "key", Usage: "the `FILE` with the key of the certificate"},
			&cli.BoolFlag{Name: "sso", Usage: "sign in with the identity provider of the cluster, instead of a token"},
			&cli.UintFlag{Name: "port", Value: signInPort, Usage: "with -sso: the `PORT` of localhost to which the browser comes back"},
			&cli.StringFlag{Name: "name", Usage: "the `NAME` of the saved context (default: that of the cluster)"},
		},
		Action: u.login,
	}
}

func (u *ui) login(c *cli.Context) error {
	address, err := one(c, "address")
	if err != nil {
		return err
	}
	if !strings.Contains(address, "://") && !strings.HasPrefix(address, "/") {
		address = "https://" + address
	}
	s := saved{Address: address}
	if strings.HasPrefix(address, "https://") {
		if s.CA, err = u.pin(c, address); err != nil {
			return err
		}
	}
	if err := u.credentials(c, &s); err != nil {
		return err
	}
	api, err := client.Open(s.options())
	if err != nil {
		return err
	}
	defer api.Close()
	who, err := api.Whoami(c.Context)
	if err != nil {
		return err
	}
	if s.CA != "" && len(who.CA) > 0 {
		s.CA = strings.Join(who.CA, "") // all valid ones: the CA may be changing
	}
	name := c.String("name")
	if name == "" {
		name, _, _ = strings.Cut(who.Origin, "/")
	}
	store, err := contexts()
	if err != nil {
		return err
	}
	if err := store.save(name, s); err != nil {
		return err
	}
	if err := store.use(name); err != nil {
		return err
	}
	say(u.out, "logged in to %s as %s (%s), saved as context %s\n", address, who.Principal, who.Role, name)
	return nil
}

// pin reads the CA of the server, and returns it if the flag or the user confirms its digest.
func (u *ui) pin(c *cli.Context, address string) (string, error) {
	authority, err := client.Inspect(c.Context, address)
	if err != nil {
		return "", err
	}
	want := c.String("ca-digest")
	switch {
	case want == authority.Digest:
		return authority.PEM, nil
	case want != "":
		return "", (&exitError{code: exitDenied, message: fmt.Sprintf("the CA of %s has the digest %s, not %s", address, authority.Digest, want)}).
			withHint("the address belongs to another cluster, or another machine intercepts the connection")
	case !u.prompts:
		return "", usage("the CA of %s has the digest %s, which is not confirmed, but the input is not a terminal", address, authority.Digest).
			withHint("compare it with the output of instar cluster init, then repeat the command with -ca-digest %s", authority.Digest)
	}
	say(u.out, "The CA of %s has the digest\n  %s\n", address, authority.Digest)
	yes, err := u.ask("Did instar cluster init print the same digest? (instar whoami on a node shows it, too)")
	if err != nil {
		return "", err
	}
	if !yes {
		return "", &exitError{code: exitFailed, message: "not logged in"}
	}
	return authority.PEM, nil
}

// credentials reads the certificate or token. A socket needs neither: the server gets the user from the kernel.
func (u *ui) credentials(c *cli.Context, s *saved) (err error) {
	if c.Bool("sso") {
		s.Token, err = u.signIn(c, s.options())
		return err
	}
	if c.String("cert") != "" || c.String("key") != "" {
		for flag, into := range map[string]*string{"cert": &s.Certificate, "key": &s.Key} {
			if c.String(flag) == "" {
				return usage("-cert and -key need each other")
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
	return nil
}

func (u *ui) readToken(c *cli.Context, needed bool) (string, error) {
	switch file := c.String("token-file"); {
	case file == "-":
		data, err := io.ReadAll(io.LimitReader(u.in, 4096))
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
	if token := os.Getenv(envToken); token != "" || !needed {
		return token, nil
	}
	f, ok := u.in.(*os.File)
	if !ok || !u.prompts {
		return "", usage("no token was given").withHint("give -token-file FILE, -token-file - for standard input, or %s", envToken)
	}
	data, err := readHidden(f, u.out, "Token: ")
	if err != nil {
		return "", fmt.Errorf("read the token: %w", err)
	}
	return string(data), nil
}

func (u *ui) whoamiCommand() *cli.Command {
	return &cli.Command{
		Name: "whoami", Usage: "show your user name, role and permissions in the cluster", Description: "Example:\n  instar whoami",
		Action: func(c *cli.Context) error {
			if err := none(c); err != nil {
				return err
			}
			api, err := connect(c)
			if err != nil {
				return err
			}
			who, err := api.Whoami(c.Context)
			if err != nil {
				return err
			}
			return u.show(c, who, func() error {
				say(u.out, "principal  %s\nrole       %s\n", who.Principal, who.Role)
				for _, permission := range who.Permissions {
					say(u.out, "also       %s\n", permission)
				}
				if len(who.Services) > 0 {
					say(u.out, "services   %s\n", strings.Join(who.Services, ", "))
				}
				if who.LimitReads {
					say(u.out, "reads      only these services\n")
				}
				say(u.out, "node       %s\ncluster    %s\naddress    %s\n", who.Node, who.Origin, api.Address())
				if len(who.CA) > 0 {
					digest, err := client.DigestOf(who.CA[0])
					if err != nil {
						return err
					}
					say(u.out, "ca         %s\n", digest)
				}
				return nil
			})
		},
	}
}
