package setup

import (
	"context"
	"crypto/rand"
	"fmt"
	"net"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/instarhq/instar/cmd/instar/internal/connect"
	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/api/client"
)

// tunnelAddress is the address of a context whose cluster only ssh reaches. The certificates of all nodes include it.
var tunnelAddress = fmt.Sprint("https://127.0.0.1:", apiPort)

// login saves a context for the cluster, makes it the current one, and returns its name.
func (s *session) login(ctx context.Context, plan *upPlan, status *core.ClusterStatus) (string, error) {
	first := plan.Nodes[0].machine
	who, err := ask[client.Whoami](ctx, s, first, "whoami")
	if err != nil {
		return "", err
	}
	store, err := connect.OpenContexts()
	if err != nil {
		return "", err
	}
	name, login, err := findContext(store, plan.Cluster, who.CA)
	if err != nil {
		return "", err
	}
	login.CA, login.SSH = strings.Join(who.CA, ""), destinationsOf(status, plan, login.SSH)
	var addresses []string
	for _, n := range plan.Nodes {
		if api := n.apiURL(); api != "" {
			addresses = append(addresses, api)
		}
	}
	if len(addresses) == 0 {
		return "", fmt.Errorf("the cluster runs, but a login needs listen = \":%d\" in the api block of %s on a node",
			apiPort, configFile)
	}
	isReached, isRefused := chooseAddress(ctx, &login, addresses)
	if isRefused || login.Token == "" && login.Key == "" {
		token, err := s.shell.Run(ctx, first.destination,
			first.command("token", "create", "-role", "admin", "-q", tokenName()))
		if err != nil {
			return "", err
		}
		login.Token, login.Certificate, login.Key = strings.TrimSpace(token), "", ""
	}
	if ctx.Err() != nil {
		return "", ctx.Err()
	}
	if err := store.Save(name, login); err != nil {
		return "", err
	}
	s.Say("logged in to %s, saved as context %s\n", login.Address, name)
	if !isReached {
		s.Say("%s this machine does not reach %s. For other commands, keep this tunnel open:\n  ssh -N -L %d:%s %s\n",
			s.Style.Warn("!"), addresses[0], apiPort, strings.TrimPrefix(addresses[0], "https://"), first.destination)
	}
	if os.Getenv(client.EnvAddress) != "" {
		s.Say("%s unset %s, which takes precedence over the context\n", s.Style.Warn("!"), client.EnvAddress)
	}
	return name, store.Use(name)
}

// apiURL returns where the node serves the API to other machines; empty: nowhere.
func (n *nodePlan) apiURL() string {
	listen := n.machine.config.api
	if slices.Contains(n.Steps, stepConfigure) {
		listen = fmt.Sprint(":", apiPort)
	}
	host, port, err := net.SplitHostPort(listen)
	if err == nil && (host == "" || net.ParseIP(host).IsUnspecified()) {
		host, _, err = net.SplitHostPort(n.Address)
	}
	if err != nil {
		return ""
	}
	return "https://" + net.JoinHostPort(host, port)
}

// findContext returns the context of the cluster with these CAs, or a free name. Many clusters are called main, and
// the context of another one must stay.
func findContext(store connect.Contexts, cluster string, authorities []string) (string, connect.Login, error) {
	taken, err := store.List()
	if err != nil {
		return "", connect.Login{}, err
	}
	name := cluster
	for n := 2; slices.Contains(taken, name); n++ {
		login, err := store.Load(name)
		if err != nil || login.Trusts(authorities) {
			return name, login, err
		}
		name = fmt.Sprintf("%.58s-%d", cluster, n)
	}
	return name, connect.Login{}, nil
}

// destinationsOf returns the ssh destinations of the members, as far as they are known.
func destinationsOf(status *core.ClusterStatus, plan *upPlan, saved map[string]string) map[string]string {
	out := map[string]string{}
	for name, destination := range saved {
		if memberOf(status, name) != nil {
			out[name] = destination
		}
	}
	for _, n := range plan.Nodes {
		out[n.Node] = n.SSH
	}
	return out
}

// chooseAddress keeps the address of a login if it answers. Otherwise it sets the first one that does, or the tunnel.
func chooseAddress(ctx context.Context, login *connect.Login, addresses []string) (isReached, isRefused bool) {
	if login.Address != "" {
		addresses = append([]string{login.Address}, addresses...)
	}
	for _, address := range addresses[:min(len(addresses), maxVoters)] {
		login.Address = address
		err := tryLogin(ctx, login)
		if err == nil || core.CodeOf(err) == core.CodeDenied {
			return true, err != nil
		}
	}
	login.Address = tunnelAddress
	return false, false
}

func tryLogin(ctx context.Context, login *connect.Login) error {
	ctx, cancel := context.WithTimeout(ctx, 10*time.Second)
	defer cancel()
	api, err := client.Open(login.Options())
	if err != nil {
		return err
	}
	defer api.Close()
	if login.Token == "" && login.Key == "" {
		_, err = api.Health(ctx) // the node would log a refusal of Whoami
	} else {
		_, err = api.Whoami(ctx)
	}
	return err
}

// tokenName returns a new name, by which the audit log shows the user.
func tokenName() string {
	suffix := "-" + strings.ToLower(rand.Text()[:6])
	name := strings.ToLower(os.Getenv("USER")) + suffix
	if core.CheckName("token", name) != nil {
		return "admin" + suffix
	}
	return name
}
