package docker

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/instarhq/instar/sdk"
)

// definition has the properties of a container whose change is drift. Its digest is an instance's first fingerprint,
// also for instances of earlier versions of the driver. So a new field needs omitempty, and must be empty for all
// existing containers. Properties that operators may change are left out, or have the driver's value: the name, the
// restart policy, whether the container is paused.
type definition struct {
	Name       string            `json:"name"`
	Image      string            `json:"image"`
	Path       string            `json:"path"`
	Args       []string          `json:"args"`
	Env        []string          `json:"env"`
	User       string            `json:"user"`
	Dir        string            `json:"dir"`
	StopSignal string            `json:"stop_signal"`
	Labels     map[string]string `json:"labels"`
	Started    string            `json:"started"` // changes if the container was restarted by hand

	Network    string   `json:"network"`
	Networks   []string `json:"networks"`
	Ports      []string `json:"ports"`
	Mounts     []string `json:"mounts"`
	Tmpfs      []string `json:"tmpfs"`
	ReadOnly   bool     `json:"read_only"`
	Privileged bool     `json:"privileged"`
	CapAdd     []string `json:"cap_add"`
	CapDrop    []string `json:"cap_drop"`
	Security   []string `json:"security"`
	Log        string   `json:"log"`
	Restart    string   `json:"restart"` // empty: the driver sets none

	CPU      [4]int64 `json:"cpu"`
	CPUs     string   `json:"cpus"`
	Memory   [3]int64 `json:"memory"`
	Pids     int64    `json:"pids"`
	Weight   uint16   `json:"weight"`
	OOMScore int      `json:"oom_score"`

	Changes []string `json:"changes,omitempty"` // of files
}

// fingerprint returns the digest of an instance's definition and of its changes since Create. A new version of the
// engine may describe an unchanged container in another way. So the driver saves the first digest, and compares only
// the properties that can be changed.
func (t *target) fingerprint(ctx context.Context, c found, rec record) (string, *sdk.Drift, error) {
	e := definitionOf(c)
	var changes []string
	var began *initialState
	if rec.Container == c.ID {
		var err error
		began, err = t.initialStateOf(c, rec)
		if err != nil {
			return "", nil, err
		}
		changes, err = t.mountChanges(ctx, c, rec)
		if err != nil {
			return "", nil, err
		}
		changes = slices.Concat(began.differences(&e), changes, t.watchDirectories(c))
		e.Network = began.Network
	}
	files := t.compareFiles(ctx, c, rec)
	changes = append(changes, files.changes...)
	if began != nil && len(changes) == 0 {
		return began.Fingerprint, &sdk.Drift{Unknown: files.unknown}, nil
	}
	if len(changes) > 0 {
		t.logger.Warn("an instance has drifted", "instance", rec.ID, "changes", strings.Join(changes, "; "))
	}
	e.Changes = changes
	digest, err := e.digest()
	if began == nil {
		return digest, nil, err // without a record there is nothing to compare with
	}
	return digest, &sdk.Drift{Changes: changes, Unknown: files.unknown}, err
}

func (e *definition) digest() (string, error) {
	data, err := json.Marshal(e)
	if err != nil {
		return "", fmt.Errorf("encode the definition of %s: %w", e.Name, err)
	}
	return "sha256:" + sumOf(data), nil
}

func definitionOf(c found) definition {
	host := c.HostConfig
	e := definition{
		Name: containerName(c.Config.Labels[labelCluster], c.Config.Labels[labelInstance]), Image: c.Image,
		Path: c.Path, Args: c.Args,
		Env: sorted(knownVariables(c.Config)), User: c.Config.User, Dir: c.Config.WorkingDir, StopSignal: c.Config.StopSignal,
		Labels: c.Config.Labels, Started: c.State.StartedAt,
		Network: string(host.NetworkMode), ReadOnly: host.ReadonlyRootfs, Privileged: host.Privileged,
		CapAdd: capabilityNames(host.CapAdd), CapDrop: capabilityNames(host.CapDrop), Security: sorted(host.SecurityOpt),
		Log:    host.LogConfig.Type + pairs(host.LogConfig.Config),
		CPU:    [4]int64{host.NanoCPUs, host.CPUShares, host.CPUPeriod, host.CPUQuota},
		CPUs:   host.CpusetCpus + "/" + host.CpusetMems,
		Memory: [3]int64{host.Memory, host.MemorySwap, host.MemoryReservation},
		Weight: host.BlkioWeight, OOMScore: host.OomScoreAdj,
	}
	if host.PidsLimit != nil {
		e.Pids = max(*host.PidsLimit, 0) // no limit is null, 0 or -1
	}
	if c.NetworkSettings != nil {
		e.Networks = slices.Sorted(maps.Keys(c.NetworkSettings.Networks))
	}
	for port, bindings := range host.PortBindings {
		for _, b := range bindings {
			e.Ports = append(e.Ports, port.String()+"="+b.HostIP.String()+":"+b.HostPort)
		}
	}
	for _, m := range c.Mounts {
		e.Mounts = append(e.Mounts, fmt.Sprintf("%s %s %s %t", m.Type, m.Source, m.Destination, m.RW))
	}
	for path, options := range host.Tmpfs {
		e.Tmpfs = append(e.Tmpfs, path+" "+options)
	}
	slices.Sort(e.Ports)
	slices.Sort(e.Mounts)
	slices.Sort(e.Tmpfs)
	return e
}

func sorted(list []string) []string {
	list = slices.Clone(list)
	slices.Sort(list)
	return list
}

// capabilityNames returns the names in the form that is the same for all engines.
func capabilityNames(list []string) []string {
	names := make([]string, 0, len(list))
	for _, name := range list {
		names = append(names, strings.TrimPrefix(strings.ToUpper(name), "CAP_"))
	}
	slices.Sort(names)
	return names
}

func pairs(m map[string]string) string {
	var b strings.Builder
	for _, k := range slices.Sorted(maps.Keys(m)) {
		fmt.Fprintf(&b, " %s=%s", k, m[k])
	}
	return b.String()
}

func sumOf(data []byte) string {
	sum := sha256.Sum256(data)
	return hex.EncodeToString(sum[:])
}
