package docker

import (
	"errors"
	"fmt"
	"maps"
	"net"
	"net/netip"
	"path"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/moby/moby/api/types/network"

	"github.com/instarhq/instar/sdk"
	"github.com/instarhq/instar/sdk/kit/setting"
)

// Networks with a special meaning.
const (
	networkHost    = "host"
	networkNone    = "none"
	networkDefault = "default"
)

// firstPort is the first number for ports without a number inside a container. Each container has its own network, so
// all can use the same numbers.
const firstPort = 20000

var (
	networkRE  = regexp.MustCompile(`^[A-Za-z0-9][A-Za-z0-9_.-]{0,127}$`)
	portNameRE = regexp.MustCompile(`^[A-Za-z0-9][A-Za-z0-9_-]{0,62}$`)
)

// read decodes and validates a workload configuration. The command of spec replaces the configured one.
func (c *workloadConfig) read(spec sdk.InstanceSpec, target targetConfig) error {
	if err := sdk.Decode(workloadSchema, spec.Config, c); err != nil {
		return err
	}
	if len(spec.Command) > 0 {
		c.Command = spec.Command
	}
	if c.WorkingDir != "" && !path.IsAbs(c.WorkingDir) {
		return sdk.InvalidConfig("working_dir", "%q is not an absolute path in the container", c.WorkingDir)
	}
	for where := range c.Tmpfs {
		if !path.IsAbs(where) || path.Clean(where) != where || where == "/" {
			return sdk.InvalidConfig("tmpfs", "%q is not a valid path (example: /run/cache)", where)
		}
	}
	for name := range c.Labels {
		if name == "" || strings.HasPrefix(name, labelPrefix) {
			return sdk.InvalidConfig("labels", "%q is not a valid label: it must not be empty or begin with %s",
				name, labelPrefix)
		}
	}
	for n, name := range c.CapAdd {
		if !target.allowsCapability(name) {
			return sdk.InvalidConfig(fmt.Sprintf("cap_add[%d]", n),
				"the target does not allow %s; %s", name, setting.Allow("allowed_capabilities", string(name)))
		}
	}
	if c.LogDriver == "" && len(c.LogOptions) > 0 {
		return sdk.InvalidConfig("log_options", "log_options needs a log_driver")
	}
	if err := target.checkLogOptions(c.LogOptions); err != nil {
		return err
	}
	if err := c.checkText(); err != nil {
		return err
	}
	if target.allowsPrivileges(spec.Service) && slices.Equal(c.Networks, []string{networkHost}) {
		return nil
	}
	return c.checkNetworks(target)
}

// checkText refuses zero bytes, which would end the text in the kernel.
func (c *workloadConfig) checkText() error {
	for attribute, list := range map[string][]string{"command": c.Command, "entrypoint": c.Entrypoint, "user": {c.User}} {
		for _, text := range list {
			if strings.ContainsRune(text, 0) {
				return sdk.InvalidConfig(attribute, "%q has a zero byte", text)
			}
		}
	}
	if len(c.Entrypoint) > 0 && c.Entrypoint[0] == "" {
		return sdk.InvalidConfig("entrypoint", "the first element is the program and must not be empty")
	}
	return nil
}

func (c *workloadConfig) checkNetworks(target targetConfig) error {
	for n, name := range c.Networks {
		at := fmt.Sprintf("networks[%d]", n)
		switch {
		case !networkRE.MatchString(name) || name == networkDefault:
			return sdk.InvalidConfig(at, "%q is not a valid network name", name)
		case !target.allowsNetwork(name):
			return sdk.InvalidConfig(at, "the target does not allow network %q; %s", name,
				setting.Allow("allowed_networks", name))
		case (name == networkHost || name == networkNone) && len(c.Networks) > 1:
			return sdk.InvalidConfig(at, "%q cannot be combined with other networks", name)
		case slices.Contains(c.Networks[:n], name):
			return sdk.InvalidConfig(at, "%q is in the list twice", name)
		}
	}
	return nil
}

// firstNetwork returns the network whose ports are published.
func (c *workloadConfig) firstNetwork() string {
	if len(c.Networks) == 0 {
		return networkDefault
	}
	return c.Networks[0]
}

func tcpPort(number int) network.Port {
	port, _ := network.PortFrom(uint16(number), network.TCP) //nolint:gosec // checked by choosePorts
	return port
}

// choosePorts returns the number of each port inside the container.
func choosePorts(ports []sdk.Port, first string, local netip.Addr) (map[string]int, error) {
	chosen := make(map[string]int, len(ports))
	taken := map[int]string{}
	for _, p := range ports {
		attribute := "port." + p.Name
		switch _, twice := chosen[p.Name]; {
		case !portNameRE.MatchString(p.Name) || twice:
			return nil, sdk.InvalidConfig(attribute,
				"%q is not a valid port name: it needs letters, digits, _ and -, and must be unique", p.Name)
		case p.Number < 0 || p.Number > 65535:
			return nil, sdk.InvalidConfig(attribute, "%d is not a valid port (example: 8080)", p.Number)
		case p.Number != 0 && taken[p.Number] != "":
			return nil, sdk.InvalidConfig(attribute, "port %q has the same number %d", taken[p.Number], p.Number)
		case first == networkNone:
			return nil, sdk.InvalidConfig("networks", "an instance without a network cannot have the port %q", p.Name)
		}
		chosen[p.Name] = p.Number
		if p.Number != 0 {
			taken[p.Number] = p.Name
		}
	}
	next := firstPort
	for _, p := range ports {
		if p.Number != 0 {
			continue
		}
		number, err := choosePort(first, local, taken, &next)
		if err != nil {
			return nil, err
		}
		chosen[p.Name], taken[number] = number, p.Name
	}
	return chosen, nil
}

func choosePort(first string, local netip.Addr, taken map[int]string, next *int) (int, error) {
	if first != networkHost {
		for taken[*next] != "" {
			*next++
		}
		return *next, nil
	}
	// In the host's network the port must be free on the engine's machine. The driver can check that only if it is this
	// machine.
	if !local.IsValid() {
		return 0, sdk.InvalidConfig("networks",
			"every port needs a number, because the engine uses the network of another machine")
	}
	listener, err := net.Listen("tcp", netip.AddrPortFrom(local, 0).String())
	if err != nil {
		return 0, sdk.Unavailable(retryAfter, "no free port on %s: %w", local, err)
	}
	number := listener.Addr().(*net.TCPAddr).Port
	return number, listener.Close()
}

// maxString is the largest size of an argument or variable with its final zero byte: MAX_ARG_STRLEN of Linux with pages
// of 4 KiB. With a larger one the engine would start the container, and the kernel refuse the program.
const maxString = 128 << 10

// expand replaces the placeholders in arguments.
func expand(attribute string, args []string, ports map[string]int, id string) ([]string, error) {
	var out []string
	for n, arg := range args {
		text, err := sdk.Expand(arg, ports, id)
		if err != nil {
			return nil, at(fmt.Sprintf("%s[%d]", attribute, n), err)
		}
		if len(text) >= maxString {
			return nil, sdk.InvalidConfig(fmt.Sprintf("%s[%d]", attribute, n),
				"the argument has %d bytes, more than the kernel's limit of %d", len(text), maxString-1)
		}
		out = append(out, text)
	}
	return out, nil
}

// at adds the attribute's path to an error of sdk.Expand.
func at(attribute string, err error) error {
	var typed *sdk.Error
	if errors.As(err, &typed) && typed.Attribute == "" {
		return sdk.InvalidConfig(attribute, "%s", typed.Message)
	}
	return err
}

// environment returns the variables of the service and those that identify the instance.
func environment(spec sdk.InstanceSpec, ports map[string]int) ([]string, error) {
	env := make(map[string]string, len(spec.Env)+8)
	for name, value := range spec.Env {
		expanded, err := sdk.ExpandSecrets(value, ports, spec.ID, spec.Secrets)
		if err != nil {
			return nil, at("env."+name, err)
		}
		if name == "" || strings.ContainsAny(name, "=\x00") || strings.ContainsRune(expanded, 0) {
			return nil, sdk.InvalidConfig("env."+name, "a name must not contain =, and neither name nor value a zero byte")
		}
		if long := len(name) + len("=") + len(expanded); long >= maxString {
			return nil, sdk.InvalidConfig("env."+name,
				"the variable has %d bytes with its name, more than the kernel's limit of %d", long, maxString-1)
		}
		env[name] = expanded
	}
	env["INSTAR_INSTANCE"] = spec.ID
	env["INSTAR_CLUSTER"] = spec.Cluster
	env["INSTAR_GENERATION"] = strconv.FormatUint(spec.Generation, 10)
	env["INSTAR_SERVICE"] = spec.Service
	env["INSTAR_REVISION"] = strconv.Itoa(spec.Revision)
	env["INSTAR_REVISION_DIGEST"] = spec.RevisionDigest
	for name, number := range ports {
		env["INSTAR_PORT_"+strings.ToUpper(strings.ReplaceAll(name, "-", "_"))] = strconv.Itoa(number)
	}
	list := make([]string, 0, len(env))
	for _, name := range slices.Sorted(maps.Keys(env)) {
		list = append(list, name+"="+env[name])
	}
	return list, nil
}
