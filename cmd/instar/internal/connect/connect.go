// Package connect finds the daemon and the credentials for it: in flags, the environment, or a saved context.
package connect

import (
	"fmt"
	"os"
	"slices"
	"strings"

	"github.com/urfave/cli/v2"

	"github.com/instarhq/instar/cmd/instar/internal/ui"
	"github.com/instarhq/instar/cmd/internal/credential"
	"github.com/instarhq/instar/core/api/client"
	"github.com/instarhq/instar/sdk/textfile"
)

// The environment variables that say how to reach a cluster, besides client.EnvAddress and those of package credential.
const (
	envContext  = "INSTAR_CONTEXT"
	envCAFile   = "INSTAR_CA_FILE"
	envCADigest = "INSTAR_CA_DIGEST"
)

// Client makes the client of the daemon that the flags, the environment or the context name.
func Client(c *cli.Context) (*client.Client, error) {
	options, err := target(c)
	if err != nil {
		return nil, err
	}
	options.Version = c.App.Version
	return client.Open(options)
}

// target finds the address of the daemon and the credentials for it: flags first, then the environment, then the
// current context, then the usual sockets. The secrets of a context are sent only to its address and its voters.
func target(c *cli.Context) (client.Options, error) {
	name, options, err := chosen(c)
	switch {
	case err != nil:
	case name == "":
		options = optionsAt(c, options.Address)
	default:
		options, err = optionsOf(name)
	}
	if err != nil {
		return client.Options{}, err
	}

	err = environment(&options)
	return options, err
}

// ChosenLogin returns the context that a command uses, or else a login that has only an address.
func ChosenLogin(c *cli.Context) (Login, error) {
	name, options, err := chosen(c)
	if err != nil || name == "" {
		return Login{Address: options.Address}, err
	}
	store, err := OpenContexts()
	if err != nil {
		return Login{}, err
	}
	return store.Load(name)
}

// chosen returns the name of the context to use, or an address.
func chosen(c *cli.Context) (name string, options client.Options, err error) {
	// An empty flag comes from an unset variable of a script. It must not select the current context.
	for _, flag := range []string{"address", "context"} {
		isGiven := slices.ContainsFunc(c.Lineage(), func(level *cli.Context) bool {
			return level.Command != nil && level.IsSet(flag)
		})
		if isGiven && ui.GlobalFlag(c, flag) == "" {
			return "", options, ui.Usage("the flag -%s is empty", flag)
		}
	}

	if address := ui.GlobalFlag(c, "address"); address != "" {
		return "", client.Options{Address: address}, nil
	}
	if name := ui.GlobalFlag(c, "context"); name != "" {
		return name, options, nil
	}
	if address := os.Getenv(client.EnvAddress); address != "" {
		return "", client.Options{Address: address}, nil
	}
	if name := os.Getenv(envContext); name != "" {
		return name, options, nil
	}
	if store, err := OpenContexts(); err == nil { // without a home directory there are no contexts
		name, err := store.Current()
		if err != nil || name != "" {
			return name, options, err
		}
	}
	return "", client.Options{Address: client.Discover("")}, nil
}

// environment sets the CA and the identity that environment variables name.
func environment(o *client.Options) error {
	if err := fromFile(envCAFile, &o.CA); err != nil {
		return err
	}
	if digest := os.Getenv(envCADigest); digest != "" {
		o.CA, o.CADigest = "", digest
	}
	return credential.Apply(o)
}

// fromFile reads the file that a variable names, if it names one.
func fromFile(variable string, into *string) error {
	path := os.Getenv(variable)
	if path == "" {
		return nil
	}
	data, err := textfile.Read(path)
	if err != nil {
		return fmt.Errorf("%s: %w", variable, err)
	}
	*into = strings.TrimSpace(string(data)) + "\n"
	return nil
}
