package docker

import (
	"cmp"
	"fmt"
	"math"
	"net/netip"
	"time"

	"github.com/moby/moby/api/types/container"
	"github.com/moby/moby/api/types/mount"
	"github.com/moby/moby/api/types/network"
	"github.com/moby/moby/client"

	"github.com/instarhq/instar/sdk"
	"github.com/instarhq/instar/sdk/kit/setting"
	"github.com/instarhq/instar/sdk/kit/statedir"
)

// minCPU is the engine's smallest CPU limit, in thousandths of a core.
const minCPU = 10

// plan is the complete definition of an instance, before the engine creates it.
type plan struct {
	spec   sdk.InstanceSpec
	cfg    workloadConfig
	ports  map[string]int // inside the container
	mounts []file
	bind   bool // the mounts are files of this machine
	// volumes with absolute paths in the container.
	volumes []sdk.Volume
	project project // whose network it joins; without a name: none
	body    client.ContainerCreateOptions
}

// plan validates the specification and computes the plan. It needs neither the engine nor the image.
func (t *target) plan(spec sdk.InstanceSpec) (plan, error) {
	settings, at := t.settings(), t.engine.currentEndpoint()
	p := plan{spec: spec, bind: at.bind}
	if err := statedir.CheckID(spec.ID); err != nil {
		return p, err
	}
	err := p.cfg.read(spec, settings)
	if err != nil {
		return p, err
	}
	local := at.address
	if at.files != (tlsFiles{}) {
		local = ipAddress{}.Addr
	}
	p.ports, err = choosePorts(spec.Ports, p.cfg.firstNetwork(), local)
	if err != nil {
		return p, err
	}
	p.mounts, err = filesOf(spec.Mounts)
	if err != nil {
		return p, err
	}
	if err := p.setPermissions(); err != nil {
		return p, err
	}
	if len(p.mounts) > 0 && !p.bind && p.cfg.ReadOnly {
		return p, sdk.InvalidConfig("read_only", "this target copies config mounts into its containers, "+
			"which is impossible with a read-only root: remove one of them, or %s", setting.InTarget("mounts", "bind"))
	}
	if spec.Resources.CPU > 0 && spec.Resources.CPU < minCPU {
		return p, sdk.InvalidConfig("resources.cpu", "%d is less than the engine's minimum of %d thousandths of a core",
			spec.Resources.CPU, minCPU)
	}
	for n, f := range p.mounts {
		if f.secret && !p.bind {
			return p, sdk.InvalidConfig(fmt.Sprintf("mount[%d]", n),
				"this target copies files into its containers, which are on the engine's disk, "+
					"and a secret must not be written there: pass it in env, or use an engine on this machine")
		}
	}
	p.volumes, err = volumesOf(spec.Volumes, p.bind)
	if err != nil {
		return p, err
	}
	err = t.describe(&p, settings, at)
	return p, err
}

// describe builds the request that creates the container.
func (t *target) describe(p *plan, settings targetConfig, at endpoint) error {
	config, err := t.containerConfig(p)
	if err != nil {
		return err
	}
	host := &container.HostConfig{
		NetworkMode:    container.NetworkMode(p.cfg.firstNetwork()),
		RestartPolicy:  container.RestartPolicy{Name: container.RestartPolicyDisabled},
		ReadonlyRootfs: p.cfg.ReadOnly,
		Tmpfs:          p.cfg.Tmpfs,
		CapAdd:         names(p.cfg.CapAdd),
		CapDrop:        names(p.cfg.CapDrop),
		LogConfig:      container.LogConfig{Type: settings.LogDriver, Config: settings.LogOptions},
	}
	host.ExtraHosts, err = t.extraHosts(p)
	if err != nil {
		return err
	}
	if p.cfg.LogDriver != "" {
		host.LogConfig = container.LogConfig{Type: p.cfg.LogDriver, Config: p.cfg.LogOptions}
	}
	if p.spec.Terminal {
		host.LogConfig = container.LogConfig{Type: "none"} // the session must not be logged
	}
	if p.cfg.NoNewPrivileges {
		host.SecurityOpt = []string{"no-new-privileges"}
	}
	if p.cfg.Init {
		host.Init = &p.cfg.Init
	}
	host.NanoCPUs = p.spec.Resources.CPU * 1e6
	host.Memory = p.spec.Resources.Memory
	host.MemorySwap = p.spec.Resources.Memory // no swap beyond the memory limit
	if p.cfg.Swap {
		host.MemorySwap *= 2
	}
	if p.spec.Project != "" && t.isLocal() {
		at.address = netip.MustParseAddr(loopback) // other nodes come through the relay
	}
	if p.cfg.firstNetwork() != networkHost {
		host.PortBindings = network.PortMap{}
		for _, number := range p.ports {
			host.PortBindings[tcpPort(number)] = []network.PortBinding{
				{HostIP: at.address, HostPort: string(settings.PortRange)},
			}
		}
	}
	if err := t.publishDirect(p, config, host); err != nil {
		return err
	}
	for _, v := range p.volumes {
		host.Mounts = append(host.Mounts, mountOf(v))
	}
	if p.bind {
		for n, f := range p.mounts {
			host.Mounts = append(host.Mounts, mount.Mount{
				Type: mount.TypeBind, Source: t.placeOf(p, n), Target: f.path, ReadOnly: true,
			})
		}
	}
	p.body = client.ContainerCreateOptions{
		Name: containerName(p.spec.Cluster, p.spec.ID), Config: config, HostConfig: host,
	}
	return cmp.Or(p.tune(config, host), p.grant(host, settings), p.publishFixed(config, host, settings),
		t.planProject(p, config, host))
}

func (t *target) containerConfig(p *plan) (*container.Config, error) {
	t.mu.RLock()
	node := t.node
	t.mu.RUnlock()
	config := &container.Config{
		User: p.cfg.User, WorkingDir: p.cfg.WorkingDir, StopSignal: string(p.cfg.StopSignal),
		Labels:      labelsOf(p.spec, node, p.cfg, p.ports),
		Healthcheck: &container.HealthConfig{Test: []string{"NONE"}},
	}
	if p.spec.Terminal {
		config.OpenStdin, config.AttachStdin, config.AttachStdout, config.AttachStderr = true, true, true, true
		config.Tty = !p.spec.Pipes
		config.StdinOnce = p.spec.Pipes // otherwise the engine does not pass on the end of the input
	}
	var err error
	config.Cmd, err = expand("command", p.cfg.Command, p.ports, p.spec.ID)
	if err != nil {
		return nil, err
	}
	config.Entrypoint, err = expand("entrypoint", p.cfg.Entrypoint, p.ports, p.spec.ID)
	if err != nil {
		return nil, err
	}
	config.Env, err = environment(p.spec, p.ports)
	if err != nil {
		return nil, err
	}
	if p.spec.Grace > 0 {
		// For an engine that stops its containers when it ends, and for `docker stop`.
		seconds := wholeSeconds(p.spec.Grace)
		config.StopTimeout = &seconds
	}
	if len(p.ports) > 0 {
		config.ExposedPorts = network.PortSet{}
		for _, number := range p.ports {
			config.ExposedPorts[tcpPort(number)] = struct{}{}
		}
	}
	return config, nil
}

// wholeSeconds rounds up, so that a grace period is never shorter than requested.
func wholeSeconds(d time.Duration) int { return int(math.Ceil(d.Seconds())) }

func names(list []capability) []string {
	var out []string
	for _, name := range list {
		out = append(out, string(name))
	}
	return out
}
