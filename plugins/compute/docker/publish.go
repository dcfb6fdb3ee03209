package docker

import (
	"context"
	"math/rand/v2"
	"strconv"

	"github.com/moby/moby/api/types/container"
	"github.com/moby/moby/client"

	"github.com/instarhq/instar/sdk"
)

// makePublished creates a container whose ports are published in port_range. dockerd chooses the ports itself. Podman
// does not support ranges, so the driver chooses them. It creates one container at a time then, so that the next choice
// knows the ports of this one.
func (t *target) makePublished(ctx context.Context, p plan) (string, error) {
	chooses, err := t.choosesPorts(ctx, p)
	if err != nil {
		return "", err
	}
	if chooses {
		unlock, err := t.publishing.Lock(ctx, "")
		if err != nil {
			return "", err
		}
		defer unlock()
		if err := t.assignPorts(ctx, p); err != nil {
			return "", err
		}
	}
	return t.makeContainer(ctx, p)
}

func (t *target) choosesPorts(ctx context.Context, p plan) (bool, error) {
	if t.settings().PortRange == "" || len(p.body.HostConfig.PortBindings) == 0 {
		return false, nil
	}
	return t.isPodman(ctx)
}

// assignPorts assigns random free ports of the range to a container. They are random because another program may use a
// port, and the next attempt needs another one.
func (t *target) assignPorts(ctx context.Context, p plan) error {
	taken, err := t.publishedPorts(ctx)
	if err != nil {
		return err
	}
	from := t.settings().PortRange
	free := from.without(taken)
	if len(free) < len(p.ports) {
		return sdk.Unavailable(retryAfter, "the instance needs %d ports, but port_range %s has only %d free ones",
			len(p.ports), from, len(free))
	}
	rand.Shuffle(len(free), func(i, j int) { free[i], free[j] = free[j], free[i] })
	n := 0
	for _, number := range p.ports {
		p.body.HostConfig.PortBindings[tcpPort(number)][0].HostPort = strconv.Itoa(free[n])
		n++
	}
	return nil
}

// publishedPorts returns the ports of the engine's containers, also of those that will start soon.
func (t *target) publishedPorts(ctx context.Context) (map[int]bool, error) {
	taken := map[int]bool{}
	err := t.engine.call(ctx, readTimeout, "list published ports", func(ctx context.Context, api *client.Client) error {
		list, err := api.ContainerList(ctx, client.ContainerListOptions{All: true})
		for _, c := range list.Items {
			for _, port := range c.Ports {
				if c.State != container.StateExited {
					taken[int(port.PublicPort)] = true
				}
			}
		}
		return err
	})
	return taken, err
}
