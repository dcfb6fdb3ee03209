package hostcheck

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"net/http"
	"os/exec"
	"regexp"
	"slices"
	"strings"

	"github.com/instarhq/instar/core"
)

// checkDrivers checks the drivers, and the programs that the bundled ones need.
func (c *checker) checkDrivers(ctx context.Context) {
	if c.DriverError != nil {
		for line := range strings.Lines(c.DriverError.Error()) {
			command := ""
			if binary := driverBinary.FindString(line); binary != "" {
				command = "instar driver install ./" + binary
			}
			c.add(Problem, command, "%s", strings.TrimSpace(line))
		}
	}
	for _, t := range c.targetsOf("haproxy") {
		if socket := t.text("master_socket"); socket != "" && !c.exists(socket) {
			command := "instar driver docs haproxy"
			if !hasProgram("haproxy") {
				command = c.install("haproxy", "haproxy")
			}
			c.add(Problem, command, "target haproxy/%s: no HAProxy has the master socket %s", t.Name, socket)
		}
	}
	for _, t := range c.targetsOf("terraform") {
		if binary := t.text("binary"); !hasProgram(cmp.Or(binary, "terraform")) && !hasProgram(cmp.Or(binary, "tofu")) {
			c.add(Problem, "", "target terraform/%s: install %s, or set binary", t.Name, cmp.Or(binary, "terraform or tofu"))
		}
	}
	for _, t := range c.targetsOf("libvirt") {
		c.checkLibvirt(ctx, t)
	}
	for _, t := range c.targetsOf("kubernetes") {
		c.addBridge(t, t.text("node_address"))
	}
	c.otherwiseOK("all %d targets have their drivers and programs", len(c.Targets))
}

var (
	driverBinary = regexp.MustCompile(`instar-(?:` +
		string(core.DriverCompute+"|"+core.DriverTraffic+"|"+core.DriverMetrics) + `)-[\w-]+`)
	networkAddress = regexp.MustCompile(`<ip [^>]*address=['"]([0-9.]+)`)
)

func hasProgram(name string) bool {
	return slices.ContainsFunc([]string{"", "/usr/sbin/"}, func(dir string) bool {
		_, err := exec.LookPath(dir + name)
		return err == nil
	})
}

func (c *checker) checkLibvirt(ctx context.Context, t Target) {
	if !hasProgram("qemu-img") {
		c.add(Problem, c.install("qemu-utils", "qemu-img"), "target libvirt/%s: qemu-img is not installed", t.Name)
	}
	socket := t.text("socket")
	if !c.exists(cmp.Or(socket, "/run/libvirt/libvirt-sock")) && !c.exists(cmp.Or(socket, "/run/libvirt/virtqemud-sock")) {
		install := c.install("libvirt-daemon-system qemu-system-x86", "libvirt qemu-kvm")
		c.add(Problem, install+" && systemctl enable --now libvirtd", "target libvirt/%s: libvirt does not run", t.Name)
		return
	}
	if network := t.text("network"); network != "" {
		uri := "qemu:///system"
		if socket != "" {
			uri += "?socket=" + socket
		}
		text, err := c.command(ctx, "virsh", "--connect", uri, "net-dumpxml", network)
		if err != nil {
			c.unchecked("the network "+network+" of libvirt, with virsh", err)
		} else if found := networkAddress.FindStringSubmatch(text); found != nil {
			c.addBridge(t, found[1])
		}
	}
}

func (c *checker) checkEngines(ctx context.Context) {
	for _, t := range c.targetsOf("docker") {
		if socket, isLocal := strings.CutPrefix(t.text("endpoint"), "unix://"); isLocal {
			c.checkEngine(ctx, t, socket)
			continue
		}
		c.addBridge(t, t.text("node_address"))
		c.add(Unchecked, "", "target docker/%s: the engine is not at a socket of this machine; check live-restore there",
			t.Name)
	}
}

func (c *checker) checkEngine(ctx context.Context, t Target, socket string) {
	var version struct{ Components []struct{ Name string } }
	var info struct {
		ServerVersion      string
		LiveRestoreEnabled bool
		DockerRootDir      string
		OperatingSystem    string // a snap sees that of its base
	}
	err := cmp.Or(askEngine(ctx, socket, "/version", &version), askEngine(ctx, socket, "/info", &info))
	switch {
	case errors.Is(err, fs.ErrPermission):
		c.unchecked("the engine of target docker/"+t.Name, err)
		return
	case err != nil:
		command := "systemctl enable --now docker"
		if strings.Contains(socket, "podman") {
			command = "systemctl enable --now podman.socket"
		} else if !hasProgram("dockerd") {
			command = c.install("docker.io", "moby-engine") + " && " + command
		}
		c.add(Problem, command, "target docker/%s: no engine answers: %v", t.Name, err)
		return
	}
	network := "bridge"
	switch {
	case slices.ContainsFunc(version.Components, func(c struct{ Name string }) bool {
		return strings.HasPrefix(c.Name, "Podman")
	}):
		network = "podman"
		c.add(OK, "", "target docker/%s: Podman %s", t.Name, info.ServerVersion)
	case strings.HasPrefix(info.DockerRootDir, "/var/snap/"), strings.HasPrefix(info.OperatingSystem, "Ubuntu Core"):
		c.add(Problem, "snap disable docker && "+c.install("docker.io", "moby-engine"),
			"target docker/%s: Docker is a snap, which cannot mount instar's volumes, configs and secrets. "+
				"Replacing it stops its containers, and their data stays in %s", t.Name, info.DockerRootDir)
	case info.LiveRestoreEnabled:
		c.add(OK, "", "target docker/%s: Docker %s with live-restore", t.Name, info.ServerVersion)
	default:
		c.add(Warning, c.liveRestoreCommand(),
			"target docker/%s: live-restore is off, so a restart of Docker stops all containers", t.Name)
	}

	known := len(c.bridges)
	c.addBridge(t, cmp.Or(t.text("node_address"), gatewayOf(ctx, socket, network)))
	if network != "podman" {
		c.projects = append(c.projects, c.bridges[known:]...)
	}
}

func (c *checker) liveRestoreCommand() string {
	const file, reload = "/etc/docker/daemon.json", " && systemctl reload docker"
	if c.read(file) == "" {
		return `mkdir -p /etc/docker && echo '{"live-restore": true}' > ` + file + reload
	}
	return `new=$(jq '."live-restore" = true' ` + file + `) && printf '%s\n' "$new" > ` + file + reload
}

// gatewayOf returns the address of this machine in a network of an engine; empty: it has none.
func gatewayOf(ctx context.Context, socket, name string) string {
	var network struct {
		IPAM struct {
			Config []struct{ Subnet, Gateway string }
		}
	}
	if askEngine(ctx, socket, "/networks/"+name, &network) != nil || len(network.IPAM.Config) == 0 {
		return ""
	}
	config := network.IPAM.Config[0]
	if first, _, err := net.ParseCIDR(config.Subnet); err == nil && config.Gateway == "" {
		// Docker 20.10 after its first start
		first[len(first)-1] |= 1
		return first.String()
	}
	return config.Gateway
}

func askEngine[T any](ctx context.Context, socket, path string, answer *T) error {
	client := http.Client{Transport: &http.Transport{
		DisableKeepAlives: true,
		DialContext: func(ctx context.Context, _, _ string) (net.Conn, error) {
			return new(net.Dialer).DialContext(ctx, "unix", socket)
		},
	}}
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://engine"+path, http.NoBody)
	if err != nil {
		return err
	}
	response, err := client.Do(request)
	if err != nil {
		return errors.Unwrap(err) // without the URL, which names no real host
	}
	defer response.Body.Close() //nolint:errcheck // read only
	if response.StatusCode != http.StatusOK {
		return fmt.Errorf("GET %s: %s", path, response.Status)
	}
	return json.NewDecoder(response.Body).Decode(answer)
}
