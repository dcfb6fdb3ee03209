package compose

import (
	"cmp"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"regexp"
	"slices"
	"strings"
)

var hostNameRE = regexp.MustCompile(`^[a-z0-9_]([a-z0-9_.-]*[a-z0-9_])?$`)

// isDetached reports whether a service is in no network of containers.
func (s *service) isDetached() bool { return s.NetworkMode == "host" || s.NetworkMode == "none" }

// hostNames returns the names at which a caller reaches a service under Compose.
func (c *converter) hostNames(caller, s *service) (names []string) {
	if caller.isDetached() || s.isDetached() {
		return nil
	}
	networks := cmp.Or(c.service(strings.TrimPrefix(caller.NetworkMode, "service:")), caller).Networks
	for network, config := range s.Networks {
		_, isShared := networks[network]
		if isShared {
			names = append(names, s.Name, s.Hostname)
			names = append(names, c.containerNames(s)...)
		}
		if isShared && config != nil {
			names = append(names, config.Aliases...)
		}
	}
	for _, link := range caller.Links {
		name, alias, _ := strings.Cut(link, ":")
		if name == s.Name {
			names = append(names, name, alias)
			names = append(names, c.containerNames(s)...)
		}
	}
	return slices.DeleteFunc(sortedSet(each(names, strings.ToLower)), func(name string) bool {
		return !hostNameRE.MatchString(name) || name == "localhost" || caller.ExtraHosts[name] != nil
	})
}

// containerNames returns the names that Compose gives to the containers of a service.
func (c *converter) containerNames(s *service) (names []string) {
	if s.ContainerName != "" {
		return []string{s.ContainerName}
	}
	for i := range min(max(s.GetScale(), 1), maxRange) {
		names = append(names, fmt.Sprintf("%s-%s-%d", c.project.Name, s.Name, i+1))
	}
	return names
}

// names returns all siblings, because images have such names built in. A data store gets only those that it mentions,
// so that a drain stops it last.
func (c *converter) names(s *service) map[string]string {
	names := map[string]string{}
	isStore := c.knownImage(s).isStore
	for _, other := range c.services {
		if other == s || other.isOneShot {
			continue
		}
		for _, name := range c.hostNames(s, other) {
			switch {
			case name == s.Hostname:
			case isStore && !slices.Contains(s.mentions, name) && s.DependsOn[other.Name].Condition == "":
				c.noteHarmless(s.key("image"), "a data store knows only the services that it mentions. Add others to names")
			case names[name] != "":
				c.note(other.key(), "the name %s leads only to %s, which has it too. Rename one of them", name, names[name])
			default:
				names[name] = other.name
			}
		}
	}
	return names
}

// isCalledAs reports whether a sibling has a name for a service. DNS then answers it for the service itself, too.
func (c *converter) isCalledAs(s *service, name string) bool {
	return slices.ContainsFunc(c.services, func(other *service) bool { return c.names(other)[name] == s.name })
}

func (c *converter) writeNetwork(s *service) {
	s.block.text("project", c.prefix)
	switch s.NetworkMode {
	case "":
	case "bridge", "default":
		c.note(s.key("network_mode"), "it is on the bridge of its project, not on the engine's default one. It knows its "+
			"own names, and those of its links")
	case "host":
		s.isSingle = true
		c.allow("allowed_networks", "host")
		c.note(s.key("network_mode"), "its ports have no routes, so they are closed while the instance is replaced")
		fallthrough
	case "none":
		s.compute.set("networks", texts([]string{s.NetworkMode}))
	default:
		s.Scale = new(0)
		c.noteBroken(s.key("network_mode"), "not converted: the container would have its own network, and would bypass "+
			"a VPN of the other one. So count is 0. Call the other service by name instead of localhost, and set count")
	}

	isNamesake := func(other *service) bool { return other != s && other.ContainerName == s.ContainerName }
	if other := first(c.services, isNamesake); other != nil && s.ContainerName != "" {
		c.noteBroken(s.key("container_name"), "%s has this name, too, which Compose refuses. Rename one", other.Name)
	}
	if s.GetScale() > 1 {
		c.noteHarmless(s.key(), "each of its names leads to all replicas, through one address")
	}
}

// keptHostname returns the host name of a single service, under which its program may keep its data; empty: it has had
// none so far.
func (c *converter) keptHostname(s *service) string {
	var had struct{ Hostname string }
	_ = json.Unmarshal(c.Existing[s.name].Compute.Config, &had) // a new service has none
	if had.Hostname != "" {
		return had.Hostname
	}

	c.result.Unnamed = append(c.result.Unnamed, s.name)
	if !c.IsSource && s.hasData {
		c.note(s.key(), "it gets a new host name. If it keeps its data under that, as RabbitMQ does, set hostname to the "+
			"one that docker inspect shows")
	}
	return c.Hostnames[s.name]
}

// writeHostname sets hostname and extra_hosts.
func (c *converter) writeHostname(s *service) {
	hosts := map[string]string{}
	for name, addresses := range inOrder(s.ExtraHosts) {
		if len(addresses) != 1 {
			c.note(s.key("extra_hosts", name), "a name can have only one address. Check the one in extra_hosts")
		}
		if len(addresses) > 0 {
			hosts[name] = addresses[0]
		}
	}

	hostname := s.Hostname
	keepsName := s.isSingle && hostname == "" && s.NetworkMode != "host" && s.Uts != "host"
	if keepsName {
		hostname = c.keptHostname(s)
	}
	for _, name := range c.hostNames(s, s) { // a program that calls itself must not wait until it is healthy
		switch {
		case !slices.Contains(s.mentions, name) || strings.EqualFold(name, hostname):
		case c.isCalledAs(s, name): // the engine would answer a hostname for the siblings, past the links
		case hostname == "":
			hostname = name
		default:
			hosts[name] = "127.0.0.1"
		}
	}
	if keepsName && hostname == "" { // like the id of a container, it is no name that a sibling calls
		hostname = fmt.Sprintf("%.6x", sha256.Sum256([]byte(s.name)))
	}
	s.compute.text("hostname", hostname).set("extra_hosts", object(hosts, quote))
}

func (c *converter) noteNetworks() {
	if len(c.project.Networks) > 1 {
		c.note(key{"networks"}, "they decide only which names a service knows. All containers of the project "+
			"share one bridge, so keep passwords in front of confidential data")
	}
	for name, n := range inOrder(c.project.Networks) {
		if !slices.Contains([]string{"", "bridge", "overlay"}, n.Driver) {
			c.noteBroken(key{"networks", name, "driver"},
				"not converted: create the network in the engine, and add it to networks")
		}
	}
}
