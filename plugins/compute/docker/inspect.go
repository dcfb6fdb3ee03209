package docker

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"net"
	"slices"
	"strconv"
	"sync"
	"time"

	"github.com/moby/moby/api/types/container"
	"github.com/moby/moby/api/types/events"
	"github.com/moby/moby/client"
	"golang.org/x/sys/unix"

	"github.com/instarhq/instar/sdk"
	"github.com/instarhq/instar/sdk/kit/statedir"
)

// readers is how many containers are read concurrently.
const readers = 16

// found is a container as returned by the engine.
type found = container.InspectResponse

// inspect reads one container by its name or id, also if it is not one of this driver.
func (t *target) inspect(ctx context.Context, ref string) (found, error) {
	var c found
	err := t.engine.call(ctx, readTimeout, "inspect container "+ref, func(ctx context.Context, api *client.Client) error {
		result, err := api.ContainerInspect(ctx, ref, client.ContainerInspectOptions{})
		c = result.Container
		return err
	})
	if err == nil && (c.Config == nil || c.State == nil || c.HostConfig == nil) {
		return found{}, fmt.Errorf("inspect container %s: the engine's answer is incomplete", ref)
	}
	return c, err
}

// find returns the container of an instance, or NotFound.
func (t *target) find(ctx context.Context, id string) (found, error) {
	missing := sdk.NotFound("no instance named %q", id)
	if statedir.CheckID(id) != nil {
		return found{}, missing
	}
	refs := t.clusters()
	for n, cluster := range refs {
		refs[n] = containerName(cluster, id)
	}
	if rec, err := t.readRecord(id); err == nil {
		// The recorded id comes first, because it is also right if the container was renamed.
		refs = slices.Insert(refs, 0, rec.Container)
	}
	for _, ref := range refs {
		c, err := t.inspect(ctx, ref)
		switch {
		case err == nil && t.isOurs(c.ID, c.Name, c.Config.Labels) && c.Config.Labels[labelInstance] == id:
			return c, nil
		case err != nil && sdk.CodeOf(err) != sdk.CodeNotFound:
			return found{}, err
		}
	}
	return found{}, missing
}

// read converts a container to an instance.
func (t *target) read(ctx context.Context, c found) (sdk.Instance, error) {
	seen := described(c.Config.Labels)
	rec, err := t.readRecord(seen.ID)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return sdk.Instance{}, err
	}
	seen.Created, _ = time.Parse(time.RFC3339Nano, c.Created) // zero if the engine returns no valid time
	seen.State, seen.Exit = stateOf(c)
	if seen.Exit != nil && seen.Exit.Code == 0 && t.isLocal() && !t.engineInfo().podman {
		seen.Exit.Interrupted = !t.hasEndedByItself(ctx, c)
	}
	seen.Hostname = c.Config.Hostname
	seen.Addresses, seen.IP = t.addressesOf(c), cmp.Or(projectIP(c), t.directIP(c))
	if seen.Addresses == nil && rec.Container == c.ID {
		seen.Addresses = maps.Clone(rec.Addresses)
	}
	seen.Fingerprint, seen.Drift, err = t.fingerprint(ctx, c, rec)
	return seen, err
}

// Inspect implements shell.Target.
func (t *target) Inspect(ctx context.Context, id string) (sdk.Instance, error) {
	c, err := t.find(ctx, id)
	if err != nil {
		return sdk.Instance{}, err
	}
	seen, err := t.read(ctx, c)
	if c.State.Running && t.isLocal() {
		seen.Cgroup = cgroupOf(c)
		if !c.HostConfig.NetworkMode.IsHost() && seen.Cgroup != "" { // so the pid is one of this machine
			seen.LoopbackPorts = loopbackPorts(c.State.Pid, portsOf(c.Config.Labels))
		}
	}
	return seen, err
}

// List reads all instances of a cluster.
func (t *target) List(ctx context.Context, cluster string) ([]sdk.Instance, error) {
	ids, err := t.containers(ctx, cluster)
	if err != nil {
		return nil, err
	}
	seen := make([]*sdk.Instance, len(ids))
	failed := make([]error, len(ids))
	slots := make(chan struct{}, readers)
	var group sync.WaitGroup
	for n, id := range ids {
		slots <- struct{}{}
		group.Go(func() {
			defer func() { <-slots }()
			seen[n], failed[n] = t.readInstance(ctx, id)
		})
	}
	group.Wait()
	// An incomplete list would look as if instances were lost.
	if err := errors.Join(failed...); err != nil {
		return nil, firstTyped(failed)
	}
	var instances []sdk.Instance
	for _, i := range seen {
		if i != nil {
			instances = append(instances, *i)
		}
	}
	return instances, nil
}

// firstTyped returns only the first error, because one outage causes many equal ones.
func firstTyped(errs []error) error {
	n := slices.IndexFunc(errs, func(err error) bool { return err != nil })
	return errs[n]
}

// readInstance reads one container as an instance. It returns nil if the container has just been removed.
func (t *target) readInstance(ctx context.Context, container string) (*sdk.Instance, error) {
	c, err := t.inspectSoon(ctx, container)
	if sdk.CodeOf(err) == sdk.CodeNotFound {
		return nil, nil //nolint:nilnil // a removed container is not an error
	}
	if err != nil {
		return nil, err
	}
	i, err := t.read(ctx, c)
	if err != nil && ctx.Err() == nil {
		// While the engine removes a container, reading its files may fail with any error.
		if c, again := t.inspect(ctx, container); sdk.CodeOf(again) == sdk.CodeNotFound || again == nil && !c.State.Running {
			return nil, nil //nolint:nilnil // as above
		}
	}
	return &i, err
}

// containers returns the engine's ids of a cluster's containers.
func (t *target) containers(ctx context.Context, cluster string) ([]string, error) {
	var ids []string
	err := t.engine.call(ctx, readTimeout, "list containers", func(ctx context.Context, api *client.Client) error {
		filters := client.Filters{}.Add("label", labelCluster+"="+cluster)
		list, err := api.ContainerList(ctx, client.ContainerListOptions{All: true, Filters: filters})
		for _, c := range list.Items {
			if len(c.Names) > 0 && c.Labels[labelCluster] == cluster && t.isOurs(c.ID, c.Names[0], c.Labels) {
				ids = append(ids, c.ID)
			}
		}
		return err
	})
	return ids, err
}

// neverStarted reports whether Create has not started the container yet.
func neverStarted(c found) bool {
	return c.State.Status == container.StateCreated || c.State.StartedAt == "" || startedAt(c).IsZero()
}

// startedAt returns when a container was started, or the zero time.
func startedAt(c found) time.Time {
	at, err := time.Parse(time.RFC3339Nano, c.State.StartedAt)
	if err != nil || at.Year() < 1971 { // the engine's zero is the year 1, Podman's may be the epoch
		return time.Time{}
	}
	return at
}

func stateOf(c found) (sdk.InstanceState, *sdk.Exit) {
	switch {
	case neverStarted(c):
		return sdk.StateCreating, nil
	case c.State.Running:
		return sdk.StateRunning, nil
	}
	return sdk.StateExited, exitOf(c)
}

// exitOf says how a container has ended. The engine reports a signal as the status 128 plus its number. A program may
// exit with the same status, so the driver reports a signal only if the kernel has killed the program for using too
// much memory. On a busy machine the engine may not notice that; then the message mentions the limit.
func exitOf(c found) *sdk.Exit {
	at, _ := time.Parse(time.RFC3339Nano, c.State.FinishedAt) // zero if the engine does not know
	exit := &sdk.Exit{Code: c.State.ExitCode, OOM: c.State.OOMKilled, At: at}
	exit.Message = "exited with status " + strconv.Itoa(exit.Code)
	if signal := unix.SignalName(unix.Signal(exit.Code - 128)); exit.Code > 128 && signal != "" {
		exit.Message += " (perhaps " + signal + ")"
	}
	if limit := c.HostConfig.Memory; exit.Code == 128+int(unix.SIGKILL) && limit > 0 {
		exit.Message += fmt.Sprintf(", perhaps because it used more memory than its limit of %d MiB", limit>>20)
	}
	if exit.OOM {
		exit.Code, exit.Signal, exit.Message = -1, "SIGKILL", "killed because it used more memory than its limit"
	}
	if started := startedAt(c); at.After(started) {
		exit.Message += " after " + at.Sub(started).Round(time.Millisecond).String()
	}
	if c.State.Error != "" {
		exit.Message += ": " + c.State.Error
	}
	return exit
}

// hasEndedByItself reports whether the engine has seen the end of a container, and has sent it no signal. An engine
// forgets its events when it restarts, which also stops containers.
func (t *target) hasEndedByItself(ctx context.Context, c found) bool {
	seen := map[events.Action]bool{}
	err := t.engine.call(ctx, readTimeout, "read the events of "+c.Name,
		func(ctx context.Context, api *client.Client) error {
			stream := api.Events(ctx, client.EventsListOptions{
				Since: c.Created, Until: time.Now().Format(time.RFC3339Nano), Filters: client.Filters{}.Add("container", c.ID),
			})
			for {
				select {
				case m := <-stream.Messages:
					seen[m.Action] = true
				case err := <-stream.Err:
					if errors.Is(err, io.EOF) {
						return nil
					}
					return err
				}
			}
		})
	return err == nil && seen[events.ActionDie] && !seen[events.ActionKill] && !seen[events.ActionStop]
}

// addressesOf returns the addresses of the published ports. It returns nil if the engine does not have them, such as
// for an ended container.
func (t *target) addressesOf(c found) map[string]string {
	ports := portsOf(c.Config.Labels)
	if len(ports) == 0 || c.NetworkSettings == nil {
		return nil
	}
	address := t.engine.currentEndpoint().address.String()
	if projectOf(c.Config.Labels).name != "" {
		address = loopback
	}
	addresses := make(map[string]string, len(ports))
	for name, number := range ports {
		if c.HostConfig.NetworkMode.IsHost() {
			addresses[name] = net.JoinHostPort(address, strconv.Itoa(number))
			continue
		}
		for _, b := range c.NetworkSettings.Ports[tcpPort(number)] {
			if direct := c.Config.Labels[directLabel(name)]; direct != "" {
				addresses[name] = direct
				break
			}
			host := b.HostIP // publish can add bindings at other addresses
			if host.IsValid() && !host.IsUnspecified() && (addresses[name] == "" || host.String() == address) {
				addresses[name] = net.JoinHostPort(host.String(), b.HostPort)
			}
		}
		if addresses[name] == "" {
			return nil
		}
	}
	return addresses
}
