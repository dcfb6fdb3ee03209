package connect

import (
	"cmp"
	"context"
	"os"
	"reflect"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/urfave/cli/v2"

	"github.com/instarhq/instar/cmd/instar/internal/ui"
	"github.com/instarhq/instar/cmd/internal/credential"
	"github.com/instarhq/instar/core/api/client"
)

// inspectTimeout limits the handshake that tells whether an address belongs to the cluster of a login.
const inspectTimeout = 5 * time.Second

// Learn takes the CAs and the voters from an answer of the login's cluster. There are two CAs while one is replaced.
func (s *Login) Learn(who *client.Whoami) {
	s.CA, s.Voters = strings.Join(who.CA, ""), who.Voters
	for _, v := range who.Voters {
		s.VotersOnly = s.VotersOnly || slices.Contains(v.Addresses, s.Address)
	}
}

// optionsOf returns the options of a client that uses all voters of a context, and keeps the context current.
func optionsOf(name string) (client.Options, error) {
	store, err := OpenContexts()
	if err != nil {
		return client.Options{}, err
	}
	login, err := store.Load(name)
	if err != nil {
		return client.Options{}, err
	}

	options := login.Options()
	if login.CA != "" && !hasCAVariable() {
		options.Members = &client.Members{
			Voters: login.Voters, Others: login.Others, VotersOnly: login.VotersOnly,
			Learned: func(who client.Whoami) { store.update(name, &login, &who) },
		}
	}
	return options, nil
}

// update saves what a client has learned. It reads the context again, because the user may have logged in meanwhile.
func (s Contexts) update(name string, used *Login, who *client.Whoami) {
	saved, err := s.Load(name)
	isSameCluster := saved.CA == used.CA || saved.Trusts(who.CA)
	if err != nil || !isSameCluster || !s.isOwn(name) {
		return
	}

	current := saved
	current.Learn(who)
	if !reflect.DeepEqual(current, saved) {
		_ = s.Save(name, current) // a context that is read-only still works
	}
}

// isOwn reports whether a context is a plain file of this account. Under sudo, a new file would lock its owner out.
func (s Contexts) isOwn(name string) bool {
	path, _ := s.file(name) // Lstat refuses an empty path
	info, err := os.Lstat(path)
	if err != nil || !info.Mode().IsRegular() {
		return false
	}
	stat, ok := info.Sys().(*syscall.Stat_t)
	return ok && int(stat.Uid) == os.Geteuid()
}

// optionsAt returns the options for an address that the user has named. If that belongs to the cluster of the selected
// context, they have its CA and its credentials.
func optionsAt(c *cli.Context, address string) client.Options {
	bare := client.Options{Address: address}
	store, err := OpenContexts()
	if err != nil || !strings.HasPrefix(address, "https://") || hasCAVariable() {
		return bare
	}

	current, _ := store.Current() // an address needs no context
	options, err := optionsOf(cmp.Or(ui.GlobalFlag(c, "context"), os.Getenv(envContext), current))
	if err != nil || options.Members == nil || !showsCA(c.Context, address, options.CA) {
		return bare
	}

	if credential.IsNamed() {
		bare.CA = options.CA
		return bare
	}

	// An older login knows no voters. If its node is dead, naming another one is its only way to learn them.
	if address != options.Address {
		options.Members.VotersOnly = len(options.Members.Voters) > 0
	}
	options.Address, options.Members.Stay = address, true
	return options
}

// showsCA reports whether the first of some addresses that answers has one of the CAs.
func showsCA(ctx context.Context, addresses, authorities string) bool {
	ctx, cancel := context.WithTimeout(ctx, inspectTimeout)
	defer cancel()
	authority, err := client.Inspect(ctx, addresses)
	return err == nil && strings.Contains(authorities, authority.PEM)
}

func hasCAVariable() bool { return os.Getenv(envCAFile) != "" || os.Getenv(envCADigest) != "" }
