package docker

import (
	"cmp"
	"context"
	"maps"
	"net/netip"
	"slices"
	"strconv"
	"strings"

	"github.com/moby/moby/api/types/network"
	"github.com/moby/moby/api/types/system"
	"github.com/moby/moby/client"
	ocispec "github.com/opencontainers/image-spec/specs-go/v1"

	"github.com/instarhq/instar/sdk"
)

// engineInfo describes an engine. The zero engineInfo is unknown. Reading it is expensive for the engine, so it is read
// only when it is needed.
type engineInfo struct {
	known      bool // false after a reconnection, until it was read again; the old values stay
	podman     bool
	rootless   bool
	selinux    bool
	containerd bool // the engine uses the containerd image store
	attributes map[string]string
	capacity   sdk.Resources
	registries registryAccess
}

// readEngineInfo reads the description of the engine.
func (t *target) readEngineInfo(ctx context.Context) error {
	var info system.Info
	version, err := t.version(ctx)
	if err != nil {
		return err
	}
	var negotiated string
	err = t.engine.call(ctx, readTimeout, "ask for the system", func(ctx context.Context, api *client.Client) error {
		result, err := api.Info(ctx, client.InfoOptions{})
		info, negotiated = result.Info, api.ClientVersion()
		return err
	})
	if err != nil {
		return err
	}
	a := engineInfo{
		known: true, podman: servedByPodman(version),
		capacity: sdk.Resources{CPU: int64(info.NCPU) * 1000, Memory: info.MemTotal},
	}
	a.registries = registryAccessOf(&info, ocispec.Platform{OS: version.Os, Architecture: version.Arch})
	name := "Docker"
	if a.podman {
		name = "Podman"
	}
	a.rootless = slices.Contains(info.SecurityOptions, "name=rootless")
	a.selinux = usesSELinux(&info, a.podman && t.isLocal())
	a.containerd = slices.ContainsFunc(info.DriverStatus, func(s [2]string) bool {
		return s[1] == "io.containerd.snapshotter.v1"
	})
	a.attributes = map[string]string{
		"engine": name + " " + version.Version, "api": negotiated, "kernel": info.KernelVersion, "storage": info.Driver,
		"cgroup": info.CgroupVersion, "os": info.OperatingSystem, "logging": info.LoggingDriver,
	}
	if !a.podman { // Podman has no daemon that containers depend on, and does not report its limits reliably
		maps.Copy(a.attributes, unlimited(&info))
		a.attributes["live_restore"] = strconv.FormatBool(info.LiveRestoreEnabled)
	}
	a.attributes[sdk.NodeAddress], err = t.bridgeGateway(ctx, a.podman)
	if err != nil {
		return err
	}
	if a.podman && a.attributes[sdk.NodeAddress] != sdk.NoNodeAddress {
		a.attributes[sdk.NodeAddressOnDemand] = "true"
	}
	t.mu.Lock()
	t.info = a
	t.mu.Unlock()
	return nil
}

// currentEngineInfo returns the description of the engine, and reads it first if it is unknown.
func (t *target) currentEngineInfo(ctx context.Context) (engineInfo, error) {
	if a := t.engineInfo(); a.known {
		return a, nil
	}
	err := t.readEngineInfo(ctx)
	return t.engineInfo(), err
}

// isLocal reports whether the engine runs on this machine.
func (t *target) isLocal() bool { return strings.HasPrefix(t.engine.currentEndpoint().url, "unix:") }

// bridgeGateway returns the address of this machine in the engine's default network.
func (t *target) bridgeGateway(ctx context.Context, podman bool) (string, error) {
	if !t.isLocal() {
		return sdk.NoNodeAddress, nil
	}
	name := "bridge"
	if podman {
		name = "podman"
	}
	var subnets []network.IPAMConfig
	err := t.engine.call(ctx, readTimeout, "inspect network "+name, func(ctx context.Context, api *client.Client) error {
		found, err := api.NetworkInspect(ctx, name, client.NetworkInspectOptions{})
		subnets = found.Network.IPAM.Config
		t.isBridgeDivided.Store(found.Network.Options["com.docker.network.bridge.enable_icc"] == "false")
		return err
	})
	if sdk.CodeOf(err) == sdk.CodeUnavailable || ctx.Err() != nil {
		return "", cmp.Or(err, ctx.Err())
	}
	if err != nil {
		t.logger.Debug("the engine has no default network, so containers do not reach this machine", "error", err)
	}
	return gatewayOf(subnets), nil
}

// gatewayOf returns the gateway of a network, that of IPv4 if it has both. After its very first start dockerd 20.10
// does not report the gateway. It has then taken the first address that it may assign.
func gatewayOf(subnets []network.IPAMConfig) string {
	var best netip.Addr
	for _, s := range subnets {
		gateway := cmp.Or(s.Gateway, cmp.Or(s.IPRange, s.Subnet).Masked().Addr())
		if !s.Gateway.IsValid() && gateway == s.Subnet.Masked().Addr() {
			gateway = gateway.Next() // the first one is the address of the network
		}
		if !best.IsValid() || gateway.Is4() && !best.Is4() {
			best = gateway
		}
	}
	if !best.IsValid() {
		return sdk.NoNodeAddress
	}
	return best.String()
}

// readEngineInfoSoon reads the description of the engine in the background, so that Probe does not wait for it, and
// then makes Probe report it.
func (t *target) readEngineInfoSoon() {
	if !t.learning.TryLock() {
		return
	}
	t.Calls.Go(func() {
		defer t.learning.Unlock()
		if t.readEngineInfo(t.Calls.Context()) == nil {
			t.Probes.Changed()
		}
	})
}

// unlimited returns the limits that the engine accepts but cannot enforce, with the reason.
func unlimited(info *system.Info) map[string]string {
	out := map[string]string{}
	if !info.MemoryLimit {
		out[sdk.UnlimitedMemory] = "the engine's machine has no memory control group: boot it with cgroup v2, or " +
			"with cgroup_enable=memory"
	}
	if !info.CPUCfsQuota {
		out[sdk.UnlimitedCPU] = "the engine's machine has no cpu control group with quotas: boot it with cgroup v2"
	}
	return out
}

// expireEngineInfo is called after a reconnection: the engine may be another one.
func (t *target) expireEngineInfo() {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.info.known = false
	t.unlimitedLogs.Clear()
}

func (t *target) engineInfo() engineInfo {
	t.mu.RLock()
	defer t.mu.RUnlock()
	return t.info
}

// version reads the version of the engine and of its components.
func (t *target) version(ctx context.Context) (client.ServerVersionResult, error) {
	var version client.ServerVersionResult
	err := t.engine.call(ctx, readTimeout, "ask for the version",
		func(ctx context.Context, api *client.Client) (err error) {
			version, err = api.ServerVersion(ctx, client.ServerVersionOptions{})
			return err
		})
	return version, err
}

func servedByPodman(version client.ServerVersionResult) bool {
	for _, c := range version.Components {
		if strings.HasPrefix(c.Name, "Podman") {
			return true
		}
	}
	return false
}

// isPodman reports whether the engine is Podman. It asks the engine if that is unknown.
func (t *target) isPodman(ctx context.Context) (bool, error) {
	if a := t.engineInfo(); a.known {
		return a.podman, nil
	}
	version, err := t.version(ctx)
	return servedByPodman(version), err
}
