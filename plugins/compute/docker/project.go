package docker

import (
	"cmp"
	"context"
	"fmt"
	"net/netip"
	"strings"
	"sync"

	"github.com/moby/moby/api/types/container"
	"github.com/moby/moby/api/types/network"
	"github.com/moby/moby/client"

	"github.com/instarhq/instar/sdk"
	"github.com/instarhq/instar/sdk/kit/keyed"
)

// projectPrefix sorts before the names of other networks. The engine takes the default route of a container from the
// first name, and links admit a caller by the bridge on which it arrives.
const projectPrefix = "0-instar-"

// project is a project of a cluster.
type project struct{ cluster, name string }

// projectOf reads the labels of a container or a network. The name is empty if it has no project.
func projectOf(labels map[string]string) project {
	return project{cluster: labels[labelCluster], name: labels[labelProject]}
}

func (p project) network() string { return projectPrefix + p.name + nameSuffix(p.cluster) }

// projectNetworks orders the creation and the removal of the networks of projects.
type projectNetworks struct {
	changing keyed.Mutex // by network: Docker 20.10 would create two with one name
	joining  sync.Map    // the project of each instance that is being created, by its id
}

// whyNoProjects says why the target creates no bridges; empty: it does.
func (t *target) whyNoProjects() string {
	switch info := t.engineInfo(); {
	case !t.isLocal():
		return "the engine is remote, so all ports are open at its address"
	case info.rootless:
		return "the engine is rootless"
	case info.podman: // the address of the links exists only while its default bridge has containers
		return "Podman gets no network for each project"
	}
	return ""
}

// planProject puts a container on the network of its project, and gives it its name server.
func (t *target) planProject(p *plan, config *container.Config, host *container.HostConfig) error {
	for n, name := range p.cfg.Networks {
		if strings.HasPrefix(name, projectPrefix) {
			return errProjectNetwork(n, name)
		}
	}
	if first := p.cfg.firstNetwork(); first == networkHost || first == networkNone {
		return nil
	}
	if t.whyNoProjects() != "" {
		if p.spec.Project != "" && host.UTSMode == "" { // no name server tells the program its own name
			config.Hostname = cmp.Or(config.Hostname, strings.TrimPrefix(p.spec.Service, p.spec.Project+"-"))
		}
		return nil
	}

	if p.spec.DNS != "" {
		server, err := netip.ParseAddr(p.spec.DNS)
		if err != nil || !server.Is4() {
			return sdk.InvalidConfig("dns", "%q is not an IPv4 address", p.spec.DNS)
		}
		host.DNS = []netip.Addr{server}
	}

	switch {
	case p.spec.Project == "":
		return nil
	case !networkRE.MatchString(p.spec.Project):
		return sdk.InvalidConfig("project", "%q is not a valid name (example: shop)", p.spec.Project)
	}
	p.project = project{cluster: p.spec.Cluster, name: p.spec.Project}
	config.Labels[labelProject] = p.project.name
	host.NetworkMode = container.NetworkMode(p.project.network())
	return nil
}

func errProjectNetwork(n int, name string) error {
	return sdk.InvalidConfig(fmt.Sprintf("networks[%d]", n), "%q is the network of a project: set project instead", name)
}

// checkFurtherNetworks refuses the network of a project under another name, such as its id. It also refuses one that
// would take the default route from the instance's project.
func (t *target) checkFurtherNetworks(ctx context.Context, p plan) error {
	for n, name := range p.cfg.Networks {
		if name == networkHost || name == networkNone {
			continue
		}
		other, err := t.inspectNetwork(ctx, name)
		if sdk.CodeOf(err) == sdk.CodeNotFound {
			continue // the engine reports it at the start
		}
		if err != nil {
			return err
		}

		if projectOf(other.Labels).name != "" {
			return errProjectNetwork(n, name)
		}
		isPreferred := other.EnableIPv6 || other.Name < p.project.network()
		if p.project.name != "" && isPreferred && !other.Internal {
			return sdk.InvalidConfig(fmt.Sprintf("networks[%d]", n), "the engine would send the calls within project %s "+
				"through %q: use a network without IPv6, whose name begins with a letter", p.project.name, name)
		}
	}
	return nil
}

func (t *target) inspectNetwork(ctx context.Context, name string) (found network.Inspect, err error) {
	err = t.engine.call(ctx, readTimeout, "inspect network "+name, func(ctx context.Context, api *client.Client) error {
		result, err := api.NetworkInspect(ctx, name, client.NetworkInspectOptions{})
		found = result.Network
		return err
	})
	return found, err
}

// joinProject creates the network of an instance's project if necessary. It stays at least until endJoining.
func (t *target) joinProject(ctx context.Context, p plan) error {
	if err := t.checkFurtherNetworks(ctx, p); err != nil || p.project.name == "" {
		return err
	}

	name := p.project.network()
	unlock, err := t.networks.changing.Lock(ctx, name)
	if err != nil {
		return err
	}
	defer unlock()
	t.networks.joining.Store(p.spec.ID, p.project)

	existing, err := t.inspectNetwork(ctx, name)
	switch {
	case sdk.CodeOf(err) == sdk.CodeNotFound:
		return explainNewNetwork(t.createNetwork(ctx, p.project))
	case err == nil && projectOf(existing.Labels) != p.project:
		// Its bridge has another name, so nothing would isolate it.
		return sdk.InvalidConfig("project", "the engine has a network %s that instar has not created: remove it", name)
	}
	return err
}

// endJoining follows joinProject, also after an error. It removes the network if the instance was not created.
func (t *target) endJoining(ctx context.Context, p plan) {
	if _, joined := t.networks.joining.LoadAndDelete(p.spec.ID); joined {
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), cleanUpTimeout)
		defer cancel()
		t.leaveProject(ctx, p.project)
	}
}

func (t *target) createNetwork(ctx context.Context, p project) error {
	bridge := sdk.ProjectBridge(p.cluster, p.name)
	labels := map[string]string{labelCluster: p.cluster, labelProject: p.name}
	return t.engine.call(ctx, changeTimeout, "create the network of project "+p.name,
		func(ctx context.Context, api *client.Client) error {
			_, err := api.NetworkCreate(ctx, p.network(), client.NetworkCreateOptions{
				Driver: "bridge", EnableIPv6: new(bool), Labels: labels,
				Options: map[string]string{"com.docker.network.bridge.name": bridge},
			})
			return err
		})
}

// explainNewNetwork makes every error a temporary one: none is a mistake in the service.
func explainNewNetwork(err error) error {
	switch {
	case err == nil, ctxEnded(err):
		return err
	case strings.Contains(err.Error(), "address pool"):
		return sdk.Unavailable(retryAfter, "%v; by default the engine has addresses for about 30 networks: remove unused "+
			"ones with `docker network prune`, or set default-address-pools in /etc/docker/daemon.json", err)
	}
	return sdk.Unavailable(retryAfter, "%v", err)
}

// leaveProject removes the network of a project without containers. If that fails, sweepNetworks retries.
func (t *target) leaveProject(ctx context.Context, p project) {
	if p.name == "" {
		return
	}
	unlock, err := t.networks.changing.Lock(ctx, p.network())
	if err != nil {
		return
	}
	defer unlock()
	for _, joined := range t.networks.joining.Range {
		if joined == p {
			return
		}
	}

	err = t.engine.call(ctx, changeTimeout, "remove network "+p.network(),
		func(ctx context.Context, api *client.Client) error {
			filters := client.Filters{}.Add("label", labelCluster+"="+p.cluster, labelProject+"="+p.name)
			users, err := api.ContainerList(ctx, client.ContainerListOptions{All: true, Filters: filters})
			if err != nil || len(users.Items) > 0 {
				return err
			}
			found, err := api.NetworkInspect(ctx, p.network(), client.NetworkInspectOptions{})
			if err != nil || projectOf(found.Network.Labels) != p {
				return err
			}
			_, err = api.NetworkRemove(ctx, p.network(), client.NetworkRemoveOptions{})
			return err
		})
	if err != nil && sdk.CodeOf(err) != sdk.CodeNotFound {
		t.logger.Warn("cannot remove the network of a project", "project", p.name, "error", err)
	}
}

// sweepNetworks removes the networks of all projects without containers.
func (t *target) sweepNetworks(ctx context.Context) {
	for _, cluster := range t.clusters() {
		var list client.NetworkListResult
		err := t.engine.call(ctx, readTimeout, "list networks", func(ctx context.Context, api *client.Client) (err error) {
			filters := client.Filters{}.Add("label", labelCluster+"="+cluster)
			list, err = api.NetworkList(ctx, client.NetworkListOptions{Filters: filters})
			return err
		})
		if err != nil {
			t.logger.Warn("cannot look for unused networks of projects", "error", err)
		}

		for _, found := range list.Items {
			t.leaveProject(ctx, projectOf(found.Labels))
		}
	}
}

// projectIP returns the address of a running container in the network of its project, or "".
func projectIP(c found) string {
	if !c.State.Running || c.NetworkSettings == nil {
		return ""
	}
	joined := c.NetworkSettings.Networks[projectOf(c.Config.Labels).network()]
	if joined == nil || !joined.IPAddress.Is4() {
		return ""
	}
	return joined.IPAddress.String()
}
