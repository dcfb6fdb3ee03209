package docker

import (
	"cmp"
	"fmt"
	"maps"
	"os"
	"path"
	"regexp"
	"slices"
	"strings"

	"github.com/moby/moby/api/types/container"
	"github.com/moby/moby/api/types/mount"

	"github.com/instarhq/instar/sdk"
	"github.com/instarhq/instar/sdk/kit/setting"
)

const allGPUs = "all"

var (
	sysctlRE = regexp.MustCompile(`^[a-z0-9_]+(\.[A-Za-z0-9_-]+)+$`)
	gpuRE    = regexp.MustCompile(`^[A-Za-z0-9][A-Za-z0-9:-]*$`)
)

// nodePath is a device or a file of the engine's machine in a container: SOURCE[:TARGET][:MODE].
type nodePath struct{ source, target, mode string }

// UnmarshalText implements encoding.TextUnmarshaler.
func (n *nodePath) UnmarshalText(text []byte) error {
	parts := strings.Split(string(text), ":")
	last := len(parts) - 1
	if last > 0 && !path.IsAbs(parts[last]) {
		n.mode, parts = parts[last], parts[:last]
	}
	isInvalid := func(p string) bool { return !path.IsAbs(p) || path.Clean(p) != p }
	if len(parts) > 2 || slices.ContainsFunc(parts, isInvalid) {
		return fmt.Errorf("%q is not valid: write PATH[:PATH-IN-CONTAINER][:MODE], with clean, absolute paths", text)
	}
	n.source, n.target = parts[0], parts[len(parts)-1]
	if n.target == "/" {
		return fmt.Errorf("%q is not valid: it needs another path in the container (example: /:/host:ro)", text)
	}
	return nil
}

func notAllowed(attribute, what string) error {
	return sdk.InvalidConfig(attribute, "the target does not allow %q; %s", what,
		setting.Allow("allowed_"+attribute, what))
}

// matchesAny reports whether a name matches one of the patterns. An invalid pattern matches nothing.
func matchesAny(patterns []string, name string) bool {
	return slices.ContainsFunc(patterns, func(pattern string) bool {
		matches, _ := path.Match(pattern, name)
		return matches
	})
}

// grant gives the container parts of the machine, if the target allows them.
func (p *plan) grant(host *container.HostConfig, target targetConfig) error {
	for _, name := range slices.Sorted(maps.Keys(p.cfg.Sysctls)) {
		if !sysctlRE.MatchString(name) {
			return sdk.InvalidConfig("sysctls", "%q is not a valid name (example: net.core.somaxconn)", name)
		}
		if !matchesAny(target.AllowedSysctls, name) {
			return notAllowed("sysctls", name)
		}
	}
	host.Sysctls = p.cfg.Sysctls
	for _, d := range p.cfg.Devices {
		if strings.Trim(d.mode, "rwm") != "" {
			return sdk.InvalidConfig("devices", "%q is not a valid mode: use the letters r, w and m", d.mode)
		}
		if !matchesAny(target.AllowedDevices, d.source) {
			return notAllowed("devices", d.source)
		}
		host.Devices = append(host.Devices, container.DeviceMapping{
			PathOnHost: d.source, PathInContainer: d.target, CgroupPermissions: cmp.Or(d.mode, "rwm"),
		})
	}
	return cmp.Or(p.grantGPUs(host, target.AllowedGPUs), p.grantPrivileges(host, target), p.grantFiles(host, target))
}

// allowsPrivileges reports whether a service may be root on the machine.
func (c targetConfig) allowsPrivileges(service string) bool {
	return matchesAny(c.AllowedPrivileged, service)
}

// grantPrivileges adds privileged and host_namespaces.
func (p *plan) grantPrivileges(host *container.HostConfig, target targetConfig) error {
	const shared = "host"
	for _, name := range p.cfg.HostNamespaces {
		switch name {
		case "pid":
			host.PidMode = shared
		case "ipc":
			host.IpcMode = shared
		case "uts":
			host.UTSMode = shared
		case "cgroup":
			host.CgroupnsMode = shared
		default:
			return sdk.InvalidConfig("host_namespaces",
				`%q is not one of pid, ipc, uts and cgroup; for the network, set networks = ["host"]`, name)
		}
	}
	if host.UTSMode == shared && p.cfg.Hostname != "" {
		return sdk.InvalidConfig("hostname", "with uts in host_namespaces, the container has the name of the machine")
	}
	host.Privileged = p.cfg.Privileged

	const refusal = "it gives root on the machine, which the target does not allow; %s"
	switch {
	case target.allowsPrivileges(p.spec.Service):
	case p.cfg.Privileged:
		return sdk.InvalidConfig("privileged", refusal, p.privilegeHint())
	case len(p.cfg.HostNamespaces) > 0:
		return sdk.InvalidConfig("host_namespaces", refusal, p.privilegeHint())
	}
	return nil
}

func (p *plan) privilegeHint() string { return setting.Allow("allowed_privileged", p.spec.Service) }

func (p *plan) grantGPUs(host *container.HostConfig, allowed []string) error {
	if len(p.cfg.GPUs) == 0 {
		return nil
	}
	for _, id := range p.cfg.GPUs {
		if !gpuRE.MatchString(id) {
			return sdk.InvalidConfig("gpus", "%q is not the index or UUID of a GPU, or %s", id, allGPUs)
		}
		if !slices.Contains(allowed, id) && !slices.Contains(allowed, allGPUs) {
			return notAllowed("gpus", id)
		}
	}
	request := container.DeviceRequest{DeviceIDs: p.cfg.GPUs, Capabilities: [][]string{{"gpu"}}}
	if slices.Contains(p.cfg.GPUs, allGPUs) {
		request.DeviceIDs, request.Count = nil, -1
	}
	host.DeviceRequests = []container.DeviceRequest{request}
	return nil
}

func (p *plan) grantFiles(host *container.HostConfig, target targetConfig) error {
	for _, f := range p.cfg.NodeFiles {
		if !slices.Contains([]string{"", "ro", "rw"}, f.mode) {
			return sdk.InvalidConfig("node_files", "%q is not a valid mode: use ro or rw", f.mode)
		}
		if _, err := os.Stat(f.source); f.isTimeZone() && p.bind && os.IsNotExist(err) { // Debian 13 has no /etc/timezone
			continue
		}
		if err := p.checkNodeFile(f, target); err != nil {
			return err
		}
		host.Mounts = append(host.Mounts, mount.Mount{
			Type: mount.TypeBind, Source: f.source, Target: f.target, ReadOnly: f.mode == "ro",
		})
	}
	return nil
}

// isTimeZone reports whether a container only reads the time zone of the node, which every service may.
func (n nodePath) isTimeZone() bool {
	return n.mode == "ro" && slices.Contains([]string{"/etc/localtime", "/etc/timezone"}, n.source)
}

// checkNodeFile accepts no patterns: a service that can write to a directory could put a link to any file there.
func (p *plan) checkNodeFile(f nodePath, target targetConfig) error {
	if target.allowsPrivileges(p.spec.Service) || f.isTimeZone() {
		return nil
	}

	info, err := os.Stat(f.source) // the engine reports a missing file
	isDirectory := p.bind && err == nil && info.IsDir()
	if isDirectory || f.source == "/" {
		return sdk.InvalidConfig("node_files", "%s is a directory: declare a volume with this source, or %s",
			f.source, p.privilegeHint())
	}

	entry := f.source
	if f.mode == "ro" {
		entry += ":ro"
	}
	if !slices.Contains(target.AllowedNodeFiles, entry) && !slices.Contains(target.AllowedNodeFiles, f.source) {
		return notAllowed("node_files", entry)
	}
	return nil
}
