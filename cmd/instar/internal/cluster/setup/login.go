package setup

import (
	"context"
	"crypto/rand"
	"fmt"
	"net"
	"os"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/instarhq/instar/cmd/instar/internal/connect"
	"github.com/instarhq/instar/cmd/instar/internal/remote"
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
	addresses := plan.apiURLs()
	if len(addresses) == 0 {
		return "", fmt.Errorf("the cluster runs, but a login needs listen = \":%d\" in the api block of %s on a node",
			apiPort, configFile)
	}
	answering := findAnswering(ctx, login.CA, who.Voters, slices.Concat([]string{login.Address}, addresses, login.Others))
	isReached := len(answering) > 0
	login.Address, login.Others, login.VotersOnly = tunnelAddress, answering, len(who.Voters) > 0 && isReached
	if isReached {
		login.Address = answering[0]
	}
	login.Learn(who)

	isRefused := isReached && core.CodeOf(tryLogin(ctx, login.Options())) == core.CodeDenied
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

// apiURLs returns where the nodes may serve the API to other machines.
func (p *upPlan) apiURLs() (addresses []string) {
	for _, n := range p.Nodes {
		addresses = append(addresses, n.apiURLs()...)
	}
	return addresses
}

// apiURLs returns the address in the cluster, and those of ssh: with two network cards or a NAT, this machine may reach
// only the latter.
func (n *nodePlan) apiURLs() (addresses []string) {
	listen := n.machine.config.api
	if slices.Contains(n.Steps, stepConfigure) {
		listen = fmt.Sprint(":", apiPort)
	}
	host, port, err := net.SplitHostPort(listen)
	if err != nil {
		return nil
	}

	hosts := []string{host}
	if host == "" || net.ParseIP(host).IsUnspecified() {
		hosts[0], _, _ = net.SplitHostPort(n.Address)
		if n.machine.reachedAt.IsGlobalUnicast() {
			hosts = append(hosts, n.machine.reachedAt.String())
		}
		hosts = append(hosts, remote.Host(n.machine.destination))
	}
	for _, host := range hosts {
		if host != "" {
			addresses = append(addresses, "https://"+net.JoinHostPort(host, port))
		}
	}
	return addresses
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

// findAnswering returns the addresses at which a voter answers, in their order. It sends no credentials.
func findAnswering(ctx context.Context, authorities string, voters []client.Voter, addresses []string) []string {
	answering := make([]string, len(addresses))
	var group sync.WaitGroup
	for i, address := range addresses {
		if !strings.HasPrefix(address, "https://") || slices.Index(addresses, address) < i {
			continue
		}
		group.Go(func() {
			options := client.Options{Address: address, CA: authorities}
			if len(voters) > 0 { // older nodes name none
				options.Members = &client.Members{Voters: voters, VotersOnly: true, Stay: true}
			}
			if tryLogin(ctx, options) == nil {
				answering[i] = address
			}
		})
	}
	group.Wait()
	return slices.DeleteFunc(answering, func(address string) bool { return address == "" })
}

func tryLogin(ctx context.Context, login client.Options) error {
	ctx, cancel := context.WithTimeout(ctx, 10*time.Second)
	defer cancel()
	api, err := client.Open(login)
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
