package daemon

import (
	"context"
	"errors"
	"time"

	"github.com/instarhq/instar/core/node/agent"
	"github.com/instarhq/instar/core/node/volumes"
	"github.com/instarhq/instar/core/platform/datadir"
	"github.com/instarhq/instar/core/state"
)

// publishLimit is the time for which the start waits until the store has this node and its drivers, so that the first
// request finds them. Without a leader this fails, and the API must answer nevertheless.
const publishLimit = 2 * time.Second

func (d *Daemon) startAgent(ctx context.Context) error {
	watch := d.state.Watch()
	defer watch.Stop()
	before := state.Nodes.Seq(d.state.View(), d.cfg.Node)
	d.background("agent", d.runAgent)

	limit := time.NewTimer(publishLimit)
	defer limit.Stop()
	for state.Nodes.Seq(d.state.View(), d.cfg.Node) == before {
		select {
		case <-watch.Changed():
			watch.Take()
		case <-limit.C:
			return nil
		case <-ctx.Done():
			return ctx.Err()
		}
	}
	return nil
}

// runAgent runs an agent, and a new one after each restore, because an agent's data belongs to one generation.
func (d *Daemon) runAgent(ctx context.Context) error {
	for {
		_, public, err := d.signer()
		if err != nil {
			return err
		}
		config := agent.Config{
			Node: d.cfg.Node, Labels: d.cfg.Labels, Version: d.cfg.Version, Level: d.cfg.level(), Key: public,
			Cluster: d.store.ClusterID(), Generation: d.store.Generation(), API: d.apiURL(),
			State: d.state, Host: d.artifacts.Drivers(), Leases: d.beats.client, Current: d.current,
			Scans: d.scanner.Installed, Secrets: d.secrets.ForInstance, Logger: d.log.Named("agent"),
			Certificates: agent.Certificates{
				Get: d.secrets.Certificate, Users: d.secrets.RouteUsers, Dir: d.dir.File(datadir.Certificates),
			},
			Archive:    d.archive,
			NotePaused: d.dir.NotePaused,
			Links:      d.links,
			Volumes:    d.volumesConfig(),
			Stopped:    d.shutdown.Stopped(),
			Booted:     d.shutdown.HasBooted(),
		}
		if d.volumes != nil {
			config.Volumes.Copier, config.Volumes.Replicas, config.Fences = d.volumes, d.replicas, d.fences
		}
		if d.cfg.Membership != nil {
			config.MachineToken = func(ctx context.Context, instance string) (string, error) {
				return d.member.cluster.MachineToken(ctx, instance)
			}
		}
		if d.relay != nil {
			config.Relays = d.relay
			config.Paths = d.mesh
		}
		a := agent.New(config)
		d.beats.agent.Store(a)
		d.hasAgent.Store(true)
		err = a.Run(ctx)
		if !errors.Is(err, agent.ErrRestored) {
			return err
		}
		d.log.Info("the store has been restored; the new agent only observes until the recovery is approved")
	}
}

// volumesConfig configures the agent's volumes.
func (d *Daemon) volumesConfig() volumes.Config {
	return volumes.Config{
		Dir: d.dir.File("volumes"), Allow: d.cfg.Volumes, Reserved: d.cfg.ReservedVolumes, DataDir: d.dir.Path(),
		Fstab:    "/etc/fstab",
		Freezes:  d.dir.File(datadir.Freezes),
		Unpacker: d.artifacts,
	}
}
